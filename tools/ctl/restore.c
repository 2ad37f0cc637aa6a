/* restore: the command, whose flags choose among a data directory, a key prefix and deleted
 * Kubernetes objects. */
#include "tools/ctl/backup/restore.h"

#include "tools/ctl/commands.h"
#include "tools/ctl/undelete/undelete.h"

static const struct restore_keys by_prefix = { .run = prefix_restore };
static const struct restore_keys by_kubernetes_name = {
    .flags_check = undelete_flags_check,
    .default_target = undelete_target,
    .run = undelete_run,
};

static enum ctl_exit run_restore(struct ctl *ctl)
{
    if (undelete_is_requested(ctl))
        return restore_command_run(ctl, &by_kubernetes_name);
    bool has_prefix = ctl_flag_is_given(&ctl->args, &restore_prefix_flag);
    return restore_command_run(ctl, has_prefix ? &by_prefix : nullptr);
}

const struct ctl_command ctl_restore_command = {
    .name = "restore",
    .arguments = "[--unit <service> | --data-dir <directory> | --prefix <prefix>]",
    .summary = "Performs point-in-time recovery of a cluster or a key prefix",
    .details =
        "Restores to the end of the archive, or to the recovery target given by --time,\n"
        "--revision or --mark.\n\n"
        "To restore the cluster, run this on each member's machine, with the same target.\n"
        "    sudo holdfastctl restore --unit holdfast --keys - <recovery.key\n"
        "Without systemd, pass holdfastd's --data-dir, --name and --initial flags instead.\n\n"
        "To restore the missing keys under a prefix into the running cluster:\n"
        "    holdfastctl restore --time \"10m ago\" --prefix app/ --dry-run\n\n"
        "To restore a Kubernetes namespace as it was before its deletion began:\n"
        "    holdfastctl restore --kubernetes-namespace shop --dry-run\n\n"
        "With --services, it then restores other services to the same restore point (--mark).",
    .is_action = true,
    .run = run_restore,
    .flags = CTL_COMMAND_FLAGS(RESTORE_FLAGS, UNDELETE_FLAGS),
};

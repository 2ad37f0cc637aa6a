/* data-dir show and accept: read and amend the node record (state/lifecycle/record.h). */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/loop/plain_files.h"
#include "state/lifecycle/record.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"

static const struct flag unsigned_flag =
    FLAG("unsigned", FLAG_BOOL, "false", "let a standby follow a backup that is not signed");
static const struct flag yielded_flag =
    FLAG("yielded", FLAG_BOOL, "false", "let a directory that has yielded start, to read its data");

static void note_print(struct output *o, const char *name, bool is_set, const char *text)
{
    output_bool(o, name, is_set);
    if (is_set)
        output_line(o, "%s\n", text);
}

static enum ctl_exit record_print(const struct ctl *ctl, const struct node_record *r)
{
    struct output o = output_begin(ctl);
    output_line(&o, "State:   %s\nCluster: %" PRIx64 "\nMember:  %" PRIx64 "\n",
                record_state_name(r->state), r->cluster_id, r->member_id);
    output_text(&o, "state", record_state_name(r->state));
    output_id(&o, "cluster_id", r->cluster_id);
    output_id(&o, "member_id", r->member_id);
    note_print(&o, "encrypted", r->keys_id != 0, "It is encrypted.");
    note_print(&o, "requires_signatures", r->requires_signatures,
               "It follows only signed backups.");
    note_print(&o, "forced", r->has_used_force,
               "It ignores --force-new-cluster until it has started without that flag.");
    note_print(&o, "seen_other_installation", r->has_seen_twin,
               "Another installation uses its archive, so it never restores automatically.");
    note_print(&o, "split_brain", r->split_brain.count > 0,
               "It has stopped after a split brain, and may have the only copy of some writes.");
    note_print(&o, "yielded", r->has_yielded,
               "It has yielded to another cluster or copy, and cannot be started.");
    note_print(
        &o, "sole_copy", r->is_sole_copy,
        "It is confirmed as the member's only and latest directory, and may vote from a new\n"
        "address. If a copy of it runs too, the cluster can split and lose writes.");
    note_print(&o, "archived", r->is_archived,
               "The archive had all of its writes when it was replaced.");
    return output_end(&o, NULL);
}

static int record_accept(const struct ctl *ctl, const char *member_dir, struct node_record *r)
{
    struct io *io = plain_files_io();
    struct layout_lock lock;
    int err = layout_lock(io, member_dir, &lock);
    if (err == 0)
        err = record_load(io, lock.dir_fd, r);
    bool is_unsigned = ctl_flag_bool(&ctl->args, &unsigned_flag);
    bool is_yielded = ctl_flag_bool(&ctl->args, &yielded_flag);
    r->location = 0;
    r->is_sole_copy = !is_unsigned && !is_yielded; /* those confirm something else */
    r->requires_signatures &= !is_unsigned;
    r->has_yielded &= !is_yielded;
    if (err == 0)
        err = record_save(io, lock.dir_fd, r);
    layout_unlock(io, &lock);
    return err;
}

/* The new record would belong to this user, and the server could not read it. */
static bool is_own(const char *member_dir)
{
    char path[PATH_MAX + sizeof LAYOUT_RECORD_FILE];
    struct stat st;
    snprintf(path, sizeof path, "%s/" LAYOUT_RECORD_FILE, member_dir);
    return stat(path, &st) != 0 || st.st_uid == geteuid();
}

static enum ctl_exit data_dir_run(struct ctl *ctl, bool accepts)
{
    static struct node_record record;
    char member_dir[PATH_MAX];
    struct error error;
    if (ctl->args.argument_count != 1 ||
        !layout_member_dir(ctl_argument(ctl, 0), member_dir, &error))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "%s takes one data directory",
                                 ctl->args.command->name);
    if (accepts && !is_own(member_dir))
        return ctl_report_format(
            ctl, CTL_EXIT_ERROR,
            "run this command as the owner of %s; with the package, that is `sudo -u holdfast`",
            member_dir);
    int err = record_load_in(plain_files_io(), AT_FDCWD, member_dir, &record);
    if (err == 0 && accepts)
        err = record_accept(ctl, member_dir, &record);
    if (err == 0)
        return record_print(ctl, &record);
    return ctl_report_format(ctl, CTL_EXIT_ERROR, "cannot use %s: %s", member_dir,
                             err == -ENOENT ? "it has no identity file" : record_strerror(err));
}

static enum ctl_exit show_run(struct ctl *ctl)
{
    return data_dir_run(ctl, false);
}

static enum ctl_exit accept_run(struct ctl *ctl)
{
    return data_dir_run(ctl, true);
}

const struct ctl_command ctl_data_dir_show_command = {
    .name = "data-dir show",
    .arguments = "<data directory>",
    .summary = "Prints the state that a data directory records",
    .examples = "holdfastctl data-dir show /var/lib/holdfast/data",
    .has_json = true,
    .run = show_run,
};

const struct ctl_command ctl_data_dir_accept_command = {
    .name = "data-dir accept",
    .arguments = "<data directory>",
    .summary = "Confirms that a stopped member has moved, and is not a copy",
    .details =
        "At its next start, the member accepts its name and peer URLs as they are then, and\n"
        "votes from there even if the cluster has no leader to record the move.\n"
        "Run this only on the member's only and latest directory. A running copy would vote\n"
        "too, which can split the cluster, and an older one may lack acknowledged writes.",
    .examples = "holdfastctl data-dir accept /var/lib/holdfast/data",
    .has_json = true,
    .run = accept_run,
    .flags = CTL_COMMAND_FLAGS(&unsigned_flag, &yielded_flag),
};

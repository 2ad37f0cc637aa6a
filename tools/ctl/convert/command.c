/* convert: converts a data directory or a repository of 1.0.0-rc.1. */
#include <inttypes.h>
#include <limits.h>

#include "backup/restore/worker_pool.h"
#include "base/escape.h"
#include "rpc/loop/loop.h"
#include "storage/disk/layout.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/convert/data_dir.h"
#include "tools/ctl/convert/repository.h"

static const struct flag encryption_key_flag =
    FLAG("encryption-key", FLAG_TEXT, "", "encryption key of the data directory, as for holdfastd");
static const struct flag keys_flag =
    FLAG("keys", FLAG_TEXT, "", "the recovery key, which decrypts the old repository");
static const struct flag backup_keys_flag = FLAG(
    "backup-keys", FLAG_TEXT, "", "the members' key file, which encrypts and signs the new one");
static const struct flag only_flag =
    FLAG("only", FLAG_TEXT, "", "in a shared repository: a cluster's ID, or witness/ID");
static const struct flag allow_unverified_flag =
    FLAG("allow-unverified", FLAG_BOOL, "false",
         "also convert and sign files without a valid signer; forgery goes undetected");
static const struct flag skip_damaged_flag =
    FLAG("skip-damaged", FLAG_BOOL, "false", "leave out files of the archive that cannot be read");

static bool data_dir_convert(struct ctl *ctl, struct loop *loop, struct error *error)
{
    char member_dir[PATH_MAX];
    char kept[PATH_MAX + sizeof RC1_KEPT_SUFFIX];
    bool is_changed = false;
    if (!layout_member_dir(ctl_argument(ctl, 0), member_dir, error))
        return false;
    for (size_t size = strlen(member_dir); size > 1 && member_dir[size - 1] == '/'; size--)
        member_dir[size - 1] = '\0'; /* the other directories must be its siblings */
    if (!rc1_data_dir_convert(loop, member_dir, ctl_flag_text(&ctl->args, &encryption_key_flag),
                              &is_changed, error))
        return false;
    snprintf(kept, sizeof kept, "%s" RC1_KEPT_SUFFIX, member_dir);
    if (is_changed)
        printf("Converted %s. The old data is kept as %s.\n", TERMINAL_TEXT(member_dir),
               TERMINAL_TEXT(kept));
    else
        printf("%s needs no conversion.\n", TERMINAL_TEXT(member_dir));
    output_bool(ctl->result, "converted", is_changed);
    output_text(ctl->result, "old_data", is_changed ? kept : nullptr);
    return true;
}

static bool keys_load(const struct ctl *ctl, const struct flag *flag, struct backup_keys *keys,
                      struct error *error)
{
    const char *path = ctl_flag_text(&ctl->args, flag);
    return path[0] == '\0' || keys_read(keys, path, error) || error_wrap(error, "--%s", flag->name);
}

static bool repository_convert(struct ctl *ctl, struct loop *loop, struct error *error)
{
    struct backup_keys keys = {};
    struct rc1_repository_result result;
    const struct rc1_repository_options options = {
        .loop = loop,
        .old_url = ctl_argument(ctl, 0),
        .new_url = ctl_argument(ctl, 1),
        .keys = &keys,
        .only = ctl_flag_text(&ctl->args, &only_flag),
        .allows_unverified = ctl_flag_bool(&ctl->args, &allow_unverified_flag),
        .skips_damaged = ctl_flag_bool(&ctl->args, &skip_damaged_flag),
        .warnings = ctl->errors,
    };
    if (!keys_load(ctl, &backup_keys_flag, &keys, error) ||
        !keys_load(ctl, &keys_flag, &keys, error) ||
        !rc1_repository_convert(&options, &result, error))
        return false;
    if (result.timelines > 0)
        printf("Converted the archive (timelines: %" PRIu64 ", files: %" PRIu64
               ", skipped: %" PRIu64 "). Set backup-repository to the new URL.\n",
               result.timelines, result.files, result.skipped);
    if (result.witnesses > 0)
        puts("Converted the witness, and closed the old one. Set witness to the new URL.");
    output_uint(ctl->result, "timelines", result.timelines);
    output_uint(ctl->result, "files", result.files);
    output_uint(ctl->result, "skipped", result.skipped);
    output_uint(ctl->result, "witnesses", result.witnesses);
    return true;
}

static enum ctl_exit convert_run(struct ctl *ctl)
{
    const struct loop_options options = loop_options_offline(WORKER_POOL_HANDLES_MAX);
    size_t count = ctl->args.argument_count;
    struct error error = {};
    struct loop *loop;
    if (count < 1 || count > 2 || (count == 1 && strstr(ctl_argument(ctl, 0), "://")))
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS,
                                 "convert takes a data directory, or the URLs of the old "
                                 "repository and of a new one");
    if (loop_open(&loop, &options, &error) != LOOP_OK)
        return ctl_report_format(ctl, CTL_EXIT_ERROR, "cannot create an event loop: %s",
                                 error.message);
    bool ok = (count == 1 ? data_dir_convert : repository_convert)(ctl, loop, &error);
    loop_close(loop);
    return ok ? CTL_EXIT_SUCCESS
              : ctl_report_format(ctl, CTL_EXIT_ERROR, "%s", TERMINAL_TEXT(error.message));
}

const struct ctl_command ctl_convert_command = {
    .name = "convert",
    .arguments = "<data directory> | <old repository> <new repository>",
    .summary = "Converts a data directory, an archive or a witness of 1.0.0-rc.1",
    .details =
        "Stop all members and standbys first. Convert the data directory of each, and then\n"
        "every repository. The old data is kept, so that 1.0.0-rc.1 can start again: a data\n"
        "directory's as member.rc1, and an archive where it is. An old witness is closed.\n"
        "If the command is interrupted, repeat it. For all steps, see\n"
        "CHANGELOG.md#upgrading-from-100-rc1.",
    .examples = "holdfastctl convert /var/lib/holdfast/data\n"
                "holdfastctl convert s3://bucket/prod s3://bucket/prod-2 --keys recovery.key "
                "--backup-keys members.keys",
    .is_action = true,
    .ignores_context = true,
    .run = convert_run,
    .flags = CTL_COMMAND_FLAGS(&encryption_key_flag, &keys_flag, &backup_keys_flag, &only_flag,
                               &allow_unverified_flag, &skip_damaged_flag),
};

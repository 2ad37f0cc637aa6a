/* snapshot restore: creates a new member's data directory from a snapshot file. */
#include "backup/restore/snapshot_restore.h"

#include <inttypes.h>
#include <unistd.h>

#include "backup/restore/unfinished.h"
#include "rpc/loop/loop.h"
#include "state/lifecycle/notice.h"
#include "storage/disk/layout.h"
#include "tools/ctl/backup/new_member.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/store_copy.h"

static const struct flag keep_revisions_flag =
    FLAG("keep-revisions", FLAG_BOOL, "false",
         "do not bump the revision; breaks the watches of clients that saw later revisions");
static const struct flag skip_hash_check_flag =
    FLAG("skip-hash-check", FLAG_BOOL, "false",
         "skip the integrity check, for a copied database file without a hash");
static const struct flag mark_compacted_flag =
    FLAG("mark-compacted", FLAG_BOOL, "false",
         "ignored (a bump always marks earlier revisions compacted)");
static const struct flag wal_dir_flag =
    FLAG("wal-dir", FLAG_TEXT, "", "ignored (the log is in --data-dir)");
static const struct flag initial_memory_map_size_flag =
    FLAG("initial-memory-map-size", FLAG_INT, "0", "ignored (for etcdutl compatibility)");

enum { PATH_BYTES_MAX = 4096 };

static void on_progress(void *owner, enum restore_stage stage, uint64_t bytes, uint64_t total)
{
    static const char *const stages[] = { [RESTORE_READ_ROWS] = "reading",
                                          [RESTORE_WRITE_ROWS] = "writing" };
    ctl_progress_show(owner, stages[stage], bytes, total);
}

/* Watches break if the revision falls below one that clients have seen, so it is bumped by default
 * and earlier revisions are marked compacted. --mark-compacted is therefore redundant. */
static bool bump_choose(const struct ctl *ctl, uint64_t *ret_bump, struct ctl_error *ret_error)
{
    int64_t bump = ctl_flag_int(&ctl->args, &new_member_bump_flag);
    bool keeps = ctl_flag_bool(&ctl->args, &keep_revisions_flag);
    if (bump < 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--bump-revision must not be negative");
    if (keeps && ctl_flag_is_given(&ctl->args, &new_member_bump_flag) && bump > 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--keep-revisions and --bump-revision are mutually exclusive");
    *ret_bump = keeps ? 0 : (uint64_t)bump;
    return true;
}

static bool store_copy_export(const struct ctl *ctl, int *ret_fd, struct ctl_error *ret_error)
{
    const char *path = ctl_argument(ctl, 0);
    if (!ctl_flag_bool(&ctl->args, &skip_hash_check_flag))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s is a copy of a database file, and has no SHA-256 at its end; use "
                        "--skip-hash-check",
                        path);
    if (!ctl_store_copy_export(path, ret_fd, ret_error))
        return false;
    fprintf(stderr,
            "Warning: %s lacks the latest writes, unless its member had been stopped cleanly\n",
            path);
    return true;
}

static bool restore(const struct ctl *ctl, struct loop *loop, struct restore_result *ret_result,
                    const char *data_dir, struct ctl_error *ret_error)
{
    struct ctl_progress progress;
    struct error error = { 0 };
    char member_dir[PATH_MAX];
    struct restore_options options = {
        .directory = new_member_directory(ctl, loop, member_dir),
        .source = ctl_argument(ctl, 0),
        .skip_hash_check = ctl_flag_bool(&ctl->args, &skip_hash_check_flag),
        .progress = on_progress,
        .progress_owner = &progress,
    };
    if (!bump_choose(ctl, &options.bump_revisions, ret_error) ||
        !new_member_path(data_dir, member_dir, ret_error) ||
        !new_member_stop(ctl, loop, member_dir, ret_error))
        return false;
    struct unfinished unfinished = { 0 };
    if (!unfinished_begin(&unfinished, member_dir, &error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    int exported_fd = -1;
    if (layout_is_store_file(options.source))
        options.exported_fd = &exported_fd;
    bool ok = options.exported_fd == NULL || store_copy_export(ctl, &exported_fd, ret_error);
    ctl_progress_init(&progress);
    ok = ok && (restore_run(&options, ret_result, &error) ||
                ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message));
    ctl_progress_end(&progress);
    if (exported_fd >= 0)
        close(exported_fd);
    unfinished_end(&unfinished, ok);
    return ok;
}

static enum ctl_exit snapshot_restore_run(struct ctl *ctl)
{
    struct ctl_error error;
    char data_dir[PATH_BYTES_MAX];
    struct error detail = { 0 };
    const struct loop_options options = loop_options_offline(1);
    if (!new_member_configure(ctl, false, &error))
        return ctl_report(ctl, &error);
    const char *given = ctl_flag_text(&ctl->args, &new_member_data_dir_flag);
    int size = given[0] != '\0' ? snprintf(data_dir, sizeof data_dir, "%s", given)
                                : snprintf(data_dir, sizeof data_dir, "%s.etcd",
                                           ctl_flag_text(&ctl->args, &new_member_name_flag));
    bool ok = size > 0 && (size_t)size < sizeof data_dir;
    if (!ok)
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "the --data-dir path is too long");
    if (ok && ctl->args.argument_count != 1)
        ok = ctl_fail(&error, CTL_EXIT_BAD_ARGS, "snapshot restore requires exactly one argument");
    struct loop *loop = NULL;
    if (ok && loop_open(&loop, &options, &detail) != LOOP_OK)
        ok = ctl_fail(&error, CTL_EXIT_ERROR, "cannot create an event loop: %s", detail.message);
    struct restore_result result;
    ok = ok && restore(ctl, loop, &result, data_dir, &error) && new_member_start(ctl, &error);
    loop_close(loop);
    if (!ok)
        return ctl_report(ctl, &error);
    fprintf(ctl->out,
            "Restored %s as member %" PRIx64 " of cluster %" PRIx64 ", at revision %" PRId64 "\n",
            data_dir, result.member_id, result.cluster_id, result.revision);
    fputs("If the members have the --backup-repository of the old cluster, the new one starts "
          "fenced.\n"
          "To make it serve, and give up the archived writes that the snapshot lacks, run\n"
          "`holdfastctl unfence --supersede-timeline NUMBER`; `holdfastctl alarm list` shows the "
          "number.\n"
          "To keep those writes, use `holdfastctl restore --repository URL` instead.\n",
          ctl->out);
    fprintf(ctl->out, "Once the cluster serves, %s.\n", notice_restart_clients);
    new_member_output(ctl->result, data_dir, result.member_id, result.cluster_id);
    output_int(ctl->result, "start_revision", result.revision);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_snapshot_restore_command = {
    .name = "snapshot restore",
    .arguments = "<file> --data-dir <directory>",
    .summary = "Restores a snapshot into the data directory of a new cluster's member",
    .details =
        "Run it once per member with the same file and the same --initial-cluster, then start\n"
        "the members with the same flags. <file> is a Holdfast or etcd snapshot, a copy of\n"
        "member/snap/db (with --skip-hash-check), or the data directory of a stopped etcd.",
    .is_action = true, /* etcdutl prints nothing on standard output, so no script parses it */
    .is_etcd = true,
    .run = snapshot_restore_run,
    .flags = CTL_COMMAND_FLAGS(
        &new_member_data_dir_flag, &new_member_name_flag, &new_member_cluster_flag,
        &new_member_token_flag, &new_member_peer_urls_flag, &new_member_bump_flag,
        &keep_revisions_flag, &skip_hash_check_flag, &mark_compacted_flag, &wal_dir_flag,
        &initial_memory_map_size_flag, &new_member_encryption_key_flag, &new_member_unit_flag),
};

/* snapshot restore: creates a new member's data directory from a snapshot file. */
#include "server/backup/restore/snapshot_restore.h"

#include <inttypes.h>

#include "rpc/loop/loop.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/progress.h"
#include "tools/ctl/commands.h"

enum { PATH_BYTES_MAX = 4096 };

static void on_progress(void *owner, enum restore_stage stage, uint64_t bytes, uint64_t total)
{
    static const char *const stages[] = { [RESTORE_CHECKS_FILE] = "checking",
                                          [RESTORE_READS_ROWS] = "reading",
                                          [RESTORE_WRITES_ROWS] = "writing" };
    ctl_progress_show(owner, stages[stage], bytes, total);
}

/* Watches break when revisions fall below those that clients have seen. So revisions are raised by
 * default, and the earlier ones count as compacted. --mark-compacted therefore changes nothing
 * here. */
static bool bump_choose(const struct ctl *ctl, uint64_t *ret_bump, struct ctl_error *ret_error)
{
    const struct ctl_value *bump = &ctl->args.values[CTL_FLAG_RESTORE_BUMP];
    bool keeps = ctl->args.values[CTL_FLAG_RESTORE_KEEP].is_true;
    if (bump->number < 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--bump-revision is a number of revisions");
    if (keeps && bump->given && bump->number > 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--keep-revisions and --bump-revision contradict each other");
    *ret_bump = keeps ? 0 : (uint64_t)bump->number;
    return true;
}

static bool restore(const struct ctl *ctl, struct loop *loop, struct restore_result *ret_result,
                    const char *data_dir, struct ctl_error *ret_error)
{
    struct ctl_progress progress;
    struct error detail = { 0 };
    struct restore_options options = {
        .directory = source_directory(ctl, loop, data_dir),
        .source = ctl_argument(ctl, 0),
        .skip_hash_check = ctl->args.values[CTL_FLAG_RESTORE_SKIP_HASH].is_true,
        .progress = on_progress,
        .progress_owner = &progress,
    };
    if (!bump_choose(ctl, &options.bump_revisions, ret_error))
        return false;
    ctl_progress_init(&progress);
    bool ok = restore_run(&options, ret_result, &detail);
    ctl_progress_end(&progress);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", detail.message);
}

enum ctl_exit ctl_snapshot_restore_run(struct ctl *ctl)
{
    struct ctl_error error;
    char data_dir[PATH_BYTES_MAX];
    struct error detail = { 0 };
    const struct loop_options options = loop_options_offline(1);
    const char *given = source_text(ctl, CTL_FLAG_RESTORE_DATA_DIR);
    int size = given[0] != '\0' ? snprintf(data_dir, sizeof data_dir, "%s", given)
                                : snprintf(data_dir, sizeof data_dir, "%s.etcd",
                                           source_text(ctl, CTL_FLAG_RESTORE_NAME));
    bool ok = size > 0 && (size_t)size < sizeof data_dir;
    if (!ok)
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "the path of --data-dir is too long");
    if (ok && ctl->args.argument_count != 1)
        ok = ctl_fail(&error, CTL_EXIT_BAD_ARGS, "snapshot restore requires exactly one argument");
    struct loop *loop = NULL;
    if (ok && loop_open(&loop, &options, &detail) != LOOP_OK)
        ok = ctl_fail(&error, CTL_EXIT_ERROR, "cannot make an event loop: %s", detail.message);
    struct restore_result result;
    ok = ok && restore(ctl, loop, &result, data_dir, &error);
    if (loop != NULL)
        loop_close(loop);
    if (!ok)
        return ctl_report(ctl, &error);
    fprintf(ctl->out,
            "Restored %s as member %" PRIx64 " of cluster %" PRIx64 ", at revision %" PRId64 "\n",
            data_dir, result.member_id, result.cluster_id, result.revision);
    return CTL_EXIT_SUCCESS;
}

/* backup drill: restores a moment of the archive for nobody, and starts a server from it, so that
 * it is known to work, and how long it takes. */
#include <inttypes.h>
#include <stdio.h>

#include "server/backup/restore/recovery.h"
#include "server/backup/restore/snapshot_restore.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/backup/trial.h"
#include "tools/ctl/commands.h"

static void on_progress(void *owner, bool is_log, uint64_t bytes, uint64_t total)
{
    ctl_progress_show(owner, is_log ? "log" : "state", bytes, total);
}

struct times {
    uint64_t restored_ms;
    uint64_t answered_ms;
};

static void result_print(const struct source *s, const struct recovery_result *result,
                         struct times took)
{
    char time[TIME_SPEC_TEXT_BYTES];
    FILE *out = s->ctl->out;
    fprintf(out, "Works     revision %" PRId64, result->restored_revision);
    if (result->wall_ms > 0)
        fprintf(out, " of %s", time_spec_format(result->wall_ms, time));
    fprintf(out,
            "\n          restored in %" PRIu64 ".%" PRIu64 " s, with %" PRIu64
            " entries of the log; a server answered after %" PRIu64 ".%" PRIu64 " s\n",
            took.restored_ms / 1000, took.restored_ms % 1000 / 100, result->entries,
            took.answered_ms / 1000, took.answered_ms % 1000 / 100);
}

/* The state is compared with the cluster's on the way (server/backup/restore/replay.h). */
static bool drill(struct source *s, struct ctl_error *ret_error)
{
    struct plan plan;
    char data_dir[SOURCE_PATH_BYTES + 8];
    if (!wanted_plan(s, &plan, ret_error) || !source_scratch_make(s, ret_error))
        return false;
    snprintf(data_dir, sizeof data_dir, "%s/drill", s->scratch);
    const struct recovery_options options = {
        .directory = { .loop = s->loop,
                       .data_dir = data_dir,
                       .name = TRIAL_NAME,
                       .initial_cluster = TRIAL_CLUSTER,
                       .initial_cluster_token = TRIAL_NAME,
                       .initial_advertise_peer_urls = TRIAL_PEER },
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = PLAY_HANDLES_MAX,
        .plan = &plan,
        .bump_revisions = RESTORE_BUMP_REVISIONS,
        .progress = on_progress,
        .owner = &s->progress,
    };
    struct recovery_result result;
    uint64_t began_ms = client_now_ms();
    bool ok = recovery_run(&options, &result, &s->error);
    struct times took = { .restored_ms = client_now_ms() - began_ms };
    ctl_progress_end(&s->progress);
    if (!ok)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (!trial_run(s->ctl, data_dir, ret_error))
        return false;
    took.answered_ms = client_now_ms() - began_ms;
    result_print(s, &result, took);
    if (error_is_set(&s->catalog.fallback))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "a complete state is damaged: `holdfastctl backup roll` makes a new one");
    source_prove(s, took.answered_ms);
    return true;
}

static enum ctl_exit drill_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    bool ok = source_open(&s, ctl, &error) && drill(&s, &error);
    source_close(&s);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_drill_command = {
    .name = "backup drill",
    .arguments = "--repository <URL>",
    .summary = "Restores from the archive into a scratch directory, and says how long it takes",
    .details = "The newest moment, or that of --time, --revision, --mark or --before-delete-of.\n"
               "Exits with 1 if it cannot be restored. Run it regularly, from a machine that\n"
               "could replace the cluster's.",
    .run = drill_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, TARGET_FLAGS),
};

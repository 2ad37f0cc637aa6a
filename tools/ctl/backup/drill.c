/* backup drill: restores the archive into a temporary directory and starts a server on it, to prove
 * that recovery works and to measure how long it takes. */
#include <inttypes.h>
#include <stdio.h>

#include "backup/restore/recovery.h"
#include "backup/restore/snapshot_restore.h"
#include "storage/disk/layout.h"
#include "tools/ctl/backup/drill_server.h"
#include "tools/ctl/backup/findings.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/commands.h"

static void on_progress(void *owner, bool is_log, uint64_t bytes, uint64_t total)
{
    ctl_progress_show(owner, is_log ? "log" : "base backup", bytes, total);
}

struct times {
    uint64_t restored_ms;
    uint64_t responded_ms;
};

static void result_print(struct output *o, const struct recovery_result *result, struct times took)
{
    char time[TIME_SPEC_TEXT_BYTES];
    output_int(o, "revision", result->restored_revision);
    output_time(o, "time", result->wall_ms);
    output_uint(o, "entries_replayed", result->entries);
    output_uint(o, "restore_ms", took.restored_ms);
    output_uint(o, "recovery_ms", took.responded_ms);
    output_line(o, "Passed    revision %" PRId64, result->restored_revision);
    if (result->wall_ms > 0)
        output_line(o, " of %s", time_spec_format(result->wall_ms, time));
    output_line(o,
                "\n"
                "          restored in %" PRIu64 ".%" PRIu64 " s, replaying %" PRIu64
                " log entries; a server responded after %" PRIu64 ".%" PRIu64 " s\n",
                took.restored_ms / 1000, took.restored_ms % 1000 / 100, result->entries,
                took.responded_ms / 1000, took.responded_ms % 1000 / 100);
}

/* Replay also verifies the state against the cluster's hashes (backup/restore/replay.h). */
static bool drill(struct source *s, struct output *o, struct damage_check *damage,
                  struct ctl_error *ret_error)
{
    struct plan plan;
    char data_dir[SOURCE_PATH_BYTES + 8];
    char member_dir[PATH_MAX];
    if (!target_plan(s, NULL, &plan, ret_error) || !source_scratch_make(s, ret_error))
        return false;
    snprintf(data_dir, sizeof data_dir, "%s/drill", s->scratch);
    if (!layout_member_dir(data_dir, member_dir, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    const struct recovery_options options = {
        .directory = { .loop = s->loop,
                       .member_dir = member_dir,
                       .name = DRILL_NAME,
                       .initial_cluster = DRILL_CLUSTER,
                       .initial_cluster_token = DRILL_NAME,
                       .initial_advertise_peer_urls = DRILL_PEER },
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = REDO_HANDLES_MAX,
        .plan = &plan,
        .bump_revisions = SUCCESSION_REVISION_BUMP,
        .progress = on_progress,
        .owner = &s->progress,
    };
    struct recovery_result result;
    uint64_t start_ms = clock_now_ms();
    bool ok = recovery_run(&options, &result, &s->error);
    struct times took = { .restored_ms = clock_now_ms() - start_ms };
    ctl_progress_end(&s->progress);
    findings_on_replay(s, damage, &plan, ok);
    if (!ok) {
        ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
        findings_diagnose(s, damage);
        return false;
    }
    if (!drill_probe(s->ctl, data_dir, ret_error))
        return false;
    took.responded_ms = clock_now_ms() - start_ms;
    if (result.is_fenced)
        source_fence_warn(s);
    result_print(o, &result, took);
    if (error_is_set(&s->catalog.fallback) || error_is_set(&s->catalog.damaged))
        findings_diagnose(s, damage);
    if (error_is_set(&s->catalog.fallback))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "a base backup is damaged, so the restore depended on an older one");
    if (plan.recovery_target.kind == RECOVERY_TARGET_LATEST) /* others may avoid the damage */
        source_record_verification(s, took.responded_ms);
    return true;
}

static enum ctl_exit drill_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct output o = output_begin(ctl);
    struct ctl aside = output_aside(&o);
    struct damage_check damage;
    bool ok = source_open(&s, &aside, &error);
    findings_begin(&s, ok, &damage);
    ok = ok && drill(&s, &o, &damage, &error);
    findings_end(&s, &damage);
    source_close(&s);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_backup_drill_command = {
    .name = "backup drill",
    .arguments = "--repository <URL>",
    .summary = "Tests a restore into a temporary directory and reports the recovery time",
    .details = "Restores to the end of the archive, or to the recovery target given by --time,\n"
               "--revision or --mark, and starts a server on the result.\n"
               "Exits with status 1 on failure. Run it regularly on a machine comparable to the\n"
               "cluster's members.",
    .examples = "holdfastctl backup drill --repository s3://bucket/prefix --keys recovery.key\n"
                "holdfastctl backup drill --repository s3://bucket/prefix --keys recovery.key "
                "--time \"1h ago\"",
    .has_json = true,
    .run = drill_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_REWIND_FLAGS, TARGET_FLAGS),
};

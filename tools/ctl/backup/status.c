/* backup status: reports what can be restored, based on the contents of the repository. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/number.h"
#include "server/backup/archiver/anomaly.h"
#include "server/backup/format/restore_point.h"
#include "server/backup/format/verification.h"
#include "server/backup/restore/verify.h"
#include "tools/ctl/backup/object_lock.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static void totals_print(const struct source *s)
{
    const struct catalog *c = &s->catalog;
    char time[TIME_SPEC_TEXT_BYTES], size[NUMBER_SIZE_TEXT_BYTES];
    uint64_t base_bytes = 0, log_bytes = 0;
    FILE *out = s->ctl->out;
    for (size_t i = 0; i < c->base_count; i++)
        base_bytes += c->bases[i].file_bytes;
    for (size_t i = 0; i < c->segment_count; i++)
        log_bytes += c->segments[i].bytes;
    fprintf(out, "Cluster   %016" PRIx64 ", timeline %s\n", c->timeline.id.cluster_id,
            c->timeline.id.name);
    number_format_size(size, base_bytes);
    fprintf(out, "Backups   %zu base backups, %s, oldest from %s\n", c->base_count, size,
            time_spec_format(c->bases[0].wall_ms, time));
    number_format_size(size, log_bytes);
    fprintf(out, "Log       %zu files, %s\n", c->segment_count, size);
}

static void on_problem(void *owner, const char *text)
{
    fprintf(owner, "Problem   %s\n", text);
}

static void on_progress(void *owner, uint64_t bytes, uint64_t total)
{
    (void)owner, (void)bytes, (void)total;
}

/* Prints the recovery window, checking for gaps as `backup check` does. */
static bool restorable_print(struct source *s, size_t *ret_problems, struct ctl_error *ret_error)
{
    char time[TIME_SPEC_TEXT_BYTES];
    FILE *out = s->ctl->out;
    struct verify_result result;
    const struct verify_options options = { .catalog = &s->catalog,
                                            .worker_pool = source_worker_pool(s),
                                            .sample = { .wall_ms = source_now_ms() },
                                            .problem = on_problem,
                                            .progress = on_progress,
                                            .owner = out };
    if (!verify_run(&options, &result, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    *ret_problems = result.problems;
    if (result.until_ms == 0) {
        fputs("Nothing can be restored: every base backup is missing files\n", out);
        return true;
    }
    fprintf(out, "Latest restore point: %s", time_spec_format(result.until_ms, time));
    if (result.since_ms > 0)
        fprintf(out, "; recoverable to any point in time since %s\n",
                time_spec_format(result.since_ms, time));
    else
        fputs("; the log has a gap after it (run `backup check` for details)\n", out);
    source_clock_print(s, &result);
    return true;
}

static bool verification_print(const struct source *s, struct ctl_error *ret_error)
{
    uint64_t verified_ms, drilled_ms, restore_ms = 0;
    char time[TIME_SPEC_TEXT_BYTES];
    const struct timeline_id *timeline = &s->catalog.timeline.id;
    if (verification_find(s->repository, timeline, &verified_ms) != REPOSITORY_OK ||
        verification_find_drill(s->repository, timeline, &drilled_ms) != REPOSITORY_OK ||
        (drilled_ms > 0 &&
         verification_read(s->repository, timeline, drilled_ms, &restore_ms) != REPOSITORY_OK))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", repository_error(s->repository));
    if (verified_ms == 0) {
        fputs("Verified  never: run `holdfastctl backup drill`\n", s->ctl->out);
        return true;
    }
    fprintf(s->ctl->out, "Verified  %s\n", time_spec_format(verified_ms, time));
    if (restore_ms > 0)
        fprintf(s->ctl->out, "Drill     %s: a server responded after %" PRIu64 ".%" PRIu64 " s\n",
                time_spec_format(drilled_ms, time), restore_ms / 1000, restore_ms % 1000 / 100);
    return true;
}

static bool restore_points_print(struct source *s, struct ctl_error *ret_error)
{
    struct restore_point *restore_points;
    size_t count;
    struct error error;
    char time[TIME_SPEC_TEXT_BYTES];
    if (restore_points_read(s->repository, &s->catalog.timeline.id, &restore_points, &count,
                            &error) != FETCH_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    for (size_t i = 0; i < count; i++)
        fprintf(s->ctl->out, "Named     restore point %s: revision %" PRId64 ", created %s%s%s\n",
                restore_points[i].name, restore_points[i].revision,
                time_spec_format(restore_points[i].created_ms, time),
                restore_points[i].reason[0] != '\0' ? ": " : "", restore_points[i].reason);
    free(restore_points);
    return true;
}

static bool alarm_print(struct source *s, struct ctl_error *ret_error)
{
    struct anomaly_alarm alarm;
    if (!anomaly_alarm_find(s->repository, &s->catalog.timeline.id, &alarm, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (alarm.revision > 0)
        fprintf(s->ctl->out,
                "Alarm     since restore point %s, %s\n"
                "          Pruning is suspended until you acknowledge this with "
                "`backup prune --force`\n",
                alarm.restore_point.name, alarm.restore_point.reason);
    if (alarm.count > 1)
        fprintf(s->ctl->out,
                "          That also acknowledges %u earlier alarm(s); see the restore points\n",
                (unsigned)alarm.count - 1);
    return true;
}

static enum ctl_exit backup_status_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    size_t problems = 0;
    bool ok = source_open(&s, ctl, &error);
    if (ok) {
        totals_print(&s);
        object_lock_print(s.repository, ctl->out);
        ok = restorable_print(&s, &problems, &error) && verification_print(&s, &error) &&
             restore_points_print(&s, &error) && alarm_print(&s, &error);
    }
    if (ok && problems > 0)
        ok = ctl_fail(&error, CTL_EXIT_ERROR, "problems found in the backup: %zu", problems);
    source_close(&s);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_backup_status_command = {
    .name = "backup status",
    .arguments = "--repository <URL>",
    .summary = "Shows a cluster's base backups, recovery window and restore points",
    .details = "Exits with status 1 if the latest state or a restore point cannot be restored.",
    .run = backup_status_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS),
};

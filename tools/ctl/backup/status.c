/* backup status: reports what can be restored, based on the contents of the repository. */
#include <inttypes.h>
#include <stdlib.h>

#include "backup/format/restore_point.h"
#include "backup/format/retention.h"
#include "backup/format/verification.h"
#include "backup/restore/verify.h"
#include "base/number.h"
#include "tools/ctl/backup/findings.h"
#include "tools/ctl/backup/object_lock.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static void totals_print(const struct source *s, struct output *o)
{
    const struct catalog *c = &s->catalog;
    char time[TIME_SPEC_TEXT_BYTES], size[NUMBER_SIZE_TEXT_BYTES];
    uint64_t base_bytes = 0, log_bytes = 0;
    for (size_t i = 0; i < c->base_count; i++)
        base_bytes += c->bases[i].file_bytes;
    for (size_t i = 0; i < c->segment_count; i++)
        log_bytes += c->segments[i].bytes;
    output_line(o, "Cluster   %016" PRIx64 ", timeline %s\n", c->timeline.id.cluster_id,
                c->timeline.id.name);
    number_format_size(size, base_bytes);
    output_line(o, "Backups   %zu base backups, %s, %s %s\n", c->base_count, size,
                c->is_partial ? "not counting any before" : "oldest from",
                time_spec_format(c->bases[0].wall_ms, time));
    number_format_size(size, log_bytes);
    output_line(o, "Log       %zu files, %s\n", c->segment_count, size);
    output_id(o, "cluster_id", c->timeline.id.cluster_id);
    output_text(o, "timeline", c->timeline.id.name);
    output_uint(o, "base_backups", c->base_count);
    output_uint(o, "base_backup_bytes", base_bytes);
    output_time(o, "oldest_base_backup", c->is_partial ? 0 : c->bases[0].wall_ms);
    output_time(o, "newest_base_backup", c->bases[c->base_count - 1].wall_ms);
    output_uint(o, "log_files", c->segment_count);
    output_uint(o, "log_bytes", log_bytes);
}

static void on_problem(void *owner, const char *text)
{
    output_line(owner, "Problem   %s\n", text);
    output_text(owner, NULL, text);
}

static void on_progress(void *owner, uint64_t bytes, uint64_t total)
{
    (void)owner, (void)bytes, (void)total;
}

static void on_ancestor_problem(void *, const char *)
{
}

/* Moves the start of the window back over any forks that the log crosses without a gap. The
 * operator may remove earlier timelines, so whatever they lack is not a problem. */
static void window_extend(const struct source *s, struct verify_options options,
                          struct verify_result *result)
{
    const struct catalog *own = &s->catalog;
    struct catalog c;
    struct verify_result longer;
    struct error ignored;
    if (own->is_partial || own->ancestor_count > 0 || result->since_ms != own->bases[0].wall_ms ||
        result->since_ms <= own->horizon.wall_ms)
        return;
    struct catalog_horizon horizon = own->horizon;
    horizon.spare = 0;
    options.catalog = &c;
    options.problem = on_ancestor_problem;
    bool ok = catalog_open_timeline(&c, s->repository, &own->timeline.id,
                                    catalog_window_from(UINT64_MAX), &ignored);
    c.stops_at_cold = true;
    if (ok && catalog_extend_bases(&c, horizon) && catalog_inherit(&c) && c.ancestor_count > 0 &&
        c.base_count > 0 && verify_run(&options, &longer, &ignored) && longer.since_ms > 0)
        result->since_ms = min_u64(result->since_ms, longer.since_ms);
    catalog_done(&c);
}

/* Prints the recovery window, checking for gaps as `backup check` does. */
static bool restorable_print(struct source *s, struct output *o, uint64_t old_index,
                             size_t *ret_problems, struct ctl_error *ret_error)
{
    char since[TIME_SPEC_TEXT_BYTES], until[TIME_SPEC_TEXT_BYTES];
    struct verify_result result;
    const struct verify_options options = { .catalog = &s->catalog,
                                            .worker_pool = source_worker_pool(s),
                                            .sample = { .wall_ms = source_now_ms() },
                                            .old_index = old_index,
                                            .problem = on_problem,
                                            .progress = on_progress,
                                            .owner = o };
    struct damage_record damage;
    if (damage_load(s->repository, s->catalog.timeline.id.cluster_id, &damage) != REPOSITORY_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", repository_error(s->repository));
    output_list(o, "problems");
    if (!verify_run(&options, &result, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    window_extend(s, options, &result);
    size_t failures = findings_describe(&damage, on_problem, o);
    output_close(o);
    *ret_problems = result.problems + failures;
    if (result.until_ms == 0)
        output_line(o, "Nothing can be restored: every base backup is missing files\n");
    else if (damage.latest.depth != DEPTH_NONE)
        output_line(o, "Latest restore point: unknown, until a verification has passed\n");
    else if (failures > 0)
        output_line(o, "Latest restore point: %s; some earlier points may be lost\n",
                    time_spec_format(result.until_ms, until));
    else if (result.since_ms > 0)
        output_line(o, "Latest restore point: %s; recoverable to any point in time since %s\n",
                    time_spec_format(result.until_ms, until),
                    time_spec_format(result.since_ms, since));
    else
        output_line(o,
                    "Latest restore point: %s; the log has a gap after it "
                    "(run `backup check` for details)\n",
                    time_spec_format(result.until_ms, until));
    if (failures > 0)
        result.since_ms = 0;
    if (damage.latest.depth != DEPTH_NONE)
        result.until_ms = 0;
    source_window_print(o, &result);
    source_unchecked_print(s, o, &result);
    return true;
}

static bool verification_print(const struct source *s, struct output *o,
                               struct ctl_error *ret_error)
{
    uint64_t verified_ms, drilled_ms, restore_ms = 0;
    char time[TIME_SPEC_TEXT_BYTES];
    const struct timeline_id *timeline = &s->catalog.timeline.id;
    enum repository_err err = verification_find(s->repository, timeline, &verified_ms);
    if (err == REPOSITORY_OK)
        err = verification_find_drill(s->repository, timeline, &drilled_ms);
    if (err == REPOSITORY_OK && drilled_ms > 0)
        err = verification_read(s->repository, timeline, drilled_ms, &restore_ms);
    if (err != REPOSITORY_OK && err != REPOSITORY_E_COLD)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", repository_error(s->repository));
    output_time(o, "last_verification", verified_ms);
    output_time(o, "last_drill", drilled_ms);
    if (restore_ms > 0)
        output_uint(o, "recovery_ms", restore_ms);
    else
        output_null(o, "recovery_ms");
    if (verified_ms == 0) {
        output_line(o, "Verified  never: run `holdfastctl backup drill`\n");
        return true;
    }
    output_line(o, "Verified  %s\n", time_spec_format(verified_ms, time));
    if (restore_ms > 0)
        output_line(o, "Drill     %s: a server responded after %" PRIu64 ".%" PRIu64 " s\n",
                    time_spec_format(drilled_ms, time), restore_ms / 1000, restore_ms % 1000 / 100);
    return true;
}

static bool restore_points_print(struct source *s, struct output *o, struct ctl_error *ret_error)
{
    struct restore_point *restore_points;
    size_t count, cold = 0;
    struct error error;
    char time[TIME_SPEC_TEXT_BYTES];
    if (restore_points_read_warm(s->repository, &s->catalog.timeline.id, &restore_points, &count,
                                 &cold, &error) != FETCH_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
    output_list(o, "restore_points");
    for (size_t i = 0; i < count; i++) {
        output_line(o, "Named     restore point %s: revision %" PRId64 ", created %s\n",
                    restore_points[i].name, restore_points[i].revision,
                    time_spec_format(restore_points[i].created_ms, time));
        output_object(o, NULL);
        output_text(o, "name", restore_points[i].name);
        output_int(o, "revision", restore_points[i].revision);
        output_time(o, "created", restore_points[i].created_ms);
        output_close(o);
    }
    output_close(o);
    if (cold > 0)
        output_line(o, "Named     %zu more restore points are in cold storage\n", cold);
    free(restore_points);
    return true;
}

static enum ctl_exit backup_status_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    size_t problems = 0;
    uint64_t old_index = 0;
    struct output o = output_begin(ctl);
    if (!ctl_flag_is_given(&ctl->args, &source_timeout_flag)) /* an outage is a status too */
        ctl_flag_override(&ctl->args, &source_timeout_flag)->ms = 0;
    bool ok = source_open(&s, ctl, &error) &&
              source_extend_recent(&s, RETENTION_DEFAULT.window_ms, &old_index, &error);
    if (ok) {
        totals_print(&s, &o);
        object_lock_print(s.repository, &o);
        ok = restorable_print(&s, &o, old_index, &problems, &error) &&
             verification_print(&s, &o, &error) && restore_points_print(&s, &o, &error);
    }
    if (ok && problems > 0)
        ok = ctl_fail(&error, CTL_EXIT_ERROR, "problems found in the backup: %zu", problems);
    source_close(&s);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_backup_status_command = {
    .name = "backup status",
    .arguments = "--repository <URL>",
    .summary = "Shows a cluster's base backups, recovery window and restore points",
    .details = "Exits with status 1 if the latest state or a restore point cannot be restored,\n"
               "or if a verification or drill has found damage that is not resolved yet.\n"
               "Like `backup check`, it covers the retention window and 54 older base backups.",
    .examples = "holdfastctl backup status --repository s3://bucket/prefix --keys recovery.key",
    .has_json = true,
    .run = backup_status_run,
    .flags = CTL_COMMAND_FLAGS(&source_repository_flag, &source_cluster_flag, &source_timeline_flag,
                               &source_keys_flag, &source_allow_unverified_flag,
                               &source_repository_time_flag),
};

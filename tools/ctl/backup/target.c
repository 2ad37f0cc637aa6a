#include "tools/ctl/backup/target.h"

#include <inttypes.h>
#include <stdio.h>

#include "backup/restore/timestamps.h"
#include "base/number.h"

const struct flag target_time_flag =
    FLAG("time", FLAG_TEXT, "", "recovery target time: 2026-12-21T04:01:02Z or \"10m ago\"");
const struct flag target_revision_flag =
    FLAG("revision", FLAG_INT, "0", "recovery target revision");
const struct flag target_mark_flag =
    FLAG("mark", FLAG_TEXT, "", "recover to this restore point (see `backup mark`)");

/* ---- the recovery target ---- */

static int targets_count(const struct ctl *ctl)
{
    const struct ctl_args *args = &ctl->args;
    return (ctl_flag_slice(args, &target_time_flag).size > 0) +
           (ctl_flag_int(args, &target_revision_flag) != 0) +
           (ctl_flag_slice(args, &target_mark_flag).size > 0);
}

bool target_is_given(const struct ctl *ctl)
{
    return targets_count(ctl) > 0;
}

static bool restore_point_find(struct source *s, const char *name,
                               struct recovery_target *ret_target, struct ctl_error *ret_error)
{
    if (!recovery_target_restore_point_find(name, &s->catalog, ret_target))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (ret_target->is_unsigned)
        fprintf(s->ctl->errors,
                "Warning: restore point %s is not signed by this cluster: check that you mean "
                "revision %" PRId64 "\n",
                name, ret_target->revision);
    return true;
}

bool target_parse(struct source *s, const char *text, struct recovery_target *ret_target,
                  struct ctl_error *ret_error)
{
    const struct timeline_id timeline = s->catalog.timeline.id;
    if (source_recovery_target(text, ret_target, ret_error))
        return true;
    if (text[0] == '\0' || strpbrk(text, " :/") != NULL)
        return false; /* not a name */
    const struct ctl_error invalid = *ret_error;
    if (!restore_point_find(s, text, ret_target, ret_error))
        return ctl_fail(ret_error, invalid.code, "%.300s; %.600s", invalid.cause.message,
                        s->error.message);
    return strcmp(timeline.name, s->catalog.timeline.id.name) == 0 ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "restore point %s is on an earlier timeline: pass --timeline %s", text,
                    s->catalog.timeline.id.name);
}

static bool recovery_target_choose(struct source *s, struct recovery_target *ret_target,
                                   struct ctl_error *ret_error)
{
    const struct ctl *ctl = s->ctl;
    const char *time = ctl_flag_text(&ctl->args, &target_time_flag);
    int64_t revision = ctl_flag_int(&ctl->args, &target_revision_flag);
    const char *restore_point = ctl_flag_text(&ctl->args, &target_mark_flag);
    *ret_target = (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST };
    if (targets_count(ctl) > 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "specify only one recovery target: --time, --revision or --mark");
    if (revision < 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--revision must be greater than 0");
    if (revision > 0)
        *ret_target =
            (struct recovery_target){ .kind = RECOVERY_TARGET_REVISION, .revision = revision };
    if (restore_point[0] != '\0')
        return restore_point_find(s, restore_point, ret_target, ret_error);
    return time[0] == '\0' || source_recovery_target(time, ret_target, ret_error);
}

/* ---- the plan ---- */

static void recovery_target_print(FILE *out, const struct plan *plan)
{
    char time[TIME_SPEC_TEXT_BYTES];
    const struct recovery_target *recovery_target = &plan->recovery_target;
    if (recovery_target->kind == RECOVERY_TARGET_REVISION ||
        recovery_target->kind == RECOVERY_TARGET_RESTORE_POINT)
        fprintf(out, "Target    revision %" PRId64 "\n", recovery_target->revision);
    else if (recovery_target->kind == RECOVERY_TARGET_TIME &&
             recovery_target->wall_ms < plan->end.wall_ms)
        fprintf(out, "Target    %s\n", time_spec_format(recovery_target->wall_ms, time));
    else
        fprintf(out, "Target    %s, the last change in the archive\n",
                time_spec_format(plan->end.wall_ms, time));
}

/* Returns how much of the log after the base backup has to be replayed, from 0 to 1. */
static double log_share(const struct catalog *c, const struct plan *plan)
{
    const struct base *base = plan->base;
    const struct recovery_target *target = &plan->recovery_target;
    if ((target->kind == RECOVERY_TARGET_REVISION ||
         target->kind == RECOVERY_TARGET_RESTORE_POINT) &&
        base->revision <= target->revision && target->revision < plan->end.revision)
        return (double)(target->revision - base->revision) /
               (double)(plan->end.revision - base->revision);
    uint64_t scanned_ms = target->wall_ms + 1000 * TIMESTAMPS_SCAN_SEGMENTS;
    if (target->kind == RECOVERY_TARGET_TIME && base->wall_ms <= scanned_ms &&
        scanned_ms < plan->end.wall_ms)
        return (double)(scanned_ms - base->wall_ms) / (double)(plan->end.wall_ms - base->wall_ms);
    return base + 1 < c->bases + c->base_count ? (double)(base[1].pos.index - base->pos.index) /
                                                     (double)(plan->end.index - base->pos.index)
                                               : 1;
}

static uint64_t round_trip_ms(const struct source *s)
{
    struct timeline_record record;
    struct error ignored;
    uint64_t began_ms = source_now_ms();
    IGNORE(fetch_timeline(s->repository, &s->catalog.timeline.id, &record, &ignored) != FETCH_OK,
           "only the time matters");
    return max_u64(source_now_ms(), began_ms) - began_ms;
}

/* Estimates the restore time, roughly, for a small machine. With few writes, most of it goes into a
 * key exchange and a signature check for each segment. Bundles hide the number of those, but small
 * segments are a second apart, and have at least a write and an update of the replication slot. */
static uint64_t seconds_estimate(const struct source *s, const struct plan *plan)
{
    enum { BYTES_PER_MS = 50000, ENTRIES_PER_MS = 100, ENCRYPTED_SEGMENTS_PER_MS = 3 };
    const struct catalog *c = &s->catalog;
    const struct base *base = plan->base;
    uint64_t entries = plan->end.index - base->pos.index;
    uint64_t span_s = (max_u64(plan->end.wall_ms, base->wall_ms) - base->wall_ms) / 1000;
    uint64_t log_ms = plan->log_bytes / BYTES_PER_MS + entries / ENTRIES_PER_MS;
    if (s->keys.identity_count > 0)
        log_ms += min_u64(entries / 2, span_s) / ENCRYPTED_SEGMENTS_PER_MS;
    size_t rounds = (c->segment_count - catalog_find(c, base->pos.index + 1)) / REDO_HANDLES_MAX;
    if (rounds > 0)
        log_ms += rounds * round_trip_ms(s);
    return 1 + (base->row_bytes / BYTES_PER_MS + (uint64_t)((double)log_ms * log_share(c, plan))) /
                   1000;
}

static void plan_print(const struct source *s, const struct plan *plan)
{
    char time[TIME_SPEC_TEXT_BYTES];
    char base_bytes[NUMBER_SIZE_TEXT_BYTES];
    char log_bytes[NUMBER_SIZE_TEXT_BYTES];
    FILE *out = s->ctl->out;
    number_format_size(base_bytes, plan->base->file_bytes);
    number_format_size(log_bytes, plan->log_bytes);
    fprintf(out, "Archive   cluster %016" PRIx64 ", timeline %s\n",
            s->catalog.timeline.id.cluster_id, s->catalog.timeline.id.name);
    recovery_target_print(out, plan);
    fprintf(out, "From      base backup of %s, revision %" PRId64 ": %" PRIu64 " rows, %s\n",
            time_spec_format(plan->base->wall_ms, time), plan->base->revision,
            plan->base->row_count, base_bytes);
    fprintf(out, "Replay    up to %s of log\n", log_bytes);
    fprintf(out, "Estimate  about %" PRIu64 " s\n", seconds_estimate(s, plan));
    fflush(out);
}

bool target_plan(struct source *s, target_default_fn *by_default, struct plan *ret_plan,
                 struct ctl_error *ret_error)
{
    struct recovery_target recovery_target;
    target_default_fn *choose =
        by_default != NULL && !target_is_given(s->ctl) ? by_default : recovery_target_choose;
    if (!choose(s, &recovery_target, ret_error))
        return false;
    if (!recovery_target_timeline_find(&recovery_target, &s->catalog) ||
        !plan_make(&s->catalog, &recovery_target, ret_plan, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    plan_print(s, ret_plan);
    source_plan_warn(s, ret_plan);
    return true;
}

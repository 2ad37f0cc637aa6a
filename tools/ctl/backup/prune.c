/* backup prune: removes the files that the retention policy no longer needs. */
#include "backup/restore/prune.h"

#include <sys/time.h>

#include "backup/restore/prune_ended.h"
#include "base/number.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static const struct flag dry_run_flag =
    FLAG("dry-run", FLAG_BOOL, "false", "print what would change, without changing anything");
static const struct flag days_flag =
    FLAG("days", FLAG_INT, "30", "number of daily base backups to keep");
static const struct flag weeks_flag =
    FLAG("weeks", FLAG_INT, "12", "number of weekly base backups to keep");
static const struct flag months_flag =
    FLAG("months", FLAG_INT, "12", "number of monthly base backups to keep");
static const struct flag force_flag =
    FLAG("force", FLAG_BOOL, "false",
         "allow a policy that keeps less, and ignore the repository's clock");
static const struct flag expire_timelines_flag =
    FLAG("expire-timelines", FLAG_BOOL, "false",
         "also prune the timelines that a switchover ended; recorded, and on in a new archive");
static const struct flag if_permitted_flag =
    FLAG("if-permitted", FLAG_BOOL, "false",
         "succeed without pruning if --keys cannot decrypt or deletion is denied");

static bool rules_read(const struct ctl *ctl, struct retention_rules *ret_rules,
                       struct ctl_error *ret_error)
{
    const struct ctl_args *args = &ctl->args;
    const struct flag *const counts[] = { &days_flag, &weeks_flag, &months_flag };
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++)
        if (ctl_flag_int(args, counts[i]) < 0 || ctl_flag_int(args, counts[i]) > 10000)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "--%s must be a number of base backups, from 0 to 10000",
                            counts[i]->name);
    *ret_rules = (struct retention_rules){
        .window_ms = ctl_flag_ms(args, &source_window_flag),
        .days = (uint32_t)ctl_flag_int(args, &days_flag),
        .weeks = (uint32_t)ctl_flag_int(args, &weeks_flag),
        .months = (uint32_t)ctl_flag_int(args, &months_flag),
    };
    return true;
}

static void on_progress(void *progress, const char *what, uint64_t bytes, uint64_t total)
{
    ctl_progress_show(progress, what, bytes, total);
}

/* Returns why --if-permitted skips this run, or NULL. */
static const char *obstacle_find(const struct source *s)
{
    if (!ctl_flag_bool(&s->ctl->args, &if_permitted_flag))
        return NULL;
    if (s->keys.recipient_count > 0 && s->keys.identity_count == 0)
        return "these keys cannot decrypt the backup";
    return !ctl_flag_bool(&s->ctl->args, &dry_run_flag) && prune_is_denied(&s->catalog)
               ? "these credentials may not delete files"
               : NULL;
}

/* A fenced cluster accepts no writes. A timeline record that it has not adopted may have lifted
 * the fence, though. */
static bool is_fenced(const struct replay *replay, const struct timeline_record *timeline)
{
    const struct succession *succession = replay_succession(replay);
    return succession->fence.index != 0 && succession->lineage.timeline >= timeline->number;
}

static enum ending ending_find(void *owner, const struct timeline_record *timeline,
                               uint64_t fork_index, struct error *why)
{
    struct source *s = owner;
    const struct recovery_target fork = { .kind = RECOVERY_TARGET_ENTRY, .index = fork_index };
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct catalog_horizon horizon = CATALOG_NEWEST;
    struct plan plan;
    struct replay *replay;
    struct ctl_error error;
    horizon.index = fork_index;
    catalog_done(&s->catalog);
    if (!catalog_open_timeline(&s->catalog, s->repository, &timeline->id,
                               catalog_window_from(UINT64_MAX), &s->error) ||
        !catalog_extend(&s->catalog, horizon) || !plan_make(&s->catalog, &fork, &plan, &s->error)) {
        *why = s->error;
        return ENDING_UNKNOWN;
    }
    if (!source_replay(s, &plan, nullptr, nullptr, &replay, &error))
        return FAIL(why, ENDING_UNKNOWN, "it cannot be replayed: %s", error.cause.message);
    int64_t revision = replay_state(replay)->revision;
    bool is_switchover =
        is_fenced(replay, timeline) && replay_succession(replay)->fence.is_switchover;
    bool ok =
        !is_switchover || source_replay_continue(s, replay, &latest, nullptr, nullptr, &error);
    is_switchover &= is_fenced(replay, timeline) && replay_state(replay)->revision == revision;
    replay_close(replay);
    if (!ok)
        return FAIL(why, ENDING_UNKNOWN, "it cannot be replayed: %s", error.cause.message);
    return is_switchover ? ENDING_SWITCHOVER : ENDING_OTHER;
}

static bool prune(struct source *s, const struct retention_rules *rules,
                  struct prune_result *ret_result, struct prune_ended_result *ret_ended,
                  struct ctl_error *ret_error)
{
    const struct ctl_args *args = &s->ctl->args;
    struct timeval now;
    if (gettimeofday(&now, NULL) != 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the system clock");
    const struct prune_options options = {
        .catalog = &s->catalog,
        .worker_pool = source_worker_pool(s),
        .rules = *rules,
        .now_ms = (uint64_t)now.tv_sec * 1000,
        .is_dry = ctl_flag_bool(&s->ctl->args, &dry_run_flag),
        .is_default = { .window = !ctl_flag_is_given(args, &source_window_flag),
                        .days = !ctl_flag_is_given(args, &days_flag),
                        .weeks = !ctl_flag_is_given(args, &weeks_flag),
                        .months = !ctl_flag_is_given(args, &months_flag) },
        .first_rules = RETENTION_DEFAULT,
        .progress = on_progress,
        .owner = &s->progress,
        .is_forced = ctl_flag_bool(&s->ctl->args, &force_flag),
    };
    const struct prune_ended_options ended = {
        .current = &options,
        .expiry = !ctl_flag_is_given(args, &expire_timelines_flag) ? EXPIRY_AS_RECORDED
                  : ctl_flag_bool(args, &expire_timelines_flag)    ? EXPIRY_ON
                                                                   : EXPIRY_OFF,
        .ending_find = ending_find,
        .owner = s,
    };
    bool is_chosen = s->catalog.is_chosen;
    if (is_chosen && ended.expiry != EXPIRY_AS_RECORDED)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--expire-timelines applies to the whole archive: omit --timeline");
    struct error error;
    bool ok = prune_run(&options, ret_result, &error) &&
              (is_chosen || prune_ended_run(&ended, ret_result, ret_ended, &error));
    ctl_progress_end(&s->progress);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

static void result_print(struct output *o, const struct prune_result *result)
{
    char size[NUMBER_SIZE_TEXT_BYTES], since[TIME_SPEC_TEXT_BYTES];
    bool is_dry = ctl_flag_bool(&o->ctl->args, &dry_run_flag);
    output_bool(o, "is_dry_run", is_dry);
    output_uint(o, "files_removed", result->objects_removed);
    output_uint(o, "bytes_removed", result->bytes_removed);
    output_uint(o, "base_backups_removed", result->bases_removed);
    output_uint(o, "base_backups_kept", result->bases_kept);
    output_uint(o, "files_locked", result->objects_locked);
    output_time(o, "recoverable_from", result->since_ms);
    number_format_size(size, result->bytes_removed);
    output_line(o, "%s   %zu files, %s; %zu base backups, %zu kept\n",
                is_dry ? "To prune" : "Removed ", result->objects_removed, size,
                result->bases_removed, result->bases_kept);
    if (result->objects_locked > 0)
        output_line(o,
                    "Locked    %zu expired files are still under object lock; "
                    "a later run will remove them\n",
                    result->objects_locked);
    output_bool(o, "is_held_by_incident", result->is_held);
    if (result->is_held)
        output_line(o, "Held      the window includes an open incident; see `holdfastctl undo`\n");
    output_bool(o, "has_clock_conflict", result->has_clock_conflict);
    if (result->has_clock_conflict)
        output_line(
            o, "Clock     the repository's file times contradict the backup's, so more is kept;\n"
               "          if the files were copied and the clocks are right, add --force\n");
    output_line(o, "Kept      everything since %s, and every restore point\n",
                time_spec_format(result->since_ms, since));
}

static void ended_print(struct output *o, const struct prune_ended_result *ended)
{
    output_uint(o, "timelines_pruned", ended->timelines_pruned);
    output_uint(o, "timelines_exempt", ended->timelines_waiting);
    if (ended->timelines_pruned > 0)
        output_line(o, "Earlier   that includes files of %zu timelines that a switchover ended\n",
                    ended->timelines_pruned);
    if (ended->timelines_waiting > 0)
        output_line(
            o,
            "Earlier   %zu timelines that a promotion ended are kept; to apply the policy to\n"
            "          those of switchovers, add --expire-timelines once\n",
            ended->timelines_waiting);
    if (error_is_set(&ended->skipped))
        fprintf(o->ctl->errors, "Warning: earlier history is kept: %s\n", ended->skipped.message);
}

static enum ctl_exit backup_prune_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct retention_rules rules;
    struct prune_result result = { .is_held = false };
    struct prune_ended_result ended = {};
    struct output o = output_begin(ctl);
    bool ok = rules_read(ctl, &rules, &error) && source_open(&s, ctl, &error);
    const char *obstacle = ok ? obstacle_find(&s) : NULL;
    ok = ok && (obstacle != NULL || prune(&s, &rules, &result, &ended, &error));
    if (ok)
        output_bool(&o, "is_skipped", obstacle != NULL);
    if (obstacle != NULL) {
        output_line(&o, "Skipped   %s: prune from another machine\n", obstacle);
    } else if (ok) {
        result_print(&o, &result);
        ended_print(&o, &ended);
    }
    source_close(&s);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_backup_prune_command = {
    .name = "backup prune",
    .arguments = "--repository <URL>",
    .summary = "Applies the retention policy to a backup repository",
    .details =
        "Keeps everything needed for point-in-time recovery within --window, the last base\n"
        "backup of each of the most recent --days, --weeks and --months, all restore points,\n"
        "and always the newest base backup. The policy is recorded in the repository, and a\n"
        "run that omits one of these flags keeps at least what was recorded for it.\n"
        "Timelines that a switchover ended expire too. All other earlier ones are kept.",
    .examples =
        "holdfastctl backup prune --repository s3://bucket/prefix --keys recovery.key --dry-run",
    .has_json = true,
    .run = backup_prune_run,
    .flags =
        CTL_COMMAND_FLAGS(SOURCE_FLAGS, &source_window_flag, &days_flag, &weeks_flag, &months_flag,
                          &dry_run_flag, &force_flag, &expire_timelines_flag, &if_permitted_flag),
};

/* undo: lists incidents, and reverts the revisions of some, or those that the flags describe. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/random.h>

#include "backup/restore/time_spec.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/backup/time_note.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/undo/changes.h"
#include "tools/ctl/undo/incidents.h"
#include "tools/ctl/undo/proposal.h"
#include "tools/ctl/undo/report.h"
#include "tools/ctl/undo/requests.h"

static const struct flag prefix_flag = FLAG(
    "prefix", FLAG_TEXT, "", "undo the revisions that delete or overwrite keys under this prefix");
static const struct flag since_flag = FLAG(
    "since", FLAG_TEXT, "", "first time or revision to undo: 14:05, \"10 minutes ago\" or 4710");
static const struct flag until_flag =
    FLAG("until", FLAG_TEXT, "", "last time or revision to undo (default now)");
static const struct flag by_flag =
    FLAG("by", FLAG_TEXT, "", "undo only this user's changes; needs the archive");
static const struct flag dismiss_flag =
    FLAG("dismiss", FLAG_BOOL, "false",
         "the incident was deliberate: end its warning, and change no keys");
static const struct flag with_created_flag =
    FLAG("with-created", FLAG_BOOL, "false", "also undo revisions that only create keys");
static const struct flag with_repairs_flag =
    FLAG("with-repairs", FLAG_BOOL, "false", "also undo what an earlier undo or restore wrote");
static const struct flag short_lived_flag =
    FLAG("short-lived", FLAG_TEXT, "",
         "restore or leave the keys that were both created and deleted within the selection");
static const struct flag split_flag =
    FLAG("split", FLAG_BOOL, "false",
         "undo key by key the revisions that are too large, or may be range deletions");

enum {
    ONGOING_MS_MAX = 60000,
    ONGOING_POLL_MS = 250,
};

struct undo {
    struct ctl *ctl;
    struct client *client;
    struct undo_proposal *proposal; /* NULL: the flags describe the selection */
    bool is_moving;                 /* a repetition would select a later period */
    struct undo_plan plan;
    struct undo_history history;
    struct undo_requests requests;
};

/* ---- planning ---- */

static bool plan_refresh(struct undo *u, struct ctl_error *ret_error)
{
    return undo_leases_check(&u->requests) && undo_changes_update(&u->history, ret_error) &&
           undo_succeeded(undo_plan_make(&u->plan, undo_range_check, &u->requests), ret_error);
}

/* Whether the result depends on what kind of request a deletion was. */
static bool shape_is_needed(const struct undo_plan *p)
{
    for (size_t n = 0; n < p->unit_count; n++)
        if (p->units[n].revision->shape == UNDO_CONTIGUOUS &&
            p->units[n].verdict >= UNDO_CHANGED_SINCE)
            return true;
    return false;
}

static bool plan_prepare(struct undo *u, struct undo_period period, struct ctl_error *ret_error)
{
    if (!undo_changes_read(&u->history, period, ret_error))
        return false;
    u->history.observe = NULL;
    if (u->proposal != NULL && undo_proposal_widen(u->proposal) &&
        !undo_changes_read_archive(&u->history, ret_error))
        return false;
    if (!undo_limits_probe(&u->requests) || !plan_refresh(u, ret_error))
        return false;
    return !shape_is_needed(&u->plan) || !undo_has_archive(u->ctl) ||
           (undo_changes_read_archive(&u->history, ret_error) && undo_limits_probe(&u->requests) &&
            plan_refresh(u, ret_error));
}

static enum undo_action action_planned(const struct undo_plan *p, const struct undo_unit *u,
                                       const struct undo_change *c)
{
    return u->verdict == UNDO_PENDING ? undo_change_action(p, c) : UNDO_SKIP;
}

/* Returns whether the plan may include other clients' writes (undo_proposal_compare). */
static bool plan_show(struct undo *u, bool is_full)
{
    struct undo_plan *p = &u->plan;
    undo_report_plan(u->ctl, p, is_full);
    for (struct undo_unit *unit = p->units; unit < p->units + p->unit_count; unit++)
        for (struct undo_change *c = unit->changes; c < unit->changes + unit->count; c++)
            c->shown = action_planned(p, unit, c);
    return u->proposal != NULL && undo_proposal_compare(u->proposal, p, u->ctl->out);
}

static bool plan_is_shown(const struct undo_plan *p)
{
    for (const struct undo_unit *u = p->units; u < p->units + p->unit_count; u++)
        for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++)
            if (action_planned(p, u, c) != UNDO_SKIP && action_planned(p, u, c) != c->shown)
                return false;
    return true;
}

/* ---- reverting ---- */

/* --yes covers only a plan that holds no surprise. */
static bool yes_check(struct undo *u, bool exceeds_count, struct ctl_error *ret_error)
{
    if (!ctl_flag_bool(&u->ctl->args, &ctl_yes_flag))
        return true;
    if (exceeds_count)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "nothing was changed, because the plan goes beyond what the incident "
                        "counted, and may include other clients' writes. Check the difference "
                        "above. Then confirm it without --yes, or run the selected command");
    if (!u->is_moving)
        return true;
    return revert_writer_probe(&u->requests.writer, ret_error) &&
           (!(u->requests.writer.is_unmarked || u->history.may_lack_marks) ||
            ctl_fail(
                ret_error, CTL_EXIT_ERROR,
                "nothing was changed, because this period may include an earlier repair, "
                "which would be undone. Your repairs are not marked as such, and cannot be marked "
                "afterwards. If you have run this before, run the command that it printed "
                "then. Otherwise check the plan, and confirm it without --yes"));
}

/* A compare cannot tell that a key was created and deleted while the operator was reading, so the
 * plan is made again afterwards. If that adds to it, the operator is asked again. */
static bool plan_confirm(struct undo *u, bool exceeds_count, struct ctl_error *ret_error)
{
    for (size_t count; (count = undo_tally(&u->plan).revisions[UNDO_PENDING]) > 0;) {
        char question[80];
        snprintf(question, sizeof question, "Revert %zu revision%s?", count, count == 1 ? "" : "s");
        if (!yes_check(u, exceeds_count, ret_error) || !ctl_confirm(u->ctl, question, ret_error) ||
            !plan_refresh(u, ret_error))
            return false;
        if (plan_is_shown(&u->plan))
            break;
        fputs("The plan has changed meanwhile.\n", u->ctl->out);
        exceeds_count = plan_show(u, false);
    }
    return true;
}

static bool plan_execute(struct undo *u, bool exceeds_count, struct ctl_error *ret_error)
{
    struct undo_plan *p = &u->plan;
    const struct undo_tally planned = undo_tally(p);
    if (!plan_confirm(u, exceeds_count, ret_error))
        return false;
    fflush(u->ctl->out); /* the selection must outlive an interruption */
    if (!undo_execute(p, undo_units_write, &u->requests))
        return error_append(&ret_error->cause, "; run the selected command to revert the rest");
    const struct undo_tally done = undo_tally(p);
    if (done.keys[UNDO_FATE_LEFT] != planned.keys[UNDO_FATE_LEFT] ||
        done.revisions[UNDO_CHANGED_SINCE] != planned.revisions[UNDO_CHANGED_SINCE])
        undo_report_left(u->ctl, p, UNDO_CHANGED_SINCE, false);
    undo_report_left(u->ctl, p, UNDO_REJECTED, false);
    if (done.revisions[UNDO_REJECTED] > 0)
        fprintf(u->ctl->out, "          %s\n", u->requests.rejection.cause.message);
    if (u->requests.writer.is_unmarked)
        fputs("Warning: this repair is not marked as one, which takes root and `upgrade finish`. "
              "It may be listed as an incident, and a later undo can revert it.\n",
              u->ctl->errors);
    return true;
}

static bool losses_check(const struct undo_plan *p, struct ctl_error *ret_error)
{
    for (size_t n = 0; n < p->unit_count; n++)
        if (p->units[n].verdict != UNDO_ONLY_CREATES)
            return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "no key was deleted or overwritten there%s",
                    p->repairs_skipped > 0
                        ? ", except by an earlier repair. If that was interrupted, run the "
                          "command that it printed, or give an earlier --since"
                        : "; check the prefix, the user and the time zone");
}

static bool plan_run(struct undo *u, struct undo_period period, struct ctl_error *ret_error)
{
    struct undo_plan *p = &u->plan;
    bool is_dry = ctl_flag_bool(&u->ctl->args, &restore_dry_run_flag);
    if (!plan_prepare(u, period, ret_error))
        return false;
    undo_report_scopes(u->ctl, p);
    bool exceeds_count = plan_show(u, is_dry);
    if (!losses_check(p, ret_error) || (!is_dry && !plan_execute(u, exceeds_count, ret_error)))
        return false;
    undo_report_result(u->ctl, p, is_dry);
    size_t left = undo_plan_losses_left(p);
    return left == 0 ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%zu deletions or overwrites %s not reverted, for the reasons above; %s", left,
                    is_dry ? "are" : "were",
                    p->options.short_lived == UNDO_SHORT_UNDECIDED &&
                            undo_tally(p).revisions[UNDO_SHORT_LIVED] > 0
                        ? "choose --short-lived=restore or --short-lived=leave"
                        : "`restore --prefix` copies single keys regardless of their transactions");
}

static bool short_lived_parse(const char *text, enum undo_short_lived *ret_choice,
                              struct ctl_error *ret_error)
{
    *ret_choice = strcmp(text, "restore") == 0 ? UNDO_SHORT_RESTORE
                  : strcmp(text, "leave") == 0 ? UNDO_SHORT_LEAVE
                                               : UNDO_SHORT_UNDECIDED;
    return *ret_choice != UNDO_SHORT_UNDECIDED || text[0] == '\0' ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "invalid --short-lived: use restore or leave");
}

static bool scopes_undo(struct undo *u, struct undo_scope *scopes, size_t count,
                        struct undo_period period, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &u->ctl->args;
    struct undo_options options = {
        .scopes = scopes,
        .scope_count = count,
        .detaches_leases = ctl_flag_bool(args, &restore_detach_leases_flag),
        .with_repairs = ctl_flag_bool(args, &with_repairs_flag),
        .with_created = ctl_flag_bool(args, &with_created_flag),
        .splits = ctl_flag_bool(args, &split_flag),
    };
    if (!short_lived_parse(ctl_flag_text(args, &short_lived_flag), &options.short_lived, ret_error))
        return false;
    if (getrandom(&options.seed, sizeof options.seed, 0) != sizeof options.seed)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot get random bytes");
    u->history = (struct undo_history){ .ctl = u->ctl, .client = u->client, .plan = &u->plan };
    if (u->proposal != NULL)
        undo_proposal_attach(u->proposal, &u->history);
    u->requests = (struct undo_requests){ .writer.client = u->client,
                                          .plan = &u->plan,
                                          .has_archive = undo_has_archive(u->ctl),
                                          .error = ret_error };
    undo_plan_init(&u->plan, &options);
    bool ok = plan_run(u, period, ret_error);
    undo_plan_done(&u->plan);
    return ok;
}

/* ---- incidents ---- */

struct selection {
    size_t count;
    uint64_t ids[CTL_ARGUMENT_COUNT_MAX];
    const Holdfastpb__Incident *incidents[CTL_ARGUMENT_COUNT_MAX];
};

/* Resets the arena, which invalidates the previous result. */
static bool selection_get(struct undo *u, struct selection *s, struct arena *arena,
                          struct ctl_error *ret_error)
{
    arena_reset(arena);
    const Holdfastpb__IncidentsResponse *list = incidents_get(u->client, 0, arena, ret_error);
    for (size_t i = 0; i < s->count; i++)
        if ((s->incidents[i] = incidents_find(list, s->ids[i], ret_error)) == NULL)
            return false;
    return true;
}

static bool selection_await(struct undo *u, struct selection *s, struct arena *arena,
                            struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + ONGOING_MS_MAX;
    bool has_waited = false;
    for (size_t i = 0; i < s->count; i++) {
        while (s->incidents[i]->is_ongoing) {
            if (!has_waited)
                fputs("Waiting for the incident to end. Stop the job that causes it.\n",
                      u->ctl->errors);
            has_waited = true;
            if (clock_now_ms() >= end_ms)
                return ctl_fail(ret_error, CTL_EXIT_ERROR,
                                "incident %" PRIu64 " is still going on, so nothing was changed: "
                                "stop its cause, or use --prefix and --since %" PRId64,
                                s->ids[i], s->incidents[i]->first_revision);
            clock_sleep_ms(ONGOING_POLL_MS);
            if (!selection_get(u, s, arena, ret_error))
                return false;
        }
    }
    return true;
}

/* One that has dropped off the list meanwhile cannot have grown. */
static bool selection_is_unchanged(struct undo *u, const struct selection *s,
                                   struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct ctl_error ignored;
    const Holdfastpb__IncidentsResponse *list = incidents_get(u->client, 0, &arena, ret_error);
    for (size_t i = 0; i < s->count; i++) {
        const Holdfastpb__Incident *now = incidents_find(list, s->ids[i], &ignored);
        if (now != NULL && now->last_revision != s->incidents[i]->last_revision)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "incident %" PRIu64 " has continued: stop its cause, and run the "
                            "command again",
                            s->ids[i]);
    }
    return list != NULL;
}

static bool selection_undo(struct undo *u, struct selection *s, struct ctl_error *ret_error)
{
    struct undo_proposal proposal = { .count = s->count };
    bool loses_user = false;
    memcpy(proposal.incidents, s->incidents, sizeof proposal.incidents);
    undo_proposal_init(&proposal, ctl_flag_slice(&u->ctl->args, &by_flag),
                       undo_has_archive(u->ctl));
    for (size_t n = 0; n < s->count; n++) {
        incident_details_print(u->ctl->out, s->incidents[n]);
        loses_user |= proposal.scopes[n].user.size == 0 && s->incidents[n]->user[0] != '\0';
    }
    if (loses_user)
        fputs("Warning: only the archive records users, so this includes such changes by other "
              "users\n",
              u->ctl->errors);
    u->proposal = &proposal;
    bool ok = scopes_undo(u, proposal.scopes, s->count, (struct undo_period){ 0 }, ret_error);
    u->proposal = NULL;
    return ok && selection_is_unchanged(u, s, ret_error);
}

static bool incidents_run(struct undo *u, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const struct ctl_args *args = &u->ctl->args;
    struct selection s = { .count = args->argument_count };
    for (size_t i = 0; i < s.count; i++) {
        char *end;
        s.ids[i] = strtoull(ctl_argument(u->ctl, i), &end, 10);
        if (s.ids[i] == 0 || *end != '\0')
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "undo takes the ID of an incident, or --prefix and --since");
    }
    if (!selection_get(u, &s, &arena, ret_error))
        return false;
    if (!ctl_flag_bool(args, &dismiss_flag) &&
        !(selection_await(u, &s, &arena, ret_error) && selection_undo(u, &s, ret_error)))
        return false;
    for (size_t i = 0; i < s.count && !ctl_flag_bool(args, &restore_dry_run_flag); i++) {
        arena_reset(&arena);
        if (incidents_get(u->client, s.ids[i], &arena, ret_error) == NULL)
            return false;
        fprintf(u->ctl->out, "Incident %" PRIu64 " is resolved.\n", s.ids[i]);
    }
    return true;
}

/* ---- the command ---- */

/* Sets one of the two, or neither for "latest". */
static bool bound_parse(const char *text, int64_t *revision, uint64_t *wall_ms,
                        struct ctl_error *ret_error)
{
    struct recovery_target target;
    if (!source_recovery_target(text[0] != '\0' ? text : "latest", &target, ret_error))
        return false;
    if (target.kind == RECOVERY_TARGET_REVISION)
        *revision = target.revision;
    else if (target.kind == RECOVERY_TARGET_TIME)
        *wall_ms = target.wall_ms;
    return true;
}

static bool flags_run(struct undo *u, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &u->ctl->args;
    const char *since = ctl_flag_text(args, &since_flag);
    struct undo_period period = { 0 };
    struct undo_scope scope = { .prefix = ctl_flag_slice(args, &prefix_flag),
                                .last_revision = INT64_MAX,
                                .user = ctl_flag_slice(args, &by_flag) };
    if ((!time_spec_parse_start(since, source_now_ms(), &period.since_ms) &&
         !bound_parse(since, &scope.first_revision, &period.since_ms, ret_error)) ||
        !bound_parse(ctl_flag_text(args, &until_flag), &scope.last_revision, &period.until_ms,
                     ret_error))
        return false;
    if (!ctl_flag_is_given(args, &prefix_flag) ||
        (scope.first_revision == 0 && period.since_ms == 0))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "without an incident, undo needs both --prefix and --since");
    time_note_print(u->ctl, since, period.since_ms);
    time_note_print(u->ctl, ctl_flag_text(args, &until_flag), period.until_ms);
    u->is_moving = time_spec_is_duration(since);
    return scopes_undo(u, &scope, 1, period, ret_error);
}

static bool dispatch(struct undo *u, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const struct ctl_args *args = &u->ctl->args;
    bool has_scope = ctl_flag_is_given(args, &prefix_flag) ||
                     ctl_flag_is_given(args, &since_flag) || ctl_flag_is_given(args, &until_flag);
    bool has_user = ctl_flag_slice(args, &by_flag).size > 0;
    if (has_user && !undo_has_archive(u->ctl))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--by needs --repository, because only the archive records users");
    if (args->argument_count > 0 && !has_scope)
        return incidents_run(u, ret_error);
    if (args->argument_count > 0 || ctl_flag_bool(args, &dismiss_flag) ||
        (!has_scope && ctl_flag_bool(args, &ctl_yes_flag)))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "name incidents, or else describe the changes with --prefix and --since");
    if (has_scope || has_user)
        return flags_run(u, ret_error);
    Holdfastpb__IncidentsResponse *list = incidents_get(u->client, 0, &arena, ret_error);
    if (list == NULL)
        return false;
    incidents_print(u->ctl->result, list);
    return true;
}

static enum ctl_exit undo_run(struct ctl *ctl)
{
    struct undo u = { .ctl = ctl };
    struct ctl_error error;
    bool ok = prefix_connect(ctl, &u.client, &error) && dispatch(&u, &error);
    client_close(u.client);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_undo_command = {
    .name = "undo",
    .arguments = "[<incident>... | --prefix <prefix> --since <time>]",
    .summary = "Lists incidents, or reverts mistaken deletions and overwrites",
    .details =
        "Shows its plan, asks, and then reverts the selected revisions newest first, each one\n"
        "entirely, even outside the prefix. A revision is left alone if one of its keys has been\n"
        "written since. A key returns with its lease, unless that has ended; locks never return.\n"
        "It exits 0 only if no other deletion or overwrite is left. If it is interrupted, run the\n"
        "command that it has printed.",
    .examples = "holdfastctl undo\n"
                "holdfastctl undo 7 9\n"
                "holdfastctl undo --prefix board/ --since 14:05 --by cleanup-job",
    .is_action = true,
    .run = undo_run,
    .flags = CTL_COMMAND_FLAGS(&prefix_flag, &since_flag, &until_flag, &by_flag, &short_lived_flag,
                               &restore_detach_leases_flag, &with_created_flag, &with_repairs_flag,
                               &split_flag, &restore_dry_run_flag, &ctl_yes_flag, &dismiss_flag,
                               &source_repository_flag, &source_cluster_flag, &source_keys_flag,
                               &source_allow_unverified_flag, &source_timeout_flag),
};

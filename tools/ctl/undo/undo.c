/* undo: lists incidents, and reverts the changes of one, or those that the flags describe. */
#include <inttypes.h>
#include <stdlib.h>

#include "backup/restore/time_spec.h"
#include "base/number.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/undo/changes.h"
#include "tools/ctl/undo/incidents.h"

static const struct flag prefix_flag =
    FLAG("prefix", FLAG_TEXT, "", "undo the deletions and overwrites under this prefix");
static const struct flag since_flag =
    FLAG("since", FLAG_TEXT, "", "first time or revision to undo: 14:05, \"10m ago\" or 4710");
static const struct flag until_flag =
    FLAG("until", FLAG_TEXT, "", "last time or revision to undo (default now)");
static const struct flag by_flag =
    FLAG("by", FLAG_TEXT, "", "undo only this user's changes; needs the archive");
static const struct flag dismiss_flag =
    FLAG("dismiss", FLAG_BOOL, "false",
         "the incident was deliberate: end its warning, and change no keys");

enum {
    KEYS_SHOWN = 20,
    ONGOING_MS_MAX = 60000,
    ONGOING_POLL_MS = 250,
    NEARBY_MS = 60000,
    NEARBY_REVISIONS = 1000, /* the same margin where times are not known */
};

struct undo {
    struct ctl *ctl;
    struct client *client;
    struct undo_plan plan;
};

/* ---- the state of each key ---- */

enum outcome { PENDING, RESTORED, SAME, CHANGED_SINCE, SPARED, LEASED, TEMPORARY, OUTCOMES };

static const struct {
    const char *field;
    const char *reason; /* for leaving the key alone */
} outcomes[OUTCOMES] = {
    [PENDING] = { "keys_missing", NULL },
    [RESTORED] = { "keys_restored", NULL },
    [SAME] = { "keys_same", NULL },
    [CHANGED_SINCE] = { "keys_changed_since", "changed since" },
    [SPARED] = { "keys_edited", "looks like an ordinary edit" },
    [LEASED] = { "keys_leased", "had a lease" },
    [TEMPORARY] = { "keys_temporary", "created during the incident" },
};

/* As of the last revert_read. A restored key that has vanished is missing again. */
static enum outcome outcome_of(const struct undo_plan *p, size_t i)
{
    static const enum outcome left_alone[] = {
        [UNDO_CHANGED_SINCE] = CHANGED_SINCE,
        [UNDO_SPARED] = SPARED,
        [UNDO_LEASED] = LEASED,
        [UNDO_TEMPORARY] = TEMPORARY,
    };
    const struct revert_item *item = &p->items[i];
    const struct undo_key *key = &p->keys[i];
    if (item->is_same)
        return item->put_revision != 0 ? RESTORED : SAME;
    if (key->verdict != UNDO_REVERT)
        return left_alone[key->verdict];
    if (item->put_revision != 0)
        return item->live_revision > item->put_revision ? CHANGED_SINCE : PENDING;
    return item->live_revision == (key->is_deleted ? 0 : key->last_revision) ? PENDING
                                                                             : CHANGED_SINCE;
}

static size_t outcome_count(const struct undo_plan *p, enum outcome outcome)
{
    size_t count = 0;
    for (size_t i = 0; i < p->count; i++)
        count += outcome_of(p, i) == outcome;
    return count;
}

static bool plan_refresh(struct undo *u, struct ctl_error *ret_error)
{
    struct undo_plan *p = &u->plan;
    return undo_changes_update(u->client, p, ret_error) &&
           (undo_plan_make(p) || undo_too_large(ret_error)) &&
           revert_read(u->client, 0, p->items, p->count, ret_error);
}

/* ---- output ---- */

static void key_print(FILE *out, const char *label, struct slice key, const char *remark)
{
    fprintf(out, "%-9s ", label);
    text_print_safe(out, key);
    fprintf(out, " (%s)\n", remark);
}

/* If there are too many, shows keys from the whole range, so that an unexpected directory stands
 * out. */
static void pending_print(const struct undo *u, const char *label, size_t shown_max)
{
    const struct undo_plan *p = &u->plan;
    size_t count = outcome_count(p, PENDING), shown = min_u64(count, shown_max);
    for (size_t i = 0, n = 0; i < p->count; i++)
        if (outcome_of(p, i) == PENDING && n++ * shown % count < shown)
            key_print(u->ctl->out, label, p->items[i].key,
                      p->items[i].live_revision == 0 ? "deleted" : "overwritten");
    if (count > shown)
        fprintf(u->ctl->out, "          and %zu more, which --dry-run lists\n", count - shown);
}

/* Key names come from clients, and the operator will paste this into a shell. */
static void word_print(FILE *out, struct slice word)
{
    fputs("$'", out);
    for (size_t i = 0; i < word.size; i++) {
        uint8_t c = word.data[i];
        fprintf(out, c < ' ' || c > '~' || c == '\'' || c == '\\' ? "\\x%02x" : "%c", c);
    }
    fputc('\'', out);
}

static void command_print(FILE *out, const struct undo_scope *s)
{
    fputs("          To undo those too: holdfastctl undo --prefix ", out);
    word_print(out, s->prefix);
    fprintf(out, " --since %" PRId64 " --until %" PRId64, s->first_revision, s->last_revision);
    if (s->user.size > 0) {
        fputs(" --by ", out);
        word_print(out, s->user);
    }
    fputc('\n', out);
}

static void scope_print(const struct undo *u)
{
    const struct undo_scope *s = &u->plan.scope;
    FILE *out = u->ctl->out;
    fputs("Changes   under \"", out);
    text_print_safe(out, s->prefix);
    fputs(s->user.size > 0 ? "\" by " : "\" by any user", out);
    text_print_safe(out, s->user);
    fprintf(out, ", --since %" PRId64 " --until %" PRId64 "\n", s->first_revision,
            s->last_revision);
    output_int(u->ctl->result, "first_revision", s->first_revision);
    output_int(u->ctl->result, "last_revision", s->last_revision);
    if (slice_has_prefix(s->prefix, slice_of_text("/registry/")))
        fputs("Warning: Kubernetes may delete these objects again. For a namespace or workload, "
              "use `restore --kubernetes-namespace`.\n",
              u->ctl->errors);
}

static void result_print(const struct undo *u, bool is_dry)
{
    const struct undo_plan *p = &u->plan;
    struct output *o = u->ctl->result;
    output_list(o, "left_alone");
    for (size_t i = 0; i < p->count; i++) {
        const char *reason = outcomes[outcome_of(p, i)].reason;
        if (reason == NULL)
            continue;
        key_print(u->ctl->out, "Left", p->items[i].key, reason);
        output_object(o, NULL);
        output_bytes(o, "key", p->items[i].key);
        output_text(o, "reason", reason);
        output_close(o);
    }
    output_close(o);
    for (enum outcome outcome = 0; outcome < OUTCOMES; outcome++)
        output_uint(o, outcomes[outcome].field, outcome_count(p, outcome));
    if (outcome_count(p, SPARED) + outcome_count(p, TEMPORARY) > 0)
        command_print(u->ctl->out, &p->scope);
    output_line(o, "%s %zu of %zu keys\n", is_dry ? "Would put" : "Restored ",
                outcome_count(p, is_dry ? PENDING : RESTORED), p->count);
    if (outcome_count(p, SAME) > 0)
        output_line(o, "          %zu already have their old value\n", outcome_count(p, SAME));
}

/* ---- reverting ---- */

static bool confirm(const struct undo *u, struct ctl_error *ret_error)
{
    char question[80];
    size_t count = outcome_count(&u->plan, PENDING);
    snprintf(question, sizeof question, "Restore %zu of %zu keys?", count, u->plan.count);
    return count == 0 || ctl_confirm(u->ctl, question, ret_error);
}

static bool keys_write(struct undo *u, struct ctl_error *ret_error)
{
    struct undo_plan *p = &u->plan;
    for (size_t i = 0; i < p->count; i++)
        p->items[i].is_wanted = outcome_of(p, i) == PENDING;
    return revert_write(u->client, p->items, p->count, ret_error);
}

static bool plan_run(struct undo *u, struct undo_period period, struct ctl_error *ret_error)
{
    struct undo_plan *p = &u->plan;
    bool is_dry = ctl_flag_bool(&u->ctl->args, &restore_dry_run_flag);
    if (!undo_changes_read(u->ctl, u->client, period, p, ret_error) || !plan_refresh(u, ret_error))
        return false;
    scope_print(u);
    if (p->count == 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "no key was deleted or overwritten there; check the prefix, the user and "
                        "the time zone");
    pending_print(u, "Restore", is_dry ? SIZE_MAX : KEYS_SHOWN);
    if (!is_dry && !confirm(u, ret_error))
        return false;
    /* A compare cannot tell that a key was created and deleted while the operator was reading. */
    if (!is_dry && !(plan_refresh(u, ret_error) && keys_write(u, ret_error) &&
                     revert_read(u->client, 0, p->items, p->count, ret_error)))
        return error_append(&ret_error->cause, "; run the command again to restore the rest");
    result_print(u, is_dry);
    if (is_dry || outcome_count(p, PENDING) == 0)
        return true;
    pending_print(u, "Missing", SIZE_MAX);
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%zu keys are missing again: stop whatever deletes them, and run `undo "
                    "--prefix` with the --since above",
                    outcome_count(p, PENDING));
}

static bool scope_undo(struct undo *u, const struct undo_scope *scope, struct undo_period period,
                       struct ctl_error *ret_error)
{
    undo_plan_init(&u->plan, scope);
    bool ok = plan_run(u, period, ret_error);
    undo_plan_done(&u->plan);
    return ok;
}

/* ---- around an incident ----
 *
 * The detector sees only the dense part of a job's work. The same job may have begun with a few
 * keys, or have touched a small part of another prefix. */

static struct slice top_directory(struct slice prefix)
{
    size_t size = min_u64(prefix.size, 2); /* skips a leading slash */
    while (size < prefix.size && prefix.data[size - 1] != '/')
        size++;
    return slice_of(prefix.data, size);
}

/* Returns the narrowest scope that has all pending keys. There must be one. */
static struct undo_scope pending_scope(const struct undo_plan *p)
{
    struct undo_scope s = { .user = p->scope.user, .first_revision = INT64_MAX };
    for (size_t i = 0; i < p->count; i++) {
        if (outcome_of(p, i) != PENDING)
            continue;
        if (s.last_revision == 0)
            s.prefix = p->items[i].key;
        while (!slice_has_prefix(p->items[i].key, s.prefix))
            s.prefix.size--;
        if (p->keys[i].first_revision < s.first_revision)
            s.first_revision = p->keys[i].first_revision;
        if (p->keys[i].last_revision > s.last_revision)
            s.last_revision = p->keys[i].last_revision;
    }
    return s;
}

/* Initializes the plan, also on failure. */
static bool nearby_read(struct undo *u, const Holdfastpb__Incident *i, struct undo_scope scope,
                        bool looks_back, struct ctl_error *ret_error)
{
    struct undo_period period = { 0 };
    scope.has_deletions = scope.has_overwrites = true;
    if (scope.user.size > 0) {
        scope.prefix.size = 0;
        scope.last_revision = INT64_MAX;
        period.since_ms = looks_back ? i->first_ms - NEARBY_MS : 0;
        /* A later time must have been archived before it can be looked up. */
        period.until_ms = i->last_ms + 2 * NEARBY_MS < source_now_ms() ? i->last_ms + NEARBY_MS : 0;
    } else {
        scope.prefix = top_directory(scope.prefix);
        scope.last_revision += NEARBY_REVISIONS;
        if (looks_back)
            scope.first_revision -=
                (int64_t)min_u64(NEARBY_REVISIONS, (uint64_t)i->first_revision - 1);
    }
    undo_plan_init(&u->plan, &scope);
    return undo_changes_read(u->ctl, u->client, period, &u->plan, ret_error) &&
           plan_refresh(u, ret_error);
}

/* Lists the keys that are still lost. Without a user, they may be anybody's ordinary deletions. */
static bool nearby_check(struct undo *u, const Holdfastpb__Incident *i,
                         const struct undo_scope *scope, struct ctl_error *ret_error)
{
    bool ok = nearby_read(u, i, *scope, true, ret_error);
    if (!ok) {
        fputs("Warning: the changes just before the incident cannot be read, so it may have begun "
              "earlier\n",
              u->ctl->errors);
        undo_plan_done(&u->plan);
        ok = nearby_read(u, i, *scope, false, ret_error);
    }
    size_t count = ok ? outcome_count(&u->plan, PENDING) : 0;
    output_uint(u->ctl->result, "keys_nearby", count);
    if (count > 0) {
        const struct undo_scope rest = pending_scope(&u->plan);
        pending_print(u, "Nearby", KEYS_SHOWN);
        command_print(u->ctl->out, &rest);
        if (scope->user.size == 0)
            fprintf(
                u->ctl->errors,
                "Warning: %zu more keys were deleted or overwritten around the incident, and have "
                "not been restored\n",
                count);
        else
            ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "the same user deleted or overwrote %zu more keys around the incident",
                          count);
    }
    undo_plan_done(&u->plan);
    return ok ||
           error_append(&ret_error->cause,
                        "\nThe incident's own keys are back. Once nothing else is missing, close "
                        "it with `undo %" PRIu64 " --dismiss`.",
                        i->id);
}

/* ---- an incident ---- */

/* Resets the arena, which invalidates the previous result. */
static const Holdfastpb__Incident *incident_get(struct undo *u, uint64_t id, bool resolves,
                                                struct arena *arena, struct ctl_error *ret_error)
{
    arena_reset(arena);
    const Holdfastpb__IncidentsResponse *list =
        incidents_get(u->client, resolves ? id : 0, arena, ret_error);
    return incidents_find(list, id, ret_error);
}

static const Holdfastpb__Incident *incident_await(struct undo *u, uint64_t id, struct arena *arena,
                                                  struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + ONGOING_MS_MAX;
    const Holdfastpb__Incident *i = incident_get(u, id, false, arena, ret_error);
    if (i && i->is_ongoing)
        fputs("Waiting for the incident to end. Stop the job that causes it.\n", u->ctl->errors);
    for (; i && i->is_ongoing; i = incident_get(u, id, false, arena, ret_error)) {
        if (clock_now_ms() >= end_ms) {
            ctl_fail(ret_error, CTL_EXIT_ERROR,
                     "the incident is still going on, so nothing was changed: stop its cause, or "
                     "use --prefix and --since %" PRId64,
                     i->first_revision);
            return NULL;
        }
        clock_sleep_ms(ONGOING_POLL_MS);
    }
    return i;
}

static bool incident_undo(struct undo *u, uint64_t id, struct arena *arena,
                          struct ctl_error *ret_error)
{
    const Holdfastpb__Incident *i = incident_await(u, id, arena, ret_error);
    if (i == NULL)
        return false;
    struct undo_scope scope = {
        .prefix = slice_of_pb(i->prefix),
        .first_revision = i->first_revision,
        .last_revision = i->last_revision,
        .user = slice_of_text(undo_has_archive(u->ctl) ? i->user : ""),
        .has_deletions = i->has_deletions,
        .has_overwrites = i->has_overwrites,
        .spares_edits = true,
        .temporary_revision = i->first_revision,
    };
    if (ctl_flag_slice(&u->ctl->args, &by_flag).size > 0)
        scope.user = ctl_flag_slice(&u->ctl->args, &by_flag);
    else if (scope.user.size != strlen(i->user))
        fputs("Warning: only the archive records users, so this includes such changes by other "
              "users\n",
              u->ctl->errors);
    if (!scope_undo(u, &scope, (struct undo_period){ 0 }, ret_error))
        return false;
    if (!ctl_flag_bool(&u->ctl->args, &restore_dry_run_flag) &&
        !nearby_check(u, i, &scope, ret_error))
        return false;
    i = incident_get(u, id, false, arena, ret_error);
    return i && (i->last_revision == scope.last_revision ||
                 ctl_fail(ret_error, CTL_EXIT_ERROR,
                          "the incident has continued: stop its cause, and run the command again"));
}

static bool incident_run(struct undo *u, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    char *end;
    uint64_t id = strtoull(ctl_argument(u->ctl, 0), &end, 10);
    if (id == 0 || *end != '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "undo takes the ID of an incident, or --prefix and --since");
    bool ok =
        ctl_flag_bool(&u->ctl->args, &dismiss_flag) || incident_undo(u, id, &arena, ret_error);
    if (ok && !ctl_flag_bool(&u->ctl->args, &restore_dry_run_flag)) {
        ok = incident_get(u, id, true, &arena, ret_error) != NULL;
        if (ok)
            fprintf(u->ctl->out, "Incident %" PRIu64 " is resolved.\n", id);
    }
    return ok;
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
                                .user = ctl_flag_slice(args, &by_flag),
                                .has_deletions = true,
                                .has_overwrites = true };
    if ((!time_spec_parse_start(since, source_now_ms(), &period.since_ms) &&
         !bound_parse(since, &scope.first_revision, &period.since_ms, ret_error)) ||
        !bound_parse(ctl_flag_text(args, &until_flag), &scope.last_revision, &period.until_ms,
                     ret_error))
        return false;
    if (!ctl_flag_is_given(args, &prefix_flag) ||
        (scope.first_revision == 0 && period.since_ms == 0))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "without an incident, undo needs both --prefix and --since");
    scope.has_recreations = scope.user.size > 0;
    return scope_undo(u, &scope, period, ret_error);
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
    if (args->argument_count == 1 && !has_scope)
        return incident_run(u, ret_error);
    if (args->argument_count > 0 || ctl_flag_bool(args, &dismiss_flag) ||
        (!has_scope && ctl_flag_bool(args, &ctl_yes_flag)))
        return ctl_fail(
            ret_error, CTL_EXIT_BAD_ARGS,
            "name one incident, or else describe the changes with --prefix and --since");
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
    .arguments = "[<incident> | --prefix <prefix> --since <time>]",
    .summary = "Lists incidents, or reverts mistaken deletions and overwrites",
    .details =
        "Shows the keys that it would restore, and asks. Keys that have changed since, or had\n"
        "a lease, are left alone and listed; new keys stay. It then reads the keys back, and\n"
        "fails if any is missing. If it is interrupted, run it again.",
    .examples = "holdfastctl undo\n"
                "holdfastctl undo 7\n"
                "holdfastctl undo --prefix board/ --since 14:05 --by cleanup-job",
    .is_action = true,
    .run = undo_run,
    .flags =
        CTL_COMMAND_FLAGS(&prefix_flag, &since_flag, &until_flag, &by_flag, &restore_dry_run_flag,
                          &ctl_yes_flag, &dismiss_flag, &source_repository_flag,
                          &source_cluster_flag, &source_keys_flag, &source_allow_unverified_flag),
};

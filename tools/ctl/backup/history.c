/* history, blame: show who changed a key and when, as far back as the archive reaches. They replay
 * the log, so compaction does not affect them.
 * standby lost: lists the writes that the old cluster accepted after a failover. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/array.h"
#include "server/backup/restore/timestamps.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"

static const struct flag since_flag =
    FLAG("since", FLAG_TEXT, "", "start at approximately this time or revision");
static const struct flag values_flag = FLAG("values", FLAG_BOOL, "false", "also print the values");

enum { ARENA_BYTES_MAX = 1 << 30 };

struct change {
    struct kv_record record; /* key, value and user are allocated in the arena */
    struct slice user;
    uint64_t wall_ms;
    uint64_t request_id;
};

enum query { QUERY_HISTORY, QUERY_BLAME, QUERY_LOST };

struct history {
    struct ctl *ctl;
    struct slice key;
    bool is_prefix;
    uint64_t first_index; /* skip the current timeline's entries up to this index */
    uint64_t last_index;  /* and those after this index */
    uint64_t auth_index;  /* as in struct redo_result */
    uint64_t lease_index;
    struct change *changes;
    size_t count;
    size_t capacity;
    struct arena arena;
    bool is_full;
    bool is_incomplete; /* a warning about missing changes was printed */
};

/* ---- collecting changes ---- */

static void missing_warn(struct history *h, const char *why)
{
    fprintf(h->ctl->errors, "Warning: changes are missing: %s\n", why);
    h->is_incomplete = true;
}

static bool key_matches(const struct history *h, struct slice key)
{
    if (!h->is_prefix)
        return slice_equal(key, h->key);
    return slice_has_prefix(key, h->key);
}

static bool change_add(struct history *h, const struct kv_record *record,
                       const struct entry_header *entry)
{
    if (!ARRAY_RESERVE(h->changes, h->capacity, h->count + 1))
        return false;
    struct change *change = &h->changes[h->count];
    *change = (struct change){ .record = *record,
                               .wall_ms = entry->wall_ms,
                               .request_id = entry->request_id };
    bool has_values = ctl_flag_bool(&h->ctl->args, &values_flag);
    if (!has_values)
        change->record.value.data = NULL;
    if (!arena_copy(&h->arena, record->key, &change->record.key) ||
        !arena_copy(&h->arena, entry->user, &change->user) ||
        (has_values && !arena_copy(&h->arena, record->value, &change->record.value)))
        return false;
    h->count++;
    return true;
}

static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry)
{
    struct history *h = owner;
    if (entry->pos.index > h->last_index)
        return false;
    if (entry->pos.index > h->first_index && key_matches(h, record->key))
        h->is_full = !change_add(h, record, entry);
    return !h->is_full;
}

static int change_compare(const void *a, const void *b)
{
    const struct kv_record *x = &((const struct change *)a)->record;
    const struct kv_record *y = &((const struct change *)b)->record;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (x->mod.main > y->mod.main) - (x->mod.main < y->mod.main);
}

/* Returns the first base backup after the last replayed entry, or NULL. */
static const struct base *next_base(const struct source *s)
{
    const struct catalog *c = &s->catalog;
    for (size_t i = 0; i < c->base_count; i++)
        if (c->bases[i].pos.index > s->replayed_index)
            return &c->bases[i];
    return NULL;
}

/* A base backup that was stamped by a slow clock may contain changes after `since`. */
static bool base_rewind(struct source *s, const struct recovery_target *since, struct plan *plan)
{
    const struct worker_pool worker_pool = source_worker_pool(s);
    for (; since->kind == RECOVERY_TARGET_TIME && plan->base > s->catalog.bases; plan->base--) {
        struct timestamps_before before;
        if (!timestamps_scan_before(&s->catalog, &worker_pool, plan->base->pos.index,
                                    since->wall_ms, &before, &s->error))
            return false;
        if (before.newest_ms <= since->wall_ms)
            break;
    }
    return true;
}

/* Replays the timeline from the last base backup before `since`, or else from the first one. After
 * a gap in the log, resumes at the next base backup. */
static bool timeline_gather(struct history *h, struct source *s,
                            const struct recovery_target *since, struct ctl_error *ret_error)
{
    const struct base *base = &s->catalog.bases[0];
    const struct recovery_target first = { .kind = RECOVERY_TARGET_ENTRY,
                                           .index = base->pos.index };
    struct plan plan;
    if (!plan_make(&s->catalog, recovery_target_follows(since, base) ? since : &first, &plan,
                   &s->error) ||
        !base_rewind(s, since, &plan))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    plan.recovery_target = (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST };
    while (plan.base != NULL && !h->is_full) {
        struct replay *replay;
        s->replayed = (struct redo_result){ 0 };
        bool ok = source_replay(s, &plan, on_change, h, &replay, ret_error);
        h->auth_index = s->replayed.auth_index > 0 ? s->replayed.auth_index : h->auth_index;
        h->lease_index = s->replayed.lease_index > 0 ? s->replayed.lease_index : h->lease_index;
        if (ok) {
            replay_close(replay);
            break;
        }
        if (!s->replayed.is_broken)
            return false;
        missing_warn(h, s->error.message);
        plan.base = next_base(s);
    }
    return !h->is_full || ctl_fail(ret_error, CTL_EXIT_ERROR,
                                   "out of memory: too many changes; specify a later --since");
}

/* Collects each timeline's changes up to where its child branches off; the rest were undone. */
static bool changes_gather(struct history *h, struct source *s, struct ctl_error *ret_error)
{
    struct recovery_target since = { .kind = RECOVERY_TARGET_TIME };
    const char *time = ctl_flag_text(&h->ctl->args, &since_flag);
    bool has_timeline = true;
    if (time[0] != '\0' && !source_recovery_target(time, &since, ret_error))
        return false;
    h->last_index = UINT64_MAX;
    if (!plan_check_timeline(
            &s->catalog, &(struct recovery_target){ .kind = RECOVERY_TARGET_LATEST }, &s->error))
        missing_warn(h, s->error.message);
    while (has_timeline) {
        if (!timeline_gather(h, s, &since, ret_error))
            return false;
        has_timeline = !recovery_target_follows(&since, &s->catalog.bases[0]);
        if (has_timeline && !source_open_parent(s, &h->last_index, &has_timeline, ret_error))
            return false;
        if (has_timeline && error_is_set(&s->gap))
            missing_warn(h, s->gap.message);
    }
    if (h->count > 1)
        qsort(h->changes, h->count, sizeof *h->changes, change_compare);
    return true;
}

/* Moves the catalog to the timeline from which the current cluster was promoted. */
static bool promotion_find(struct catalog *c, uint64_t *ret_fork_index)
{
    struct timeline_record timeline = { .continues = true };
    bool found = true;
    if (!plan_check_timeline(c, &(struct recovery_target){ .kind = RECOVERY_TARGET_LATEST },
                             c->error))
        return false;
    while (found && timeline.continues)
        if (fetch_timeline(c->repository, &c->timeline.id, &timeline, c->error) != FETCH_OK ||
            !catalog_open_parent_any(c, ret_fork_index, &found))
            return false;
    if (!found || timeline.reason != EPOCH_PROMOTION)
        return error_set(c->error, "the cluster in this repository was not created by a failover");
    return c->base_count > 0 ||
           error_set(c->error, "timeline %s of the old cluster has no readable base backup",
                     c->timeline.id.name);
}

/* Collects the changes that the old cluster appended to its timeline after the promotion. */
static bool lost_gather(struct history *h, struct source *s, struct ctl_error *ret_error)
{
    if (!promotion_find(&s->catalog, &h->first_index))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    const struct recovery_target fork = { .kind = RECOVERY_TARGET_ENTRY, .index = h->first_index };
    if (!recovery_target_follows(&fork, &s->catalog.bases[0]))
        missing_warn(h, "the old cluster's first base backup is newer than the promotion");
    h->last_index = UINT64_MAX;
    s->with_uncommitted = true;
    if (!timeline_gather(h, s, &fork, ret_error))
        return false;
    if (h->auth_index > h->first_index)
        missing_warn(h, "users, roles or authentication were changed on the old cluster after the "
                        "promotion; only keys are listed");
    if (h->lease_index > h->first_index)
        missing_warn(h, "leases were granted or revoked on the old cluster after the promotion; "
                        "only keys are listed");
    return true;
}

/* ---- printing ---- */

static void change_print_json(FILE *out, const struct change *c)
{
    char time[TIME_SPEC_TEXT_BYTES];
    fprintf(out, "{\"revision\":%" PRId64 ",\"time\":\"%s\",\"type\":\"%s\",\"key\":\"",
            c->record.mod.main, time_spec_format(c->wall_ms, time),
            c->record.tombstone ? "DELETE" : "PUT");
    text_print_base64(out, c->record.key);
    fprintf(out, "\",\"version\":%" PRId64 ",\"bytes\":%zu,\"lease\":%" PRId64 ",\"user\":",
            c->record.version, c->record.value.size, c->record.lease);
    text_print_json(out, c->user);
    fprintf(out, ",\"request\":\"%016" PRIx64 "\"", c->request_id);
    if (c->record.value.data != NULL) {
        fputs(",\"value\":\"", out);
        text_print_base64(out, c->record.value);
        fputc('"', out);
    }
    fputc('}', out);
}

/* "4711  2026-12-21T04:01:02.345Z  put     version 3, 12 bytes  request 00c4e1f07a2b0019  by alice"
 */
static void change_print(FILE *out, const struct change *c, bool has_key)
{
    char time[TIME_SPEC_TEXT_BYTES];
    fprintf(out, "%-10" PRId64 " %s  ", c->record.mod.main, time_spec_format(c->wall_ms, time));
    if (c->record.tombstone)
        fputs("delete", out);
    else
        fprintf(out, "put     version %" PRId64 ", %zu bytes", c->record.version,
                c->record.value.size);
    if (c->record.lease != 0)
        fprintf(out, ", lease %016" PRIx64, (uint64_t)c->record.lease);
    if (c->request_id != 0)
        fprintf(out, "  request %016" PRIx64, c->request_id);
    if (c->user.size > 0) {
        fputs("  by ", out);
        text_print_safe(out, c->user);
    }
    if (has_key) {
        fputs("  ", out);
        text_print_safe(out, c->record.key);
    }
    fputc('\n', out);
    if (c->record.value.data != NULL) {
        text_print_safe(out, c->record.value);
        fputc('\n', out);
    }
}

static void changes_print(const struct history *h)
{
    FILE *out = h->ctl->out;
    bool is_json = h->ctl->format == CTL_JSON;
    if (is_json)
        fputc('[', out);
    for (size_t i = 0; i < h->count; i++) {
        if (is_json && i > 0)
            fputc(',', out);
        if (is_json)
            change_print_json(out, &h->changes[i]);
        else
            change_print(out, &h->changes[i], h->is_prefix);
    }
    if (is_json)
        fputs("]\n", out);
}

/* ---- commands ---- */

/* Keeps the last change of each key. */
static void changes_reduce(struct history *h)
{
    size_t kept = 0;
    for (size_t i = 0; i < h->count; i++) {
        if (i + 1 == h->count ||
            !slice_equal(h->changes[i].record.key, h->changes[i + 1].record.key))
            h->changes[kept++] = h->changes[i];
    }
    h->count = kept;
}

static bool arguments_check(struct history *h, enum query query, struct ctl_error *ret_error)
{
    static const char *const usage_errors[] = {
        [QUERY_HISTORY] = "history takes one key",
        [QUERY_BLAME] = "blame takes one prefix",
        [QUERY_LOST] = "standby lost takes no arguments",
    };
    const struct ctl_args *args = &h->ctl->args;
    if (args->argument_count != (query == QUERY_LOST ? 0 : 1))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", usage_errors[query]);
    if (args->argument_count > 0)
        h->key = args->arguments[0];
    return true;
}

static enum ctl_exit run(struct ctl *ctl, enum query query)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct history h = { .ctl = ctl, .is_prefix = query != QUERY_HISTORY };
    arena_init(&h.arena, ARENA_BYTES_MAX);
    bool ok = arguments_check(&h, query, &error) && source_open(&s, ctl, &error) &&
              (query == QUERY_LOST ? lost_gather : changes_gather)(&h, &s, &error);
    source_close(&s);
    if (ok && query == QUERY_BLAME)
        changes_reduce(&h);
    if (ok)
        changes_print(&h);
    if (ok && query == QUERY_LOST && h.count == 0 && !h.is_incomplete)
        fputs("Nothing was written to the old cluster after the failover\n", ctl->errors);
    arena_done(&h.arena);
    free(h.changes);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

static enum ctl_exit history_run(struct ctl *ctl)
{
    return run(ctl, QUERY_HISTORY);
}

static enum ctl_exit blame_run(struct ctl *ctl)
{
    return run(ctl, QUERY_BLAME);
}

static enum ctl_exit lost_run(struct ctl *ctl)
{
    return run(ctl, QUERY_LOST);
}

const struct ctl_command ctl_history_command = {
    .name = "history",
    .arguments = "<key> --repository <URL>",
    .summary = "Prints every change to a key, from the archive",
    .details = "Shows the time, user and size of each change, including compacted revisions.",
    .run = history_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, &since_flag, &values_flag),
};

const struct ctl_command ctl_blame_command = {
    .name = "blame",
    .arguments = "<prefix> --repository <URL>",
    .summary = "Prints who last modified or deleted each key under a prefix, from the archive",
    .run = blame_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, &since_flag, &values_flag),
};

const struct ctl_command ctl_standby_lost_command = {
    .name = "standby lost",
    .arguments = "--repository <URL>",
    .summary = "Lists the writes that the old cluster accepted after a failover",
    .details = "A partitioned region may keep accepting writes after a failover. The new cluster\n"
               "does not have them. To save them to a file:\n"
               "    holdfastctl standby lost --repository URL --values -w json > lost.json",
    .run = lost_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS, &values_flag),
};

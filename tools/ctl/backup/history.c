/* history, blame: show who changed a key and when, as far back as the archive reaches. They replay
 * the log, so compaction does not affect them. */
#include <stdlib.h>

#include "backup/restore/timestamps.h"
#include "base/arena.h"
#include "base/array.h"
#include "base/escape.h"
#include "tools/ctl/backup/change.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/backup/time_note.h"
#include "tools/ctl/commands.h"

static const struct flag since_flag =
    FLAG("since", FLAG_TEXT, "", "start at approximately this time or revision");

enum { ARENA_BYTES_MAX = 1 << 30 };

enum query { QUERY_HISTORY, QUERY_BLAME };

struct history {
    struct ctl *ctl;
    struct slice key;
    bool is_prefix;
    struct change *changes; /* their keys, values and users are in the arena */
    size_t count;
    size_t capacity;
    struct arena arena;
    bool is_full;
    bool is_incomplete; /* some changes could not be read */
};

/* ---- collecting changes ---- */

static void missing_warn(struct history *h, const char *why)
{
    h->is_incomplete = true;
    fprintf(h->ctl->errors, "Warning: changes are missing: %s\n", why);
}

static bool key_matches(const struct history *h, struct slice key)
{
    if (!h->is_prefix)
        return slice_equal(key, h->key);
    return slice_has_prefix(key, h->key);
}

static bool change_add(struct history *h, const struct kv_record *record,
                       const struct entry_header *entry, struct slice payload)
{
    if (!ARRAY_RESERVE(h->changes, h->capacity, h->count + 1))
        return false;
    struct change *change = &h->changes[h->count];
    *change = (struct change){ .record = *record,
                               .wall_ms = entry->wall_ms,
                               .request_id = entry->request_id,
                               .is_repair = machine_command_case(payload) ==
                                            HOLDFASTPB__COMMAND__COMMAND_REPAIR };
    bool has_values = ctl_flag_bool(&h->ctl->args, &change_values_flag);
    if (!has_values)
        change->record.value.data = NULL;
    if (!arena_copy(&h->arena, record->key, &change->record.key) ||
        !arena_copy(&h->arena, entry->user, &change->user) ||
        (has_values && !arena_copy(&h->arena, record->value, &change->record.value)))
        return false;
    h->count++;
    return true;
}

static bool on_change(void *owner, const struct kv_record *record, const struct entry_header *entry,
                      struct slice payload)
{
    struct history *h = owner;
    if (key_matches(h, record->key))
        h->is_full = !change_add(h, record, entry, payload);
    return !h->is_full;
}

static int change_compare(const void *a, const void *b)
{
    const struct kv_record *x = &((const struct change *)a)->record;
    const struct kv_record *y = &((const struct change *)b)->record;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : (x->mod.main > y->mod.main) - (x->mod.main < y->mod.main);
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

/* Replays the history from the last base backup before `since`, or else from the first one. After
 * a gap in the log, resumes at the next base backup. */
static bool timeline_gather(struct history *h, struct source *s,
                            const struct recovery_target *since, struct ctl_error *ret_error)
{
    if (!recovery_target_load(since, &s->catalog))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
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
        if (ok) {
            replay_close(replay);
            break;
        }
        if (!s->replayed.is_broken)
            return false;
        if (!source_gap_is_empty(s))
            missing_warn(h, s->error.message);
        plan.base = source_next_base(s);
    }
    return !h->is_full || ctl_fail(ret_error, CTL_EXIT_ERROR,
                                   "out of memory: too many changes; specify a later --since");
}

static bool changes_gather(struct history *h, struct source *s, struct ctl_error *ret_error)
{
    struct recovery_target since = { .kind = RECOVERY_TARGET_TIME };
    const char *time = ctl_flag_text(&h->ctl->args, &since_flag);
    if (time[0] != '\0' && !source_recovery_target(time, &since, ret_error))
        return false;
    time_note_print(h->ctl, time, since.wall_ms);
    if (!timeline_gather(h, s, &since, ret_error))
        return false;
    if (h->count > 1)
        qsort(h->changes, h->count, sizeof *h->changes, change_compare);
    return true;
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

static void changes_print(const struct history *h)
{
    struct change_printer printer = { .ctl = h->ctl, .shows_keys = h->is_prefix };
    for (size_t i = 0; i < h->count; i++) {
        struct change change = h->changes[i];
        if (i > 0 && !h->is_prefix &&
            change.record.version == h->changes[i - 1].record.version + 1 &&
            !change.record.tombstone)
            change.previous = h->changes[i - 1].record.value;
        change_print(&printer, &change);
    }
    change_print_end(&printer);
    if (h->count == 0 && !h->is_incomplete)
        fprintf(h->ctl->errors, "The archive has no changes %s \"%s\"%s.\n",
                h->is_prefix ? "under the prefix" : "to the key", TERMINAL_BYTES(h->key),
                ctl_flag_is_given(&h->ctl->args, &since_flag) ? " after --since" : "");
}

static bool arguments_check(struct history *h, enum query query, struct ctl_error *ret_error)
{
    static const char *const usage_errors[] = {
        [QUERY_HISTORY] = "history takes one key",
        [QUERY_BLAME] = "blame takes one prefix",
    };
    const struct ctl_args *args = &h->ctl->args;
    if (args->argument_count != 1)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", usage_errors[query]);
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
              changes_gather(&h, &s, &error);
    source_close(&s);
    if (ok && query == QUERY_BLAME)
        changes_reduce(&h);
    if (ok)
        changes_print(&h);
    if (ok && h.is_incomplete)
        ok = ctl_fail(&error, CTL_EXIT_ERROR,
                      "the list is incomplete; if the missing changes are too old to matter, "
                      "exclude them with --since");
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

const struct ctl_command ctl_history_command = {
    .name = "history",
    .has_json = true,
    .arguments = "<key> --repository <URL>",
    .summary = "Prints every change to a key, from the archive",
    .details = "Shows the time, user and size of each change, including compacted revisions.",
    .run = history_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_REWIND_FLAGS, &since_flag, &change_values_flag,
                               &change_secrets_flag),
};

const struct ctl_command ctl_blame_command = {
    .name = "blame",
    .has_json = true,
    .arguments = "<prefix> --repository <URL>",
    .summary = "Prints who last modified or deleted each key under a prefix, from the archive",
    .run = blame_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_REWIND_FLAGS, &since_flag, &change_values_flag,
                               &change_secrets_flag),
};

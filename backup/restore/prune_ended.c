#include "backup/restore/prune_ended.h"

#include <stdlib.h>

#include "backup/format/timeline_set.h"
#include "backup/restore/prune_internal.h"
#include "backup/restore/verify.h"
#include "base/number.h"

struct walk {
    const struct prune_ended_options *options;
    struct repository *repository;
    struct timeline_set set;
    struct prune_result *total;
    struct prune_ended_result result;
    /* The base backups of the history so far, oldest first, and their fate. Leaving out those of a
     * timeline that is kept only causes more to be kept. */
    struct base *bases;
    struct retention_base *fates;
    size_t count;
    bool has_verified_window;
    struct error *error;
};

/* ---- consent ---- */

static bool expiry_find(struct walk *w, bool *ret_is_on)
{
    const struct timeline_record *first = &w->set.current;
    for (const struct timeline_record *t = w->set.items; t < w->set.items + w->set.count; t++)
        if (timeline_number(&t->id) > 0 && timeline_number(&t->id) < timeline_number(&first->id))
            first = t;
    uint64_t is_on = first->expires_timelines;
    if (meta_read(w->repository, &first->id, META_EXPIRY, &is_on) != REPOSITORY_OK)
        return repository_explain(w->repository, w->error);
    *ret_is_on =
        w->options->expiry == EXPIRY_AS_RECORDED ? is_on == 1 : w->options->expiry == EXPIRY_ON;
    return *ret_is_on == (is_on == 1) || w->options->current->is_dry ||
           meta_write(w->repository, &first->id, META_EXPIRY, *ret_is_on) == REPOSITORY_OK ||
           repository_explain(w->repository, w->error);
}

/* ---- what may expire ---- */

/* Any other child may be all that is left of a cluster that went on writing. */
static bool may_be_switchover(const struct walk *w, const struct timeline_record *timeline,
                              const struct timeline_record *child)
{
    for (const struct timeline_record *t = w->set.items; t < w->set.items + w->set.count; t++)
        if (t != child && timeline_set_parent(&w->set, t) == timeline)
            return false;
    return child->reason == EPOCH_PROMOTION && !child->continues &&
           timeline->number < timeline_number(&child->id);
}

/* Whether the timeline lacks a base backup of its own for an entry, or for a restore point. */
static bool parent_is_needed(struct walk *w, const struct timeline_id *id, uint64_t index,
                             bool *ret_is_needed)
{
    struct restore_point *points;
    size_t count;
    struct base base;
    if (restore_points_read(w->repository, id, &points, &count, w->error) != FETCH_OK)
        return false;
    for (size_t i = 0; i < count; i++)
        index = min_u64(index, points[i].index);
    free(points);
    enum fetch_err err = fetch_base_newest(w->repository, id, index + 1, &base, w->error);
    *ret_is_needed = err != FETCH_OK;
    return err != FETCH_FAILED;
}

static bool bases_prepend(struct walk *w, const struct base *bases, size_t count)
{
    struct base *all = reallocarray(w->bases, w->count + count + 1, sizeof *all);
    w->bases = all ? all : w->bases;
    free(w->fates);
    w->fates = calloc(w->count + count + 1, sizeof *w->fates);
    if (!all || !w->fates)
        return error_set(w->error, "out of memory");
    memmove(all + count, all, w->count * sizeof *all);
    if (count > 0)
        memcpy(all, bases, count * sizeof *all);
    w->count += count;
    for (size_t i = 0; i < w->count; i++)
        w->fates[i] =
            (struct retention_base){ .index = all[i].pos.index, .wall_ms = all[i].wall_ms };
    const struct prune_applied *applied = &w->total->applied;
    retention_evaluate(&applied->rules, applied->end_ms, w->fates, w->count, nullptr, 0);
    return true;
}

static size_t window_first(const struct walk *w)
{
    size_t first = 0;
    while (w->fates[first].log_kept_until != UINT64_MAX)
        first++;
    return first;
}

/* Checks the base backup that starts the window, and so replaces all before it: it must be intact,
 * and old enough by the store's clock too. */
static bool window_verify(struct walk *w, struct error *why)
{
    const struct prune_applied *applied = &w->total->applied;
    const struct base *base = &w->bases[window_first(w)];
    const struct object_path name = path_base_manifest(&base->timeline, base->pos.index);
    uint64_t stored_ms = 0;
    if (w->has_verified_window)
        return true;
    if (applied->stored_end_ms > 0 &&
        repository_stored_ms(w->repository, name.text, &stored_ms) != REPOSITORY_OK)
        return repository_explain(w->repository, why);
    if (stored_ms > 0 && stored_ms + applied->rules.window_ms > applied->stored_end_ms)
        return error_set(why, "it is still within the window by the repository's clock");
    w->has_verified_window = verify_base(&w->options->current->worker_pool, base, why);
    return w->has_verified_window;
}

/* ---- one timeline ---- */

struct ancestor {
    const struct timeline_record *record;
    uint64_t fork_index;
    bool is_needed; /* by its child */
    bool is_gone;   /* output: none of its data is left */
    uint64_t state; /* an enum meta_ended */
    struct catalog catalog;
};

static bool skip(struct walk *w, const struct ancestor *a, const struct error *why)
{
    w->result.skipped = *why;
    error_wrap(&w->result.skipped, "timeline %s", a->record->id.name);
    return true;
}

static bool ancestor_prune(struct walk *w, struct ancestor *a, const struct prune_options *options,
                           const struct prune_ended *ended)
{
    struct prune_result result;
    bool ok = prune_run_ended(options, ended, &result, w->error);
    w->total->bases_removed += result.bases_removed;
    w->total->objects_removed += result.objects_removed;
    w->total->bytes_removed += result.bytes_removed;
    w->total->objects_locked += result.objects_locked;
    w->result.timelines_pruned += result.objects_removed > 0;
    a->is_gone = result.bases_kept == 0 && result.objects_locked == 0;
    return ok;
}

/* The replay and the verification take long, so they wait until something has expired. */
static bool ancestor_expire(struct walk *w, struct ancestor *a)
{
    const struct catalog *c = &a->catalog;
    struct prune_options options = *w->options->current;
    struct prune_ended ended = { .is_needed = a->is_needed };
    struct prune_result counted;
    struct error why;
    options.catalog = &a->catalog;
    if (c->is_partial || error_is_set(&c->damaged)) /* some manifest is cold or unreadable */
        return true;
    if (c->base_count == 0)
        return a->state != ENDED_EXPIRED || ancestor_prune(w, a, &options, &ended);
    while (ended.base_count < c->base_count &&
           c->bases[ended.base_count].pos.index <= a->fork_index)
        ended.base_count++;
    if (!bases_prepend(w, c->bases, ended.base_count))
        return false;
    ended.bases = w->fates;
    if (ended.base_count == 0 || window_first(w) < ended.base_count)
        return true;
    struct prune_options count = options;
    count.is_dry = count.only_counts = true;
    if (!prune_run_ended(&count, &ended, &counted, w->error))
        return false;
    if (counted.objects_removed == 0)
        return true;
    switch (w->options->ending_find(w->options->owner, a->record, a->fork_index, &why)) {
    case ENDING_SWITCHOVER:
        return window_verify(w, &why) ? ancestor_prune(w, a, &options, &ended) : skip(w, a, &why);
    case ENDING_OTHER:
        if (!options.is_dry)
            IGNORE(meta_write(w->repository, &a->record->id, META_ENDED, ENDED_KEPT),
                   "the next run replays it again");
        return true;
    case ENDING_UNKNOWN:
        break;
    }
    return skip(w, a, &why);
}

static bool ancestor_visit(struct walk *w, struct ancestor *a)
{
    if (meta_read(w->repository, &a->record->id, META_ENDED, &a->state) != REPOSITORY_OK)
        return repository_explain(w->repository, w->error);
    a->is_gone = a->state == ENDED_REMOVED &&
                 prune_ended_has_expired(w->repository, &a->record->id, a->fork_index);
    if (a->state == ENDED_KEPT || a->is_gone)
        return true;
    bool ok = catalog_open_timeline(&a->catalog, w->repository, &a->record->id,
                                    catalog_window_from(UINT64_MAX), w->error);
    a->catalog.stops_at_cold = true;
    ok = ok && catalog_extend_bases(&a->catalog, CATALOG_ALL) && ancestor_expire(w, a);
    catalog_done(&a->catalog);
    return ok;
}

/* ---- the ancestors ---- */

static bool ancestors_walk(struct walk *w, const struct timeline_record *child, bool is_on)
{
    uint64_t fork_index = INT64_MAX;
    bool is_gone = false;
    for (size_t steps = 0; steps < w->set.count; steps++) {
        struct ancestor a = { .record = timeline_set_parent(&w->set, child) };
        if (!a.record || child->parent_index == 0)
            break;
        /* After a restore to an earlier point, the history skips a part of the ancestors. */
        bool is_candidate =
            child->parent_index <= fork_index && may_be_switchover(w, a.record, child);
        w->result.timelines_waiting += is_candidate && !is_on;
        a.fork_index = child->parent_index;
        if (is_candidate && is_on &&
            !((is_gone || parent_is_needed(w, &child->id, fork_index, &a.is_needed)) &&
              ancestor_visit(w, &a)))
            return false;
        fork_index = min_u64(fork_index, a.fork_index);
        is_gone = a.is_gone;
        child = a.record;
    }
    return true;
}

bool prune_ended_run(const struct prune_ended_options *options, struct prune_result *total,
                     struct prune_ended_result *ret_result, struct error *error)
{
    const struct catalog *c = options->current->catalog;
    struct walk w = {
        .options = options, .repository = c->repository, .total = total, .error = error
    };
    const struct timeline_record *current = nullptr;
    bool is_on = false;
    bool ok = timeline_set_read(&w.set, c->repository, c->timeline.id.cluster_id, error) &&
              bases_prepend(&w, c->bases, c->base_count);
    for (size_t i = 0; ok && i < w.set.count; i++)
        if (strcmp(w.set.items[i].id.name, c->timeline.id.name) == 0 &&
            strcmp(w.set.current.id.name, c->timeline.id.name) == 0)
            current = &w.set.items[i];
    ok = ok && (w.set.current.number == 0 || expiry_find(&w, &is_on));
    if (ok && is_on && error_is_set(&w.set.damaged)) /* that record may be of another child */
        w.result.skipped = w.set.damaged;
    else if (ok && current)
        ok = ancestors_walk(&w, current, is_on);
    timeline_set_done(&w.set);
    free(w.bases);
    free(w.fates);
    *ret_result = w.result;
    return ok;
}

bool prune_ended_has_expired(struct repository *r, const struct timeline_id *timeline,
                             uint64_t fork_index)
{
    uint64_t state = ENDED_UNKNOWN;
    struct base_cursor cursor = { .below = fork_index + 1 };
    struct base base;
    struct error ignored;
    return meta_read(r, timeline, META_ENDED, &state) == REPOSITORY_OK && state >= ENDED_EXPIRED &&
           fetch_base_previous(r, timeline, &cursor, &base, &ignored) == FETCH_ABSENT &&
           !error_is_set(&cursor.damaged);
}

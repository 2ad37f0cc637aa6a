#include "server/incident/window.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/number.h"

enum { MERGE_MS = 1000, CHURN_GENERATIONS = 3, CHURN_ONSET_LOSSES = 10 };

/* ---- directories ---- */

/* Returns the size up to and including the last separator, or 0. */
static size_t size_through(struct slice key, uint8_t separator)
{
    while (key.size > 0 && key.data[key.size - 1] != separator)
        key.size--;
    return key.size;
}

static struct slice cut_at_separator(struct slice key)
{
    size_t size = size_through(key, '/');
    if (size > 0)
        return slice_of(key.data, size);
    while (key.size > 0 && !ispunct(key.data[key.size - 1]))
        key.size--;
    return key;
}

struct slice directory_of(struct slice key)
{
    key.size = (size_t)min_u64(key.size, INCIDENT_PREFIX_BYTES_MAX);
    size_t size = size_through(key, '/');
    if (size == 0)
        size = size_through(key, ':');
    if (size > 0)
        return slice_of(key.data, size);
    while (size < key.size && !isdigit(key.data[size]))
        size++;
    return size < key.size ? slice_of(key.data, size) : cut_at_separator(key);
}

struct slice directory_common(struct slice a, struct slice b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && a.data[size] == b.data[size])
        size++;
    struct slice common = slice_of(a.data, size);
    return size == a.size || size == b.size ? common : cut_at_separator(common);
}

struct slice directory_child(struct slice directory, size_t parent_bytes)
{
    bool has_slash = size_through(directory, '/') > 0;
    for (size_t i = parent_bytes; i < directory.size; i++)
        if (has_slash ? directory.data[i] == '/' : ispunct(directory.data[i]) != 0)
            return slice_of(directory.data, i + 1);
    return directory;
}

void extent_include(struct extent *e, const struct extent *other)
{
    e->prefix_bytes = (uint8_t)directory_common(extent_prefix(e), extent_prefix(other)).size;
    if (other->first_revision < e->first_revision) {
        e->first_revision = other->first_revision;
        e->first_ms = other->first_ms;
    }
    if (other->last_revision > e->last_revision) {
        e->last_revision = other->last_revision;
        e->last_ms = other->last_ms;
    }
    if (strcmp(e->user, other->user) != 0)
        e->user[0] = '\0';
}

bool extent_covers(const struct extent *e, const struct extent *inner)
{
    return inner->first_revision >= e->first_revision &&
           inner->first_revision <= e->last_revision &&
           slice_has_prefix(extent_prefix(inner), extent_prefix(e));
}

/* ---- churn ---- */

static int by_directory(const void *a, const void *b)
{
    const struct loss *x = a, *y = b;
    int order = slice_compare(extent_prefix(&x->extent), extent_prefix(&y->extent));
    if (order != 0)
        return order;
    if (x->extent.first_revision != y->extent.first_revision)
        return x->extent.first_revision < y->extent.first_revision ? -1 : 1;
    return (x->born_revision > y->born_revision) - (x->born_revision < y->born_revision);
}

/* A generation begins with the loss of something that was written after the previous one began. An
 * accident has one generation, whereas a queue has many. In such a directory, it is routine to lose
 * recent keys one at a time, as were the few losses with which the churn began. */
static void churn_grade(struct window *w)
{
    qsort(w->losses, w->count, sizeof *w->losses, by_directory);
    for (struct loss *first = w->losses, *end = first; first < w->losses + w->count; first = end) {
        uint32_t generations = 0;
        struct loss *onset_end = first;
        for (int64_t began = 0;
             end < w->losses + w->count &&
             slice_equal(extent_prefix(&end->extent), extent_prefix(&first->extent));
             end++) {
            if (end->born_revision >= began) {
                began = end->extent.first_revision;
                if (++generations == CHURN_GENERATIONS && end - first <= CHURN_ONSET_LOSSES)
                    onset_end = end;
            }
        }
        for (struct loss *l = first; l < end && generations >= CHURN_GENERATIONS; l++)
            if (l->grade == LOSS_SUSPECT && !l->is_bulk &&
                (l < onset_end || l->born_revision >= first->extent.first_revision))
                l->grade = LOSS_ROUTINE;
    }
}

/* ---- adding ---- */

static bool loss_merge(struct loss *into, const struct loss *l)
{
    if (into->grade != l->grade || l->extent.last_ms > into->extent.first_ms + MERGE_MS ||
        !slice_equal(extent_prefix(&into->extent), extent_prefix(&l->extent)))
        return false;
    extent_include(&into->extent, &l->extent);
    into->keys += l->keys;
    into->is_bulk |= l->is_bulk;
    into->seen_ms = max_u64(into->seen_ms, l->seen_ms);
    if (l->born_revision < into->born_revision)
        into->born_revision = l->born_revision;
    return true;
}

static void losses_merge(struct window *w)
{
    struct loss *last[LOSS_RESOLVED + 1] = { NULL };
    size_t kept = 0;
    for (const struct loss *l = w->losses; l < w->losses + w->count; l++) {
        if (last[l->grade] && loss_merge(last[l->grade], l))
            continue;
        last[l->grade] = &w->losses[kept];
        w->losses[kept++] = *l;
    }
    w->count = kept;
}

/* Moves the longer half of the directories to their parents. Returns false if none has one. */
static bool losses_lift(struct window *w)
{
    size_t counts[INCIDENT_PREFIX_BYTES_MAX + 1] = { 0 }, size = INCIDENT_PREFIX_BYTES_MAX;
    for (size_t i = 0; i < w->count; i++)
        counts[w->losses[i].extent.prefix_bytes]++;
    for (size_t longer = counts[size]; size > 1 && longer < w->count / 2;)
        longer += counts[--size];
    for (size_t i = 0; i < w->count; i++) {
        struct extent *e = &w->losses[i].extent;
        if (e->prefix_bytes >= size)
            e->prefix_bytes =
                (uint8_t)cut_at_separator(slice_of(e->prefix, e->prefix_bytes - 1u)).size;
    }
    qsort(w->losses, w->count, sizeof *w->losses, by_directory);
    return counts[0] < w->count;
}

/* Busy queues must not cost the suspect losses their precision. The oldest loss of a directory
 * stays, since churn_grade measures from it. */
static void routine_thin(struct window *w)
{
    size_t kept = 1;
    for (size_t i = 1; i < w->count; i++)
        if (w->losses[i].grade == LOSS_SUSPECT || i % 4 == 0 ||
            !slice_equal(extent_prefix(&w->losses[i].extent),
                         extent_prefix(&w->losses[kept - 1].extent)))
            w->losses[kept++] = w->losses[i];
    w->count = kept;
}

static void window_shrink(struct window *w)
{
    const size_t target = WINDOW_LOSSES_MAX * 3 / 4;
    churn_grade(w);
    routine_thin(w);
    if (w->count > target)
        losses_merge(w);
    while (w->count > target && losses_lift(w))
        losses_merge(w);
    w->count = (size_t)min_u64(w->count, target); /* only if the clock has jumped about */
}

void window_add(struct window *w, const struct loss *loss)
{
    struct loss added = *loss, *last = &w->losses[w->count > 0 ? w->count - 1 : 0];
    if (w->count > 0 && last->extent.last_revision == loss->extent.first_revision) {
        last->is_bulk = added.is_bulk = true;
        if (loss_merge(last, loss))
            return;
    }
    if (w->count == WINDOW_LOSSES_MAX)
        window_shrink(w);
    w->losses[w->count++] = added;
}

/* ---- preparing ---- */

/* Whether the loss is the work of `undo`, or was reverted by it. Neither is usual churn. */
static bool belongs_to_revert(const struct loss *l, const struct incidents *list)
{
    for (const struct extent *r = list->reverts; r < list->reverts + list->revert_count; r++) {
        struct slice own = extent_prefix(&l->extent), prefix = extent_prefix(r);
        if ((l->grade == LOSS_RESOLVED || l->extent.first_revision >= r->first_revision) &&
            l->extent.first_revision <= r->last_revision && l->extent.first_ms <= r->last_ms &&
            (slice_has_prefix(own, prefix) || slice_has_prefix(prefix, own)))
            return true;
    }
    return false;
}

void window_prepare(struct window *w, const struct incidents *list, uint64_t now_ms)
{
    size_t kept = 0;
    for (struct loss *l = w->losses; l < w->losses + w->count; l++) {
        l->is_claimed = false;
        for (const struct incident *i = list->items; i < list->items + list->count; i++)
            if ((i->flags & INCIDENT_RESOLVED) && extent_covers(&i->extent, &l->extent))
                l->grade = LOSS_RESOLVED;
        if (now_ms - l->seen_ms < WINDOW_MS && !belongs_to_revert(l, list))
            w->losses[kept++] = *l;
    }
    w->count = kept;
    churn_grade(w);
}

#include "tools/ctl/undo/plan.h"

#include <math.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/number.h"
#include "server/incident/similarity.h"

void undo_plan_init(struct undo_plan *p, const struct undo_scope *scope)
{
    *p = (struct undo_plan){ .scope = *scope };
    arena_init(&p->arena, UNDO_BYTES_MAX);
}

void undo_plan_done(struct undo_plan *p)
{
    arena_done(&p->arena);
    free(p->changes);
    free(p->items);
    free(p->keys);
}

struct undo_change undo_change_classify(const struct undo_scope *scope, int64_t revision,
                                        int64_t version, struct slice user)
{
    bool matches = revision >= scope->first_revision && revision <= scope->last_revision &&
                   (scope->user.size == 0 || slice_equal(user, scope->user));
    return (struct undo_change){
        .revision = revision,
        .is_deletion = version == 0,
        .is_creation = matches && version == 1,
        .is_bad =
            matches && (version == 0 ? scope->has_deletions : version > 1 && scope->has_overwrites),
    };
}

bool undo_plan_add(struct undo_plan *p, struct undo_change c)
{
    const struct slice none = { 0 };
    if (!ARRAY_RESERVE(p->changes, p->change_capacity, p->change_count + 1) ||
        !arena_copy(&p->arena, c.key, &c.key) ||
        !arena_copy(&p->arena, c.is_bad && p->scope.spares_edits ? c.value : none, &c.value) ||
        !arena_copy(&p->arena, c.is_bad ? c.previous : none, &c.previous))
        return false;
    p->changes[p->change_count++] = c;
    return true;
}

/* ---- telling edits from damage ----
 *
 * An application may keep editing its keys as the same user while a job destroys them. One short
 * value says little about its predecessor, so each is compared with all old and all new values, by
 * the likelihood of its bytes (a naive Bayes classifier). */

enum { BYTE_VALUES = 256 };

static const double RARE_BYTE_WEIGHT = 0.01; /* additive smoothing */
static const double PRIOR_BYTES = 256;       /* a few new values must not pass for a new kind */
static const double DAMAGE_BITS_PER_BYTE = 0.25;

static bool is_overwrite(const struct undo_change *c)
{
    return c->is_bad && !c->is_deletion && !c->had_lease;
}

static double bytes_count(double counts[BYTE_VALUES], struct slice value)
{
    for (size_t i = 0; i < value.size; i++)
        counts[value.data[i]]++;
    return (double)value.size;
}

/* Computes how many bits of evidence each byte gives that its value is one of the damaged. */
static void evidence_compute(const struct undo_plan *p, double ret_bits[BYTE_VALUES])
{
    double old[BYTE_VALUES] = { 0 }, new[BYTE_VALUES] = { 0 };
    double old_total = BYTE_VALUES * RARE_BYTE_WEIGHT, new_total = PRIOR_BYTES;
    struct slice last_key = { 0 };
    for (size_t i = 0; i < p->change_count; i++) {
        const struct undo_change *c = &p->changes[i];
        if (!is_overwrite(c))
            continue;
        if (!slice_equal(c->key, last_key)) /* a later one may replace damage */
            old_total += bytes_count(old, c->previous);
        new_total += bytes_count(new, c->value);
        last_key = c->key;
    }
    for (size_t b = 0; b < BYTE_VALUES; b++) {
        double before = (old[b] + RARE_BYTE_WEIGHT) / old_total;
        ret_bits[b] = log2((new[b] + PRIOR_BYTES *before) / new_total / before);
    }
}

static bool resembles_damage(const double bits[BYTE_VALUES], struct slice value)
{
    double sum = 0;
    for (size_t at = 0; at < value.size; at++)
        sum += bits[value.data[at]];
    return sum >= DAMAGE_BITS_PER_BYTE * (double)value.size;
}

static void edits_spare(struct undo_plan *p)
{
    double bits[BYTE_VALUES];
    evidence_compute(p, bits);
    for (size_t i = 0; i < p->change_count; i++) {
        struct undo_change *c = &p->changes[i];
        if (!is_overwrite(c))
            continue;
        c->is_spared = !resembles_damage(bits, c->value);
        if (i > 0 && slice_equal(c[-1].key, c->key) && c[-1].is_bad && !c[-1].is_spared)
            continue; /* it has replaced damage, so its predecessor says nothing */
        /* Tokens and counters may have resembled the damage all along. */
        c->is_spared |= c->previous.size > 0 && resembles_damage(bits, c->previous);
        c->is_spared &= !similarity_is_destroyed(c->previous, c->value);
    }
}

/* ---- the result ---- */

static int change_compare(const void *a, const void *b)
{
    const struct undo_change *x = a, *y = b;
    int order = slice_compare(x->key, y->key);
    return order != 0 ? order : NUMBER_ORDER(x->revision, y->revision);
}

static bool is_reverted(const struct undo_change *c)
{
    return c->is_bad && !c->had_lease && !c->is_spared;
}

/* Adds a key, given its changes in order, unless none of them is in the scope. */
static void key_judge(struct undo_plan *p, const struct undo_change *changes, size_t count)
{
    struct revert_item item = { .key = changes->key };
    struct undo_key key = { 0 };
    bool is_listed = false, is_damaged = false, is_in_run = false;
    for (const struct undo_change *c = changes; c < changes + count; c++) {
        if (is_reverted(c) && !is_in_run) {
            item.value = c->previous;
            key.first_revision = c->revision;
        }
        is_in_run = is_reverted(c) || (is_in_run && c->is_creation && p->scope.has_recreations);
        if (is_in_run) {
            key = (struct undo_key){ UNDO_REVERT, key.first_revision, c->revision, c->is_deletion };
            is_damaged = true;
        } else if (is_damaged) {
            key.verdict = UNDO_CHANGED_SINCE;
        } else if (c->is_bad) {
            item.value = c->previous;
            key.verdict = c->had_lease ? UNDO_LEASED : UNDO_SPARED;
        }
        is_listed |= c->is_bad;
    }
    if (key.is_deleted && changes->is_creation && p->scope.temporary_revision != 0 &&
        changes->revision >= p->scope.temporary_revision)
        key.verdict = UNDO_TEMPORARY;
    p->items[p->count] = item;
    p->keys[p->count] = key;
    p->count += is_listed;
}

bool undo_plan_make(struct undo_plan *p)
{
    free(p->items);
    free(p->keys);
    p->count = 0;
    p->items = calloc(p->change_count + 1, sizeof *p->items);
    p->keys = calloc(p->change_count + 1, sizeof *p->keys);
    if (p->items == NULL || p->keys == NULL)
        return false;
    if (p->change_count > 1)
        qsort(p->changes, p->change_count, sizeof *p->changes, change_compare);
    if (p->scope.spares_edits)
        edits_spare(p);
    for (size_t from = 0, to = 1; from < p->change_count; to++) {
        if (to < p->change_count && slice_equal(p->changes[to].key, p->changes[from].key))
            continue;
        key_judge(p, p->changes + from, to - from);
        from = to;
    }
    return true;
}

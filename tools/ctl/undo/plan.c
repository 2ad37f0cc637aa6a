#include "tools/ctl/undo/plan.h"

#include <stdlib.h>

#include "base/array.h"

enum { CHANGE_OVERHEAD_BYTES = 48 }; /* the tags, lengths and numbers of a compare and a put */

struct undo_pending {
    struct slice key;
    struct undo_change change;
    enum undo_shape shape;
    bool lacks_previous;
};

void undo_plan_init(struct undo_plan *p, const struct undo_options *options)
{
    *p = (struct undo_plan){ .options = *options };
    arena_init(&p->arena, UNDO_BYTES_MAX);
    arena_init(&p->scratch, UNDO_BYTES_MAX);
    map_init(&p->keys, options->seed, UNDO_BYTES_MAX / sizeof(struct undo_key));
}

void undo_plan_done(struct undo_plan *p)
{
    arena_done(&p->arena);
    arena_done(&p->scratch);
    map_done(&p->keys);
    free(p->changes);
    free(p->revisions);
    free(p->events);
    free(p->units);
}

size_t undo_change_bytes(const struct undo_change *c)
{
    return 2 * c->key->name.size + c->previous.size + CHANGE_OVERHEAD_BYTES;
}

/* ---- the history ---- */

static bool scope_has(const struct undo_scope *s, int64_t revision, struct slice user)
{
    return revision >= s->first_revision && revision <= s->last_revision &&
           (s->user.size == 0 || slice_equal(user, s->user));
}

bool undo_plan_may_select(const struct undo_plan *p, int64_t revision, struct slice user)
{
    for (size_t i = 0; i < p->options.scope_count; i++)
        if (scope_has(&p->options.scopes[i], revision, user))
            return true;
    return false;
}

/* Returns NULL for a key that is unknown and not added, or that does not fit. */
static struct undo_key *key_find(struct undo_plan *p, struct slice name, bool adds)
{
    struct undo_key *key;
    uint64_t id = map_key_of(&p->keys, name);
    while ((key = map_get(&p->keys, id)) != NULL && !slice_equal(key->name, name))
        id++;
    if (key != NULL || !adds)
        return key;
    key = arena_zalloc(&p->arena, sizeof *key);
    return key && arena_copy(&p->arena, name, &key->name) && map_put(&p->keys, id, key) ? key
                                                                                        : NULL;
}

/* A range deletion reports its keys in ascending order. */
static enum undo_shape shape_of(const struct undo_pending *events, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (events[i].change.after.exists ||
            (i > 0 && slice_compare(events[i - 1].key, events[i].key) > 0))
            return UNDO_TRANSACTION;
    return count > 1 ? events->shape : UNDO_TRANSACTION;
}

static enum undo_err change_keep(struct undo_plan *p, struct undo_revision *r,
                                 const struct undo_pending *event)
{
    struct undo_change c = event->change;
    if (r->is_selected && event->lacks_previous)
        return UNDO_E_COMPACTED;
    c.key = key_find(p, event->key, r->is_selected);
    if (c.key == NULL)
        return r->is_selected ? UNDO_E_FULL : UNDO_OK;
    if (!ARRAY_RESERVE(p->changes, p->change_capacity, p->change_count + 1) ||
        !arena_copy(&p->arena, r->is_selected ? c.previous : (struct slice){ 0 }, &c.previous))
        return UNDO_E_FULL;
    c.key->last = p->change_count;
    c.key->live_revision = c.after.exists ? c.revision : 0;
    p->changes[p->change_count++] = c;
    r->count++;
    r->bytes += undo_change_bytes(&c);
    return UNDO_OK;
}

/* Only the whole revision shows whether it is selected, and hence which changes matter. */
static enum undo_err revision_end(struct undo_plan *p)
{
    struct undo_revision r = { .first = p->change_count,
                               .shape = shape_of(p->events, p->event_count),
                               .only_creates = true };
    enum undo_err err = UNDO_OK;
    for (size_t i = 0; i < p->event_count; i++)
        r.only_creates &= !p->events[i].change.before.exists;
    r.is_selected = p->has_loss || (p->has_creation && r.only_creates);
    for (size_t i = 0; i < p->event_count && err == UNDO_OK; i++)
        err = change_keep(p, &r, &p->events[i]);
    r.is_complete = r.count == p->event_count;
    p->event_count = 0;
    p->has_loss = p->has_creation = false;
    arena_reset(&p->scratch);
    if (err != UNDO_OK || r.count == 0)
        return err;
    if (!ARRAY_RESERVE(p->revisions, p->revision_capacity, p->revision_count + 1))
        return UNDO_E_FULL;
    p->revisions[p->revision_count++] = r;
    return UNDO_OK;
}

enum undo_err undo_plan_advance(struct undo_plan *p, int64_t revision)
{
    if (revision <= p->known_revision)
        return UNDO_OK;
    p->known_revision = revision;
    return revision_end(p);
}

enum undo_err undo_plan_add(struct undo_plan *p, const struct undo_event *e)
{
    enum undo_err err = undo_plan_advance(p, e->revision - 1);
    if (err != UNDO_OK)
        return err;
    struct undo_pending event = {
        .change = { .revision = e->revision,
                    .before = { .exists = e->version != 1, .lease = e->previous_lease },
                    .after = { e->version != 0, e->lease, hash_bytes(p->options.seed, e->value) } },
        .shape = e->shape,
        .lacks_previous = e->version != 1 && !e->has_previous,
    };
    struct slice previous = { 0 };
    for (size_t i = 0; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        if (!scope_has(s, e->revision, e->user))
            continue;
        previous = e->previous;
        if (!slice_has_prefix(e->key, s->prefix))
            continue;
        p->has_creation |= e->version == 1;
        p->has_loss |= e->version == 0 ? s->has_deletions : e->version > 1 && s->has_overwrites;
    }
    event.change.before.value_hash = hash_bytes(p->options.seed, previous);
    if (!ARRAY_RESERVE(p->events, p->event_capacity, p->event_count + 1) ||
        !arena_copy(&p->scratch, e->key, &event.key) ||
        !arena_copy(&p->scratch, previous, &event.change.previous))
        return UNDO_E_FULL;
    p->events[p->event_count++] = event;
    return UNDO_OK;
}

/* ---- what has been reverted already ---- */

/* A key may come back without its lease. */
static bool state_restores(struct undo_state now, struct undo_state old)
{
    return now.exists == old.exists &&
           (!now.exists ||
            (now.value_hash == old.value_hash && (now.lease == 0 || now.lease == old.lease)));
}

/* Unless the operator wants a creation reverted, deleting its key is a loss like any other. */
static bool change_is_wanted(const struct undo_plan *p, const struct undo_change *c)
{
    return c->unit != UNDO_NONE && p->units[c->unit].verdict != UNDO_ONLY_CREATES;
}

static bool change_is_top(const struct undo_plan *p, const struct undo_change *c)
{
    return c->key->top == (size_t)(c - p->changes);
}

/* Whether the revision restores whole units, and does nothing else. */
static bool revision_is_revert(const struct undo_plan *p, const struct undo_revision *r)
{
    size_t covered = 0;
    for (size_t i = r->first; i < r->first + r->count; i++) {
        if (p->changes[i].key->top == UNDO_NONE)
            return false;
        const struct undo_change *top = &p->changes[p->changes[i].key->top];
        if (!change_is_wanted(p, top) || !state_restores(p->changes[i].after, top->before))
            return false;
        const struct undo_unit *u = &p->units[top->unit];
        if (top != u->changes)
            continue;
        for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++)
            if (!change_is_top(p, c) || c->key->last < r->first)
                return false;
        covered += u->count;
    }
    return r->is_complete && covered == r->count;
}

static bool is_too_large(const struct undo_plan *p, const struct undo_revision *r)
{
    return r->count > 1 && (r->count > p->limits.ops || r->bytes > p->limits.bytes);
}

static bool is_split(const struct undo_plan *p, const struct undo_revision *r)
{
    if (r->shape == UNDO_CONTIGUOUS)
        return p->options.splits || r->count > p->limits.ops;
    return r->shape == UNDO_RANGE_DELETION || (p->options.splits && is_too_large(p, r));
}

static bool revision_push(struct undo_plan *p, struct undo_revision *r)
{
    bool is_unwanted = r->only_creates && !p->options.with_created;
    size_t unit_changes = !is_unwanted && is_split(p, r) ? 1 : r->count;
    for (size_t i = 0; i < r->count; i++) {
        struct undo_change *c = &p->changes[r->first + i];
        if (r->is_selected && i % unit_changes == 0) {
            if (!ARRAY_RESERVE(p->units, p->unit_capacity, p->unit_count + 1))
                return false;
            p->units[p->unit_count++] =
                (struct undo_unit){ .revision = r,
                                    .changes = c,
                                    .count = unit_changes,
                                    .verdict = is_unwanted ? UNDO_ONLY_CREATES : UNDO_PENDING };
        }
        c->unit = r->is_selected ? p->unit_count - 1 : UNDO_NONE;
        c->below = c->key->top;
        c->key->top = r->first + i;
    }
    return true;
}

static bool stacks_build(struct undo_plan *p)
{
    p->unit_count = 0;
    for (size_t i = 0; i < p->change_count; i++) {
        p->changes[i].key->top = UNDO_NONE;
        p->changes[i].key->last = 0;
        p->changes[i].key->is_back = false;
    }
    for (size_t n = 0; n < p->revision_count; n++) {
        struct undo_revision *r = &p->revisions[n];
        for (size_t i = r->first; i < r->first + r->count; i++)
            p->changes[i].key->last = i;
        r->is_revert = revision_is_revert(p, r);
        if (!r->is_revert && !revision_push(p, r))
            return false;
        for (size_t i = r->first; r->is_revert && i < r->first + r->count; i++) {
            const struct undo_change *top = &p->changes[p->changes[i].key->top];
            p->units[top->unit].verdict = UNDO_DONE;
            top->key->top = top->below;
        }
    }
    return true;
}

/* ---- what can be reverted ---- */

static void unit_decide(const struct undo_plan *p, struct undo_unit *u)
{
    bool is_leased = false;
    for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++) {
        is_leased |= c->before.lease != 0;
        if (u->blocked_key == NULL && !change_is_top(p, c)) {
            u->blocked_key = c->key;
            u->blocking_revision = p->changes[c->key->top].revision;
        }
    }
    if (u->count > 1 && is_too_large(p, u->revision))
        u->verdict = UNDO_TOO_LARGE;
    else if (u->blocked_key != NULL)
        u->verdict = UNDO_CHANGED_SINCE;
    else if (is_leased && !p->options.with_leased)
        u->verdict = UNDO_LEASED;
    for (size_t i = 0; u->verdict == UNDO_PENDING && i < u->count; i++)
        u->changes[i].key->top = u->changes[i].below;
}

static bool unit_is_left(const struct undo_unit *u)
{
    return u->verdict >= UNDO_CHANGED_SINCE;
}

/* A unit needs no revert if its keys have been repaired in another way, such as by `restore
 * --prefix`: each has its value from before that change, or before the unbroken run of selected
 * changes that led to it. */
static void repairs_find(struct undo_plan *p)
{
    for (size_t n = 0; n < p->revision_count; n++) {
        const struct undo_revision *r = &p->revisions[n];
        for (size_t i = r->first; !r->is_revert && i < r->first + r->count; i++) {
            struct undo_change *c = &p->changes[i];
            if (c->unit != UNDO_NONE && !unit_is_left(&p->units[c->unit]))
                continue;
            const struct undo_change *top = &p->changes[c->key->top];
            bool has_lost_lease = top->unit != UNDO_NONE && top->after.lease != c->before.lease;
            c->is_back = c->key->is_back =
                change_is_wanted(p, c) &&
                (c->key->is_back || (state_restores(top->after, c->before) && !has_lost_lease));
        }
    }
    for (size_t n = 0; n < p->unit_count; n++) {
        struct undo_unit *u = &p->units[n];
        bool is_back = unit_is_left(u);
        for (size_t i = 0; is_back && i < u->count; i++)
            is_back = u->changes[i].is_back;
        if (is_back)
            u->verdict = UNDO_DONE;
    }
}

/* A revert no longer counts once later writes have repeated the unit's deletions and overwrites. */
static void repeats_find(struct undo_plan *p)
{
    for (struct undo_unit *u = p->units; u < p->units + p->unit_count; u++) {
        const struct undo_change *repeat = NULL, *c = u->changes;
        for (; u->verdict == UNDO_DONE && c < u->changes + u->count; c++) {
            const struct undo_change *top = c->key->top != UNDO_NONE ? &p->changes[c->key->top] : c;
            if (!c->before.exists)
                continue;
            if (top <= c || top->unit != UNDO_NONE || !state_restores(top->after, c->after) ||
                state_restores(top->after, c->before))
                break;
            repeat = top;
        }
        if (repeat != NULL && c == u->changes + u->count) {
            u->verdict = UNDO_CHANGED_SINCE;
            u->blocked_key = repeat->key;
            u->blocking_revision = repeat->revision;
        }
    }
}

/* The shape costs a request, and is irrelevant to a unit that can simply be reverted. */
static bool shape_matters(const struct undo_plan *p, const struct undo_unit *u)
{
    if (u->revision->shape != UNDO_UNCHECKED || u->verdict == UNDO_DONE)
        return false;
    for (size_t i = 0; i < u->count; i++)
        if (&p->changes[u->changes[i].key->last] != &u->changes[i])
            return true;
    return unit_is_left(u);
}

static bool shape_check(const struct undo_plan *p, struct undo_revision *r,
                        undo_range_check_fn *check, void *owner)
{
    const struct undo_change *first = &p->changes[r->first], *last = first + r->count - 1;
    bool is_empty;
    if (!check(owner, first->key->name, last->key->name, first->revision, &is_empty))
        return false;
    r->shape = is_empty ? UNDO_CONTIGUOUS : UNDO_TRANSACTION;
    return true;
}

enum undo_err undo_plan_make(struct undo_plan *p, undo_range_check_fn *check, void *owner)
{
    ASSERT(p->event_count == 0);
    for (bool is_stale = true; is_stale;) {
        is_stale = false;
        if (!stacks_build(p))
            return UNDO_E_FULL;
        for (size_t n = p->unit_count; n-- > 0;) {
            struct undo_unit *u = &p->units[n];
            if (u->verdict == UNDO_PENDING)
                unit_decide(p, u);
            if (!shape_matters(p, u))
                continue;
            if (!shape_check(p, u->revision, check, owner))
                return UNDO_E_CLUSTER;
            is_stale |= is_split(p, u->revision);
        }
    }
    repairs_find(p);
    repeats_find(p);
    return UNDO_OK;
}

size_t undo_plan_losses_left(const struct undo_plan *p)
{
    size_t count = 0;
    for (size_t n = 0; n < p->unit_count; n++)
        for (size_t i = 0; unit_is_left(&p->units[n]) && i < p->units[n].count; i++)
            count += p->units[n].changes[i].before.exists;
    return count;
}

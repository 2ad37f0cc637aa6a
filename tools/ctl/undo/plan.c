#include "tools/ctl/undo/plan.h"

#include <stdlib.h>

#include "base/array.h"
#include "tools/ctl/backup/lock_key.h"

enum { CHANGE_OVERHEAD_BYTES = 60 }; /* the tags, lengths and numbers of a compare and a put */

struct undo_pending {
    struct slice key;
    struct undo_change change;
    enum undo_shape shape;
    bool lacks_previous;
    bool ends_lease;
};

void undo_plan_init(struct undo_plan *p, const struct undo_options *options)
{
    *p = (struct undo_plan){ .options = *options };
    arena_init(&p->arena, UNDO_BYTES_MAX);
    arena_init(&p->scratch, UNDO_BYTES_MAX);
    map_init(&p->keys, options->seed, UNDO_BYTES_MAX / sizeof(struct undo_key));
    map_init(&p->leases, options->seed, UNDO_BYTES_MAX / sizeof(struct undo_key));
}

void undo_plan_done(struct undo_plan *p)
{
    arena_done(&p->arena);
    arena_done(&p->scratch);
    map_done(&p->keys);
    map_done(&p->leases);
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

bool undo_scope_has(const struct undo_scope *s, int64_t revision)
{
    return revision >= s->first_revision && revision <= s->last_revision;
}

static bool scope_has_event(const struct undo_scope *s, const struct undo_event *e)
{
    return undo_scope_has(s, e->revision) && (s->user.size == 0 || slice_equal(e->user, s->user));
}

bool undo_plan_may_select(const struct undo_plan *p, const struct undo_event *e)
{
    for (size_t i = 0; i < p->options.scope_count; i++)
        if (scope_has_event(&p->options.scopes[i], e))
            return !e->is_repair || p->options.with_repairs;
    return false;
}

/* Returns NULL if it does not fit. */
static struct undo_lease *lease_find(struct undo_plan *p, int64_t id)
{
    struct undo_lease *lease = map_get(&p->leases, (uint64_t)id);
    if (lease != NULL)
        return lease;
    lease = arena_alloc(&p->arena, sizeof *lease);
    if (lease == NULL || !map_put(&p->leases, (uint64_t)id, lease))
        return NULL;
    *lease = (struct undo_lease){ .id = id };
    return lease;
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
    c.key = key_find(p, event->key, r->is_selected);
    if (c.key == NULL)
        return r->is_selected ? UNDO_E_FULL : UNDO_OK;
    if (!ARRAY_RESERVE(p->changes, p->change_capacity, p->change_count + 1) ||
        !arena_copy(&p->arena, r->is_selected ? c.previous : (struct slice){ 0 }, &c.previous))
        return UNDO_E_FULL;
    if (r->is_selected && c.before.lease != 0) {
        c.key->is_lock |= lock_key_is(c.key->name, c.before.lease);
        if ((c.lease = lease_find(p, c.before.lease)) == NULL)
            return UNDO_E_FULL;
    }
    c.is_expiry = event->ends_lease && !r->is_selected && p->changes[c.key->last].is_overwrite;
    c.is_overwrite = r->is_selected && c.before.exists && c.after.exists;
    c.key->last = p->change_count;
    c.key->live_revision = c.after.exists ? c.revision : 0;
    p->changes[p->change_count++] = c;
    r->count++;
    r->bytes += undo_change_bytes(&c);
    return UNDO_OK;
}

void undo_plan_rewind(struct undo_plan *p)
{
    p->event_count = 0;
    p->has_loss = p->has_creation = false;
    arena_reset(&p->scratch);
}

/* Only the whole revision shows whether it is selected, and hence which changes matter. */
static enum undo_err revision_end(struct undo_plan *p)
{
    struct undo_revision r = { .first = p->change_count,
                               .shape = shape_of(p->events, p->event_count),
                               .only_creates = true,
                               .is_repair = p->is_repair };
    enum undo_err err = UNDO_OK;
    bool lacks_previous = false;
    for (size_t i = 0; i < p->event_count; i++) {
        r.only_creates &= !p->events[i].change.before.exists;
        lacks_previous |= p->events[i].lacks_previous;
    }
    r.is_selected = p->has_loss || (p->has_creation && r.only_creates);
    if (r.is_selected && r.is_repair && !p->options.with_repairs) {
        r.is_selected = false;
        p->repairs_skipped++;
    }
    if (r.is_selected && lacks_previous)
        return UNDO_E_COMPACTED;
    for (size_t i = 0; i < p->event_count && err == UNDO_OK; i++)
        err = change_keep(p, &r, &p->events[i]);
    r.is_complete = r.count == p->event_count;
    undo_plan_rewind(p);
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
    enum undo_err err = revision_end(p);
    if (err == UNDO_OK)
        p->known_revision = revision;
    return err;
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
        .ends_lease = e->ends_lease,
        .lacks_previous = e->version != 1 && !e->has_previous,
    };
    struct slice previous = { 0 };
    p->is_repair = e->is_repair;
    for (size_t i = 0; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        if (!scope_has_event(s, e))
            continue;
        previous = e->previous;
        event.change.is_young |= e->previous_created >= s->first_revision;
        if (!slice_has_prefix(e->key, s->prefix))
            continue;
        p->has_creation |= e->version == 1;
        p->has_loss |= e->version != 1;
    }
    event.change.before.value_hash = hash_bytes(p->options.seed, previous);
    if (!ARRAY_RESERVE(p->events, p->event_capacity, p->event_count + 1) ||
        !arena_copy(&p->scratch, e->key, &event.key) ||
        !arena_copy(&p->scratch, previous, &event.change.previous))
        return UNDO_E_FULL;
    p->events[p->event_count++] = event;
    return UNDO_OK;
}

/* ---- leases and locks ---- */

/* Whether the key would be gone by now, had the change not happened. */
static bool would_have_expired(const struct undo_plan *p, const struct undo_change *c)
{
    return c->lease != NULL && c->lease->has_ended &&
           (c->key->is_lock || !p->options.detaches_leases);
}

/* An overwrite that took a key off its lease has kept it alive, so its revert is a deletion. */
enum undo_action undo_change_action(const struct undo_plan *p, const struct undo_change *c)
{
    if (c->is_moot)
        return UNDO_SKIP;
    if (!would_have_expired(p, c))
        return c->before.exists ? UNDO_PUT : UNDO_DELETE;
    return c->after.exists && c->after.lease != c->before.lease ? UNDO_DELETE : UNDO_SKIP;
}

/* Call for the changes of a key newest first. A lock that still exists is repaired like any other
 * key, because it has kept its place in the queue. */
static void moot_decide(const struct undo_plan *p, struct undo_change *c, bool is_selected)
{
    struct undo_key *key = c->key;
    c->is_moot = c->is_expiry;
    if (is_selected && !c->before.exists)
        c->is_moot = (key->is_next_moot && key->is_gone) || lock_key_is(key->name, c->after.lease);
    else if (is_selected)
        c->is_moot =
            undo_change_action(p, c) == UNDO_SKIP ||
            ((key->is_lock || would_have_expired(p, c)) && (key->is_gone || !c->after.exists));
    key->is_gone |= !c->after.exists && (!is_selected || c->is_moot);
    key->is_next_moot = c->is_moot;
}

static void moot_find(struct undo_plan *p)
{
    for (size_t i = 0; i < p->change_count; i++)
        p->changes[i].key->is_gone = p->changes[i].key->is_next_moot = false;
    for (size_t n = p->revision_count; n-- > 0;) {
        struct undo_revision *r = &p->revisions[n];
        bool deletes_old = false, deletes_young = false;
        for (size_t i = r->first; i < r->first + r->count; i++) {
            struct undo_change *c = &p->changes[i];
            moot_decide(p, c, r->is_selected);
            deletes_old |= !c->after.exists && !c->is_young;
            deletes_young |= !c->after.exists && c->is_young && !c->is_moot;
        }
        r->is_short_lived = deletes_young && !deletes_old;
    }
}

/* ---- what has been reverted already ---- */

static bool state_equals(struct undo_state a, struct undo_state b)
{
    return a.exists == b.exists &&
           (!a.exists || (a.value_hash == b.value_hash && a.lease == b.lease));
}

/* Once its lease has ended, a key may also be gone, or be back without it. */
static bool state_restores(const struct undo_plan *p, struct undo_state now,
                           const struct undo_change *c)
{
    if (c->lease != NULL && c->lease->has_ended && now.lease == 0)
        return now.exists ? now.value_hash == c->before.value_hash && !state_equals(now, c->after)
                          : c->after.exists && would_have_expired(p, c);
    return state_equals(now, c->before);
}

/* Unless the operator wants a creation reverted, deleting its key is a loss like any other. */
static bool change_is_wanted(const struct undo_plan *p, const struct undo_change *c)
{
    return c->unit != UNDO_NONE && p->units[c->unit].verdict != UNDO_ONLY_CREATES;
}

/* Returns the newest change on the key's stack that is not moot. There must be one. */
static const struct undo_change *top_of(const struct undo_plan *p, const struct undo_key *key)
{
    const struct undo_change *top = &p->changes[key->top];
    while (top->is_moot)
        top = &p->changes[top->below];
    return top;
}

static bool change_is_top(const struct undo_plan *p, const struct undo_change *c)
{
    return top_of(p, c->key) == c;
}

/* Returns the change that a write reverts, or UNDO_NONE. An earlier run may or may not have
 * reverted those that are moot now. */
static size_t match_find(const struct undo_plan *p, const struct undo_change *write)
{
    for (size_t at = write->key->top; at != UNDO_NONE; at = p->changes[at].below) {
        if (change_is_wanted(p, &p->changes[at]) &&
            state_restores(p, write->after, &p->changes[at]))
            return at;
        if (!p->changes[at].is_moot)
            break;
    }
    return UNDO_NONE;
}

/* Whether the revision restores whole units, and does nothing else. A repair may also belong to a
 * wider selection. Sets each key's match. */
static bool revision_is_revert(const struct undo_plan *p, const struct undo_revision *r)
{
    if (!r->is_complete && !r->is_repair)
        return false;
    for (size_t i = r->first; i < r->first + r->count; i++)
        if ((p->changes[i].key->match = match_find(p, &p->changes[i])) == UNDO_NONE)
            return false;
    for (size_t i = r->first; i < r->first + r->count; i++) {
        struct undo_unit *u = &p->units[p->changes[p->changes[i].key->match].unit];
        if (u->checked == r)
            continue;
        u->checked = r;
        for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++)
            if (!c->is_moot && (c->key->last < r->first || &p->changes[c->key->match] != c))
                return false;
    }
    return true;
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
            const struct undo_change *top = &p->changes[p->changes[i].key->match];
            p->units[top->unit].verdict = UNDO_DONE;
            top->key->top = top->below;
        }
    }
    return true;
}

/* ---- what can be reverted ---- */

static void unit_decide(const struct undo_plan *p, struct undo_unit *u)
{
    bool is_moot = true;
    for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++) {
        if (c->is_moot)
            continue;
        is_moot = false;
        if (u->blocked_key == NULL && !change_is_top(p, c)) {
            u->blocked_key = c->key;
            u->blocking_revision = top_of(p, c->key)->revision;
        }
    }
    if (is_moot)
        u->verdict = UNDO_DONE;
    else if (u->revision->is_short_lived && p->options.short_lived != UNDO_SHORT_RESTORE)
        u->verdict = UNDO_SHORT_LIVED;
    else if (u->count > 1 && is_too_large(p, u->revision))
        u->verdict = UNDO_TOO_LARGE;
    else if (u->blocked_key != NULL)
        u->verdict = UNDO_CHANGED_SINCE;
    for (size_t i = 0; u->verdict == UNDO_PENDING && i < u->count; i++)
        if (!u->changes[i].is_moot)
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
            if (c->is_moot || (c->unit != UNDO_NONE && !unit_is_left(&p->units[c->unit])))
                continue;
            const struct undo_change *top = &p->changes[c->key->top];
            c->is_back = c->key->is_back =
                change_is_wanted(p, c) && (c->key->is_back || state_restores(p, top->after, c));
        }
    }
    for (size_t n = 0; n < p->unit_count; n++) {
        struct undo_unit *u = &p->units[n];
        bool is_back = unit_is_left(u);
        for (size_t i = 0; is_back && i < u->count; i++)
            is_back = u->changes[i].is_back || u->changes[i].is_moot;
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
            if (!c->before.exists || c->is_moot)
                continue;
            if (top <= c || top->unit != UNDO_NONE || !state_equals(top->after, c->after) ||
                state_restores(p, top->after, c))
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
    moot_find(p);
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

bool undo_unit_is_unsettled(const struct undo_plan *p, const struct undo_unit *u)
{
    return unit_is_left(u) && u->verdict != UNDO_ONLY_CREATES &&
           (u->verdict != UNDO_SHORT_LIVED || p->options.short_lived == UNDO_SHORT_UNDECIDED);
}

size_t undo_plan_losses_left(const struct undo_plan *p)
{
    size_t count = 0;
    for (const struct undo_unit *u = p->units; u < p->units + p->unit_count; u++)
        for (size_t i = 0; undo_unit_is_unsettled(p, u) && i < u->count; i++)
            count += u->changes[i].before.exists && !u->changes[i].is_moot;
    return count;
}

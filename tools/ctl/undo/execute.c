#include "tools/ctl/undo/execute.h"

#include "base/number.h"

struct execution {
    const struct undo_plan *plan;
    undo_write_fn *write;
    void *owner;
    size_t batch; /* counts from 1 */
    struct undo_limits used;
};

static void unit_leave(struct undo_unit *u, enum undo_verdict verdict)
{
    u->verdict = verdict;
    for (size_t i = 0; i < u->count; i++)
        if (!u->changes[i].is_moot)
            u->changes[i].key->blocking_revision = u->changes[i].revision;
}

static void unit_commit(const struct undo_plan *p, struct undo_unit *u, int64_t revision)
{
    u->verdict = UNDO_REVERTED;
    for (size_t i = 0; i < u->count; i++) {
        enum undo_action action = undo_change_action(p, &u->changes[i]);
        if (action != UNDO_SKIP)
            u->changes[i].key->live_revision = action == UNDO_PUT ? revision : 0;
    }
}

/* A transaction that has no effect is repeated unit by unit. */
static bool units_write(struct execution *e, struct undo_unit *units, size_t count)
{
    int64_t revision = 0;
    enum undo_write result = e->write(e->owner, units, count, &revision);
    if (result == UNDO_WRITE_FAILED)
        return false;
    for (size_t n = count; n-- > 0;) {
        struct undo_unit *u = &units[n];
        if (u->verdict != UNDO_PENDING)
            continue;
        if (result == UNDO_WRITE_OK)
            unit_commit(e->plan, u, revision);
        else if (count == 1)
            unit_leave(u, result == UNDO_WRITE_CONFLICT ? UNDO_CHANGED_SINCE : UNDO_REJECTED);
        else if (!units_write(e, u, 1))
            return false;
    }
    return true;
}

/* Adds the unit to the batch, unless it is blocked. Returns false if it must wait for the next. */
static bool batch_add(struct execution *e, struct undo_limits limits, struct undo_unit *u)
{
    struct undo_limits used = { e->used.ops + u->count, e->used.bytes };
    for (const struct undo_change *c = u->changes; c < u->changes + u->count; c++) {
        if (c->is_moot)
            continue;
        if (c->key->batch == e->batch)
            return false;
        if (c->key->blocking_revision != 0) {
            u->blocked_key = c->key;
            u->blocking_revision = c->key->blocking_revision;
            unit_leave(u, UNDO_CHANGED_SINCE);
            return true;
        }
        used.bytes += undo_change_bytes(c);
    }
    if (e->used.ops > 0 && (used.ops > limits.ops || used.bytes > limits.bytes))
        return false;
    for (size_t i = 0; i < u->count; i++)
        u->changes[i].key->batch = e->batch;
    e->used = used;
    return true;
}

bool undo_execute(struct undo_plan *p, undo_write_fn *write, void *owner)
{
    const struct undo_limits limits = { min_u64(p->limits.ops, UNDO_BATCH_KEYS),
                                        min_u64(p->limits.bytes, UNDO_BATCH_BYTES) };
    struct execution e = { .plan = p, .write = write, .owner = owner };
    for (size_t end = p->unit_count, from = end; end > 0; end = from) {
        e.batch++;
        e.used = (struct undo_limits){ 0 };
        while (from > 0 && (p->units[from - 1].verdict != UNDO_PENDING ||
                            batch_add(&e, limits, &p->units[from - 1])))
            from--;
        if (e.used.ops > 0 && !units_write(&e, p->units + from, end - from))
            return false;
    }
    return true;
}

/* Counts the live keys of an interval. */
#include "base/assert.h"
#include "storage/tree/count_internal.h"

/* The row whose block comes next, and the number of keys counted before it. */
struct counting {
    struct count_tree_reader *reader;
    const struct key_interval *keys;
    uint64_t count;
    struct count_row row;
    bool in_budget; /* false: the step budget ran out */
};

static bool steps_spend(struct counting *c, uint64_t steps)
{
    uint64_t *left = &c->reader->steps_left;
    c->in_budget = *left >= steps;
    *left -= c->in_budget ? steps : *left;
    return c->in_budget;
}

static enum store_err count_add(struct counting *c, uint64_t count)
{
    return __builtin_add_overflow(c->count, count, &c->count) ? STORE_E_CORRUPT : STORE_OK;
}

/* Counts live keys one by one, from `from` up to the end of `to`. Stops at `count_max`, the number
 * known to exist, because many tombstones may follow the last one. */
static enum store_err keys_walk(struct counting *c, struct slice from,
                                const struct key_interval *to, uint64_t count_max)
{
    struct kv_record record;
    bool found;
    uint64_t live = 0;
    key_index_cursor_end_at(c->reader->keys, to);
    enum store_err err = key_index_cursor_seek(c->reader->keys, from, &record, &found);
    while (err == STORE_OK) {
        bool counts = found && live < count_max && key_interval_ends_after(to, record.key);
        uint64_t layers = key_index_cursor_take_layers(c->reader->keys);
        if (!steps_spend(c, counts + layers * COUNT_TREE_LAYER_STEPS) || !counts)
            break;
        live += !record.tombstone;
        if (live < count_max)
            err = key_index_cursor_next(c->reader->keys, &record, &found);
    }
    return err == STORE_OK ? count_add(c, live) : err;
}

/* Moves to the row of the same boundary on another level. */
static enum store_err level_change(struct counting *c, int level)
{
    struct slice boundary = c->row.boundary;
    bool found;
    enum store_err err = count_row_seek(c->reader->rows, level, boundary, &c->row, &found);
    if (err == STORE_OK && (!found || !slice_equal(c->row.boundary, boundary)))
        return STORE_E_CORRUPT;
    return err;
}

/* Counts whole blocks, starting at the boundary of c->row, which is before the end. Moves up where
 * the boundary has a higher level, forward while blocks end within the interval, and then down. It
 * never moves up again, because the next block of the level above extends past the end. */
static enum store_err blocks_walk(struct counting *c)
{
    bool may_ascend = true;
    for (;;) {
        enum store_err err;
        if (may_ascend && c->row.boundary_level > c->row.level) {
            err = level_change(c, c->row.boundary_level);
            if (err != STORE_OK)
                return err;
        }
        if (!steps_spend(c, 1))
            return STORE_OK;
        struct count_row next;
        bool has_next;
        err = count_row_next(c->reader->rows, &c->row, &next, &has_next);
        if (err != STORE_OK)
            return err;
        bool ends = !has_next || !key_interval_ends_after(c->keys, next.boundary);
        bool is_whole =
            !ends || (has_next ? slice_equal(next.boundary, c->keys->end) : c->keys->end_is_open);
        if (is_whole) {
            err = count_add(c, c->row.count);
            if (err != STORE_OK || ends)
                return err;
            c->row = next;
            continue;
        }
        may_ascend = false;
        if (c->row.level == 0)
            return keys_walk(c, c->row.boundary, c->keys, c->row.count);
        err = level_change(c, c->row.level - 1);
        if (err != STORE_OK)
            return err;
    }
}

enum store_err count_tree_count(struct count_tree_reader *r, const struct key_interval *keys,
                                uint64_t *ret_count, bool *ret_known)
{
    ASSERT(!key_interval_is_empty(keys));
    struct counting c = { .reader = r, .keys = keys, .in_budget = true };
    struct slice prefix = keys->start;
    if (prefix.size > COUNT_TREE_BOUNDARY_BYTES_MAX)
        /* a boundary equal to this precedes the start */
        prefix.size = COUNT_TREE_BOUNDARY_BYTES_MAX;
    bool found;
    enum store_err err = count_row_seek(r->rows, 0, prefix, &c.row, &found);
    if (err == STORE_OK && found && slice_compare(c.row.boundary, keys->start) < 0)
        err = count_row_next(r->rows, &c.row, &c.row, &found);
    if (err != STORE_OK)
        return err;
    bool is_inside = found && key_interval_ends_after(keys, c.row.boundary);
    if (!is_inside || !slice_equal(c.row.boundary, keys->start)) {
        struct key_interval first = *keys;
        if (is_inside) {
            first.end = c.row.boundary;
            first.end_is_open = false;
        }
        err = keys_walk(&c, keys->start, &first, UINT64_MAX);
    }
    if (err == STORE_OK && c.in_budget && is_inside)
        err = blocks_walk(&c);
    *ret_count = c.count;
    *ret_known = c.in_budget;
    return err;
}

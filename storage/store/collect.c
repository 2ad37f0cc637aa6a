/* Collection returns the space of dead rows. A pass reads the summaries of both block trees in
 * order, and rewrites a run of adjacent blocks where that frees enough of them. No row changes, so
 * neither readers nor recovery notice. The position lives only in memory. */
#include "base/number.h"
#include "storage/store/write.h"
#include "storage/tree/key_index_write.h"
#include "storage/tree/rev_write.h"

enum : uint32_t {
    RUN_MAX = 16,
    BYTES_PER_COST = 2048, /* a rewrite's cost against the flush's budget */
};

/* The share of a run's blocks that its rewrite must free. */
static const int64_t gain_percent[] = {
    [STORE_COLLECT_CHEAP] = 40,
    [STORE_COLLECT_THOROUGH] = 6,
    [STORE_COLLECT_PURGE] = 6,
};

void store_collect_begin(struct store *s, enum store_collect_effort effort)
{
    if (s->collect.is_pending && s->collect.effort > effort)
        effort = s->collect.effort;
    s->collect = (struct store_collect){ .is_pending = true, .effort = effort };
}

struct run {
    uint32_t count; /* of ranges to rewrite; 0: the first stays as it is */
    struct block_position last;
};

static uint64_t packed_bytes(const struct store *s, const struct block_range *range)
{
    return s->collect.is_in_keys ? key_block_packed_bytes(range) : rev_block_packed_bytes(range);
}

/* Chooses the run that begins at `range` and gains the most. */
static enum store_err run_choose(const struct store *s, MDB_cursor *cursor,
                                 struct block_range range, struct run *ret_run)
{
    const int64_t percent = gain_percent[s->collect.effort];
    const uint64_t capacity = s->block_bytes;
    const bool purges = s->collect.effort == STORE_COLLECT_PURGE;
    bool is_sparse = 100 * (int64_t)packed_bytes(s, &range) <= (100 - percent) * (int64_t)capacity;
    *ret_run = (struct run){ .last = block_position_copy(range.last) };
    if (!is_sparse && !(purges && range.dead_bytes > 0))
        return STORE_OK;
    uint64_t live_bytes = 0;
    int64_t blocks = 0;
    int64_t best = -1;
    for (uint32_t count = 1;; count++) {
        live_bytes += packed_bytes(s, &range);
        blocks += range.block.size > 0;
        int64_t freed = blocks - (int64_t)((live_bytes + capacity - 1) / capacity);
        int64_t surplus = 100 * freed - percent * blocks;
        if ((freed > 0 && surplus > best) || (purges && range.dead_bytes > 0)) {
            best = surplus > best ? surplus : best;
            *ret_run = (struct run){ .count = count, .last = block_position_copy(range.last) };
        }
        if (count == RUN_MAX || block_range_is_last(&range))
            return STORE_OK;
        enum store_err err = block_tree_next(cursor, range.last, &range);
        if (err != STORE_OK)
            return err;
    }
}

static enum store_err run_find(const struct store_writer *w, struct run *ret_run,
                               struct block_position *ret_first)
{
    const struct store *s = w->store;
    const struct store_collect *c = &s->collect;
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(w->txn, c->is_in_keys ? s->trees.key.blocks : s->trees.rev, &cursor);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    struct block_range range;
    enum store_err err = block_tree_find(cursor, block_position_slice(&c->at), &range);
    if (err == STORE_OK && c->is_past && slice_equal(range.last, block_position_slice(&c->at)))
        err = block_tree_next(cursor, range.last, &range);
    if (err == STORE_OK) {
        *ret_first = block_position_copy(range.last);
        err = run_choose(s, cursor, range, ret_run);
    }
    mdb_cursor_close(cursor);
    return err;
}

static enum store_err run_rewrite(struct store_writer *w, struct slice first, uint32_t count)
{
    const struct store *s = w->store;
    enum store_err err = store_writer_reserve(w, count * s->block_bytes);
    if (err != STORE_OK)
        return err;
    return s->collect.is_in_keys
               ? key_index_rewrite(w->txn, s->trees.key, s->block_bytes, first, count, nullptr, 0)
               : rev_tree_rewrite(w->txn, s->trees.rev, s->block_bytes, first, count);
}

/* A run's last block is usually left partly empty, so the next run may begin with it. */
enum store_err store_collect_step(struct store_writer *w, uint64_t *cost)
{
    struct store_collect *c = &w->store->collect;
    struct block_position first;
    struct run run = {};
    enum store_err err = run_find(w, &run, &first);
    if (err == STORE_OK && run.count > 0)
        err = run_rewrite(w, block_position_slice(&first), run.count);
    if (err != STORE_OK)
        return err;
    *cost += 1 + run.count * w->store->block_bytes / BYTES_PER_COST;
    c->at = run.last;
    c->is_past = run.count <= 1;
    c->range_count += run.count - !c->is_past + (run.count == 0);
    if (block_range_is_last(&(struct block_range){ .last = block_position_slice(&run.last) })) {
        c->is_pending = !c->is_in_keys;
        c->is_in_keys = true;
        c->at.size = 0;
    }
    return STORE_OK;
}

enum store_err store_collect(struct store_writer *w, uint64_t cost_max)
{
    const struct store_collect *c = &w->store->collect;
    if (!c->is_pending)
        return STORE_OK;
    uint64_t cost = 0;
    enum store_err err = store_writer_renew(w);
    while (err == STORE_OK && c->is_pending && cost <= cost_max) {
        err = store_collect_step(w, &cost);
        if (store_cleanup_is_overdue(w))
            break;
    }
    return err == STORE_OK ? store_writer_commit(w) : err;
}

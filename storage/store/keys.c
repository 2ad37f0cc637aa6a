/* Writes records to the key index: with a rewrite of their blocks, or to the delta. */
#include <stdlib.h>

#include "base/number.h"
#include "storage/store/write.h"
#include "storage/tree/key_index_write.h"

/* A block whose new rows fall into two batches is considered twice, so they span many blocks. */
constexpr size_t BATCH_RECORDS_MAX = 16384;

/* Returns the run of the delta that a change belongs to. A run covers KEY_TREE_RUN_MAX consecutive
 * revisions. An unpublished change gets its own run, because it is written again after a crash and
 * runs must not overlap. */
static int64_t run_of(int64_t revision, int64_t published)
{
    return revision <= published ? revision / KEY_TREE_RUN_MAX : INT64_MAX;
}

/* Adjacent rows share leaves, which may be half full after a split. Any other row may dirty a leaf
 * of its own. */
static enum store_err run_put(struct store_writer *w, const struct kv_record *records, size_t count)
{
    constexpr uint64_t ROW_OVERHEAD_BYTES = 64; /* its key, and its share of the branch page */
    enum store_err err = STORE_OK;
    if (w->delta.cursor == nullptr)
        err = key_tree_writer_open(&w->delta, w->txn, w->store->trees.key.delta);
    bool is_adjacent = false;
    size_t row_bytes = 0;
    if (err == STORE_OK)
        err = key_tree_put(&w->delta, records, count, &w->store->next_layer_id, &row_bytes,
                           &is_adjacent);
    if (err != STORE_OK)
        return err;
    uint64_t leaves = records[0].key.size / KEY_TREE_SEGMENT_BYTES + !is_adjacent;
    uint64_t adjacent_bytes =
        is_adjacent ? ROW_OVERHEAD_BYTES + store_row_dirty_bytes(row_bytes) : 0;
    return store_writer_reserve(w, leaves * STORE_LEAF_DIRTY_BYTES + adjacent_bytes);
}

/* Puts the records whose keys have at least key_bytes_min. */
static enum store_err delta_write(struct store_writer *w, const struct kv_record *records,
                                  size_t count, int64_t published, size_t key_bytes_min)
{
    enum store_err err = STORE_OK;
    for (size_t first = 0, end = 0; first < count && err == STORE_OK; first = end) {
        int64_t run = run_of(records[first].mod.main, published);
        do {
            store_pace_work(&w->store->pace, w->store->io, STORE_PACE_KEY);
            end++;
        } while (end < count && run_of(records[end].mod.main, published) == run &&
                 slice_equal(records[end].key, records[first].key));
        if (records[first].key.size >= key_bytes_min)
            err = run_put(w, &records[first], end - first);
    }
    return err;
}

static enum store_err blocks_rewrite(struct store_writer *w, const struct kv_record *records,
                                     const struct key_index_plan *plan)
{
    const struct store *s = w->store;
    const struct block_position first = key_position_of(records->key, records->mod.main);
    enum store_err err = store_writer_reserve(w, plan->dirty_bytes);
    if (err != STORE_OK)
        return err;
    return key_index_rewrite(w->txn, s->trees.key, s->block_bytes, block_position_slice(&first),
                             plan->range_count, records, plan->count);
}

static enum store_err records_write(struct store_writer *w, const struct kv_record *records,
                                    size_t count, int64_t published)
{
    const struct store *s = w->store;
    while (count > 0) {
        struct key_index_plan plan;
        enum store_err err =
            key_index_plan(w->txn, s->trees.key, s->block_bytes, records, count, &plan);
        if (err == STORE_OK && plan.range_count > 0)
            err = blocks_rewrite(w, records, &plan);
        if (err == STORE_OK)
            err = delta_write(w, records, plan.count, published,
                              plan.range_count > 0 ? KEY_BLOCK_KEY_BYTES_MAX + 1 : 0);
        if (err != STORE_OK)
            return err;
        records += plan.count;
        count -= plan.count;
    }
    return STORE_OK;
}

enum store_err store_keys_load(struct store_writer *w, const struct kv_record *records,
                               size_t count)
{
    return records_write(w, records, count, INT64_MAX);
}

enum store_err store_keys_flush(struct store_writer *w, const struct memtable *memtable,
                                int64_t revision, struct store_count_deltas *deltas)
{
    const struct memtable_node *node = memtable_seek(memtable, slice_of(nullptr, 0), INT64_MAX);
    if (node == nullptr)
        return STORE_OK;
    size_t count_max = min_u64(memtable_count(memtable), BATCH_RECORDS_MAX);
    struct kv_record *records = malloc(count_max * sizeof *records);
    enum store_err err = records != nullptr ? STORE_OK : STORE_E_NOMEM;
    while (node != nullptr && err == STORE_OK) {
        size_t count = 0;
        for (; node != nullptr && count < count_max; node = memtable_next(node)) {
            records[count++] = memtable_record(node);
            store_count_deltas_add(deltas, node);
        }
        err = records_write(w, records, count, revision);
    }
    free(records);
    return err;
}

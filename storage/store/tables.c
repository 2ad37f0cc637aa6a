/* Flushes system table rows. Only the newest version of each row is written, and older ones are
 * removed once it is published (visible to readers). If it comes from a partly applied entry, it
 * stays unpublished, so the last version before that entry is written as well. Otherwise readers,
 * and the entry itself if it is replayed after a crash, would miss that version. */
#include "storage/tree/table.h"

#include "storage/store/write.h"

enum { ROW_BYTES = 36 }; /* overhead beyond key and value */

/* Skips the older changes of a key, which follow the newest. */
static const struct memtable_node *next_row(const struct memtable_node *node)
{
    struct slice key = memtable_key(node);
    do
        node = memtable_next(node);
    while (node != NULL && slice_equal(memtable_key(node), key));
    return node;
}

/* Returns the row's newest change in the memtable up to this log index, or NULL. */
static const struct memtable_node *change_at(const struct memtable_node *node, int64_t index)
{
    struct slice key = memtable_key(node);
    while (node != NULL && memtable_revision(node) > index && slice_equal(memtable_key(node), key))
        node = memtable_next(node);
    return node != NULL && slice_equal(memtable_key(node), key) ? node : NULL;
}

static enum store_err change_write(struct store_writer *w, struct table_tree_writer *writer,
                                   const struct memtable_node *node)
{
    struct kv_record row = memtable_record(node);
    size_t row_bytes = ROW_BYTES + row.key.size + row.value.size;
    uint64_t overflow_bytes = row_bytes > STORE_PAGE_BYTES / 2 ? row_bytes : 0;
    bool is_adjacent = false;
    enum store_err err = store_writer_reserve(w, overflow_bytes);
    if (err == STORE_OK)
        err = table_tree_put(writer, w->txn, w->store->trees.table, &row, &is_adjacent);
    if (err == STORE_OK)
        err = store_writer_reserve(w, is_adjacent ? store_row_dirty_bytes(row_bytes)
                                                  : STORE_LEAF_DIRTY_BYTES);
    if (err == STORE_OK)
        store_pace_work(&w->store->pace, w->store->io, STORE_PACE_KEY);
    return err;
}

enum store_err store_tables_write(struct store_writer *w, const struct memtable *memtable,
                                  int64_t index)
{
    const struct memtable *rows = memtable_rows(memtable);
    struct table_tree_writer writer = { 0 };
    enum store_err err = STORE_OK;
    if (rows == NULL)
        return STORE_OK;
    const struct memtable_node *node = memtable_seek(rows, slice_of(NULL, 0), INT64_MAX);
    for (; node != NULL && err == STORE_OK; node = next_row(node)) {
        /* Oldest first, because table_tree_put skips a tombstone if the row has no version yet. */
        const struct memtable_node *published = change_at(node, index);
        if (published != NULL && published != node)
            err = change_write(w, &writer, published);
        if (err == STORE_OK)
            err = change_write(w, &writer, node);
    }
    return err;
}

enum store_err store_tables_clean(struct store_writer *w, uint64_t count_max)
{
    int64_t applied = (int64_t)w->publish.applied.index;
    int64_t limit = w->store->table_limit < applied ? w->store->table_limit : applied;
    uint32_t removed = 1;
    for (uint64_t i = 0; i < count_max && removed > 0; i++) {
        enum store_err err = table_tree_clean(w->txn, w->store->trees.table, limit, &removed);
        if (err == STORE_OK)
            err = store_writer_reserve(w, removed * STORE_LEAF_DIRTY_BYTES);
        if (err != STORE_OK)
            return err;
        store_repack_on_removed(w->store, removed);
    }
    return STORE_OK;
}

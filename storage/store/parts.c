/* Writes the rows beside the keys in a flush: of each row, the newest change. Once that is
 * published, the versions that it superseded are removed. If the newest change belongs to an entry
 * that is not complete (store.h), the one that is published is written, too: otherwise nobody would
 * find the row until the entry is complete, not even that entry after a crash. */
#include "storage/tree/table.h"

#include "storage/store/write.h"

enum { ROW_BYTES = 32 }; /* in addition to its key and value */

/* Skips older changes of the same key: the newest comes first. */
static const struct memtable_node *next_row(const struct memtable_node *node)
{
    struct slice key = memtable_key(node);
    do
        node = memtable_next(node);
    while (node != NULL && slice_equal(memtable_key(node), key));
    return node;
}

/* The newest change of the node's row up to this log index; NULL: the memtable has none. */
static const struct memtable_node *change_at(const struct memtable_node *node, int64_t index)
{
    struct slice key = memtable_key(node);
    while (node != NULL && memtable_revision(node) > index && slice_equal(memtable_key(node), key))
        node = memtable_next(node);
    return node != NULL && slice_equal(memtable_key(node), key) ? node : NULL;
}

static enum store_err change_write(struct store_writer *w, struct part_tree_writer *writer,
                                   const struct memtable_node *node)
{
    struct kv_record row = memtable_record(node);
    size_t row_bytes = ROW_BYTES + row.key.size + row.value.size;
    uint64_t overflow_bytes = row_bytes > w->store->page_bytes / 2 ? row_bytes : 0;
    bool is_beside = false;
    enum store_err err = store_writer_reserve(w, overflow_bytes);
    if (err == STORE_OK)
        err = part_tree_put(writer, w->txn, w->store->trees.part, &row, &is_beside);
    if (err == STORE_OK)
        err = store_writer_reserve(w, is_beside ? store_row_dirty_bytes(w->store, row_bytes)
                                                : store_leaf_dirty_bytes(w->store));
    if (err == STORE_OK)
        store_pace_work(&w->store->pace, w->store->io, STORE_PACE_KEY);
    return err;
}

enum store_err store_parts_write(struct store_writer *w, const struct memtable *memtable,
                                 int64_t index)
{
    const struct memtable *rows = memtable_rows(memtable);
    struct part_tree_writer writer = { 0 };
    enum store_err err = STORE_OK;
    if (rows == NULL)
        return STORE_OK;
    const struct memtable_node *node = memtable_seek(rows, slice_of(NULL, 0), INT64_MAX);
    for (; node != NULL && err == STORE_OK; node = next_row(node)) {
        const struct memtable_node *published = change_at(node, index);
        if (published != NULL && published != node) /* first: the tree keeps no lone tombstone */
            err = change_write(w, &writer, published);
        if (err == STORE_OK)
            err = change_write(w, &writer, node);
    }
    return err;
}

enum store_err store_parts_clean(struct store_writer *w, uint64_t notes_max)
{
    int64_t applied = (int64_t)w->publish.applied.index;
    int64_t limit = w->store->part_limit < applied ? w->store->part_limit : applied;
    uint32_t removed = 1;
    for (uint64_t i = 0; i < notes_max && removed > 0; i++) {
        enum store_err err = part_tree_clean(w->txn, w->store->trees.part, limit, &removed);
        if (err == STORE_OK)
            err = store_writer_reserve(w, removed * store_leaf_dirty_bytes(w->store));
        if (err != STORE_OK)
            return err;
    }
    return STORE_OK;
}

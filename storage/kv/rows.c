/* The rows beside the keys: changes since the last flush are read from the memtables, all others
 * from the part tree. */
#include "base/assert.h"
#include "storage/kv/internal.h"
#include "storage/tree/part.h"

_Static_assert((int)KV_ROW_KEY_BYTES_MAX == (int)PART_TREE_KEY_BYTES_MAX, "a key has one bound");
_Static_assert((int)KV_ROW_BYTES_MAX == (int)PART_TREE_ROW_BYTES_MAX, "a row has one bound");

static enum kv_err insert_row(struct memtable *memtable, struct kv_record *row)
{
    struct kv_record plain = { .key = row->key, .value = row->value, .tombstone = row->tombstone };
    row->value_bytes = (uint32_t)row->value.size;
    row->sum = kv_record_sum(&plain); /* the log index is not part of the row's contents */
    return memtable_insert_row(memtable, row) ? KV_OK : KV_E_NOMEM;
}

enum kv_err kv_insert_row(struct kv *kv, struct kv_record *row)
{
    return insert_row(kv->active, row);
}

enum kv_err kv_insert_row_lower(struct kv *kv, struct kv_record *row)
{
    ASSERT(kv->lower && !kv->lower_is_ended);
    return insert_row(kv->lower, row);
}

enum kv_err kv_view_row(struct kv_view *view, struct slice key, struct slice *ret_row,
                        bool *ret_found)
{
    for (size_t i = 0; i < view->memtable_count; i++) {
        const struct memtable *rows = memtable_rows(view->memtables[i]);
        const struct memtable_node *node = rows ? memtable_get(rows, key, INT64_MAX) : NULL;
        if (node) {
            struct kv_record row = memtable_record(node);
            *ret_row = row.value;
            *ret_found = !row.tombstone;
            return KV_OK;
        }
    }
    struct kv_record row;
    arena_reset(&view->parts);
    enum store_err err = part_tree_get(view->txn, view->kv->trees.part, key, view->published_index,
                                       &view->parts, &row, ret_found);
    if (err == STORE_OK && *ret_found)
        *ret_row = row.value;
    return kv_err_of_store(err);
}

/* ---- walking ---- */

enum kv_err kv_rows_open(struct kv_rows *walk, struct kv_view *view, struct slice start)
{
    *walk = (struct kv_rows){ .view = view };
    arena_init(&walk->decrypted[0], KV_PART_BYTES_MAX);
    arena_init(&walk->decrypted[1], KV_PART_BYTES_MAX);
    for (size_t i = 0; i < view->memtable_count; i++) {
        const struct memtable *rows = memtable_rows(view->memtables[i]);
        walk->nodes[i] = rows ? memtable_seek(rows, start, INT64_MAX) : NULL;
    }
    int rc = mdb_cursor_open(view->txn, view->kv->trees.part, &walk->cursor);
    if (rc != 0)
        return kv_err_of_store(store_err_of_mdb(rc));
    enum store_err err = part_tree_seek(walk->cursor, start, PART_TREE_AT, view->published_index,
                                        &walk->decrypted[0], &walk->row, &walk->row_found);
    if (err != STORE_OK)
        kv_rows_close(walk);
    return kv_err_of_store(err);
}

void kv_rows_within(struct kv_rows *walk, struct slice prefix)
{
    ASSERT(prefix.size > 0 && prefix.size <= KV_ROW_PREFIX_BYTES_MAX);
    memcpy(walk->prefix, prefix.data, prefix.size);
    walk->prefix_bytes = prefix.size;
}

static bool is_within(const struct kv_rows *walk, struct slice key)
{
    return key.size >= walk->prefix_bytes &&
           memcmp(key.data, walk->prefix, walk->prefix_bytes) == 0;
}

void kv_rows_close(struct kv_rows *walk)
{
    arena_done(&walk->decrypted[0]);
    arena_done(&walk->decrypted[1]);
    if (walk->cursor)
        mdb_cursor_close(walk->cursor);
    walk->cursor = NULL;
}

/* Finds the lowest key at which any source stands, and returns its newest change. Memtables are
 * searched from the newest to the oldest, so the first one with that key has it. */
static bool lowest_find(const struct kv_rows *walk, struct kv_record *ret_row)
{
    bool found = false;
    for (size_t i = 0; i < walk->view->memtable_count; i++) {
        const struct memtable_node *node = walk->nodes[i];
        if (node && (!found || slice_compare(memtable_key(node), ret_row->key) < 0)) {
            *ret_row = memtable_record(node);
            found = true;
        }
    }
    if (walk->row_found && (!found || slice_compare(walk->row.key, ret_row->key) < 0)) {
        *ret_row = walk->row;
        found = true;
    }
    return found;
}

/* Moves all sources past this key. */
static enum store_err pass(struct kv_rows *walk, struct slice key)
{
    for (size_t i = 0; i < walk->view->memtable_count; i++) {
        while (walk->nodes[i] && slice_equal(memtable_key(walk->nodes[i]), key))
            walk->nodes[i] = memtable_next(walk->nodes[i]);
    }
    if (!walk->row_found || !slice_equal(walk->row.key, key))
        return STORE_OK;
    struct arena older = walk->decrypted[1];
    walk->decrypted[1] = walk->decrypted[0];
    walk->decrypted[0] = older;
    arena_reset(&walk->decrypted[0]);
    return part_tree_seek(walk->cursor, key, PART_TREE_BEHIND, walk->view->published_index,
                          &walk->decrypted[0], &walk->row, &walk->row_found);
}

enum kv_err kv_rows_next(struct kv_rows *walk, struct slice *ret_key, struct slice *ret_row,
                         bool *ret_found)
{
    ASSERT(walk->cursor);
    struct kv_record row = { 0 };
    while (lowest_find(walk, &row) && is_within(walk, row.key)) {
        enum store_err err = pass(walk, row.key);
        if (err != STORE_OK)
            return kv_err_of_store(err);
        if (row.tombstone && !walk->shows_removed)
            continue;
        walk->is_removed = row.tombstone;
        *ret_key = row.key;
        *ret_row = row.value;
        *ret_found = true;
        return KV_OK;
    }
    *ret_found = false;
    return KV_OK;
}

/* Table rows. Changes since the last flush are read from the memtables, and the rest from the table
 * tree. */
#include "base/assert.h"
#include "storage/kv/internal.h"
#include "storage/tree/table.h"

_Static_assert((int)KV_ROW_KEY_BYTES_MAX == (int)TABLE_TREE_KEY_BYTES_MAX, "key limits must match");
_Static_assert((int)KV_ROW_BYTES_MAX == (int)TABLE_TREE_ROW_BYTES_MAX, "row limits must match");

enum kv_err kv_insert_row_into(struct memtable *memtable, struct kv_record *row)
{
    struct kv_record plain = { .key = row->key, .value = row->value, .tombstone = row->tombstone };
    row->value_bytes = (uint32_t)row->value.size;
    row->checksum = kv_record_checksum(&plain); /* the log index is not part of the contents */
    return memtable_insert_row(memtable, row) ? KV_OK : KV_E_NOMEM;
}

enum kv_err kv_insert_row(struct kv *kv, struct kv_record *row)
{
    return kv_insert_row_into(kv->active, row);
}

enum kv_err kv_insert_row_older(struct kv *kv, struct kv_record *row)
{
    ASSERT(kv->older && !kv->older_is_ended);
    return kv_insert_row_into(kv->older, row);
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
    arena_reset(&view->decrypted);
    enum store_err err = table_tree_get(view->txn, view->kv->trees.table, key,
                                        view->published_index, &view->decrypted, &row, ret_found);
    if (err == STORE_OK && *ret_found)
        *ret_row = row.value;
    return kv_err_of_store(err);
}

/* ---- scans ---- */

enum { VERSIONS_BEFORE_SEEK = 8 }; /* nodes to step over before a search is cheaper */

enum kv_err kv_rows_open(struct kv_rows *walk, struct kv_view *view, struct slice start,
                         uint64_t *steps_left)
{
    *walk = (struct kv_rows){ .view = view };
    walk->steps_left = steps_left;
    arena_init(&walk->decrypted, KV_DECRYPTED_BYTES_MAX);
    for (size_t i = 0; i < view->memtable_count; i++) {
        const struct memtable *rows = memtable_rows(view->memtables[i]);
        walk->nodes[i] = rows ? memtable_seek(rows, start, INT64_MAX) : NULL;
    }
    int rc = mdb_cursor_open(view->txn, view->kv->trees.table, &walk->cursor);
    if (rc != 0)
        return kv_err_of_store(store_err_of_mdb(rc));
    enum store_err err = table_tree_find(walk->cursor, start, TABLE_TREE_AT, view->published_index,
                                         &walk->row, &walk->row_found);
    if (err != STORE_OK)
        kv_rows_close(walk);
    return kv_err_of_store(err);
}

void kv_rows_set_prefix(struct kv_rows *walk, struct slice prefix)
{
    ASSERT(prefix.size > 0 && prefix.size <= KV_ROW_PREFIX_BYTES_MAX);
    memcpy(walk->prefix, prefix.data, prefix.size);
    walk->prefix_bytes = prefix.size;
}

static bool has_prefix(const struct kv_rows *walk, struct slice key)
{
    return key.size >= walk->prefix_bytes &&
           memcmp(key.data, walk->prefix, walk->prefix_bytes) == 0;
}

void kv_rows_close(struct kv_rows *walk)
{
    arena_done(&walk->decrypted);
    if (walk->cursor)
        mdb_cursor_close(walk->cursor);
    walk->cursor = NULL;
}

static void steps_charge(struct kv_rows *walk, const struct kv_record *row)
{
    uint64_t steps = 1 + kv_key_steps(row->key.size + row->value.size);
    if (walk->steps_left)
        *walk->steps_left -= steps < *walk->steps_left ? steps : *walk->steps_left;
}

static enum store_err row_load(struct kv_rows *walk, struct kv_record *row)
{
    arena_reset(&walk->decrypted);
    return table_tree_load(walk->cursor, &walk->decrypted, row);
}

/* Finds the lowest key among the sources and returns its newest change. Memtables are searched from
 * newest to oldest, so the first match wins. */
static bool lowest_find(const struct kv_rows *walk, struct kv_record *ret_row, bool *ret_is_loaded)
{
    bool found = false;
    for (size_t i = 0; i < walk->view->memtable_count; i++) {
        const struct memtable_node *node = walk->nodes[i];
        if (node && (!found || slice_compare(memtable_key(node), ret_row->key) < 0)) {
            *ret_row = memtable_record(node);
            found = true;
        }
    }
    *ret_is_loaded = found;
    if (walk->row_found && (!found || slice_compare(walk->row.key, ret_row->key) < 0)) {
        *ret_row = walk->row;
        *ret_is_loaded = false;
        found = true;
    }
    return found;
}

/* Skips all changes of one row, of which a memtable may hold any number. */
static const struct memtable_node *node_after(const struct kv_rows *walk, size_t i,
                                              struct slice key)
{
    const struct memtable_node *node = walk->nodes[i];
    for (int versions = 0; node && slice_equal(memtable_key(node), key); versions++) {
        if (versions == VERSIONS_BEFORE_SEEK)
            return memtable_seek(memtable_rows(walk->view->memtables[i]), key, -1);
        node = memtable_next(node);
    }
    return node;
}

/* Advances all sources past this key. */
static enum store_err sources_advance(struct kv_rows *walk, struct slice key)
{
    for (size_t i = 0; i < walk->view->memtable_count; i++)
        walk->nodes[i] = node_after(walk, i, key);
    if (!walk->row_found || !slice_equal(walk->row.key, key))
        return STORE_OK;
    return table_tree_find(walk->cursor, key, TABLE_TREE_AFTER, walk->view->published_index,
                           &walk->row, &walk->row_found);
}

enum kv_err kv_rows_next(struct kv_rows *walk, struct slice *ret_key, struct slice *ret_row,
                         bool *ret_found)
{
    ASSERT(walk->cursor);
    struct kv_record row = { 0 };
    bool is_loaded;
    *ret_found = false;
    while (lowest_find(walk, &row, &is_loaded) && has_prefix(walk, row.key)) {
        *ret_key = row.key;
        walk->is_paused = walk->steps_left && *walk->steps_left == 0;
        if (walk->is_paused)
            return KV_OK;
        steps_charge(walk, &row);
        enum store_err err = is_loaded ? STORE_OK : row_load(walk, &row);
        if (err == STORE_OK)
            err = sources_advance(walk, row.key);
        if (err != STORE_OK)
            return kv_err_of_store(err);
        if (row.tombstone)
            continue;
        *ret_row = row.value;
        *ret_found = true;
        return KV_OK;
    }
    return KV_OK;
}

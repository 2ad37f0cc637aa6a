#include "state/keyspace/table.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "state/keyspace/internal.h"

/* A row's key in the store. */
struct row_key {
    uint8_t bytes[KV_ROW_KEY_BYTES_MAX];
    size_t size;
};

static struct slice row_key_make(struct row_key *to, uint32_t table, struct slice key)
{
    ASSERT(key.size <= KEYSPACE_ROW_KEY_BYTES_MAX);
    to->bytes[0] = (uint8_t)table;
    slice_copy(to->bytes + 1, key);
    to->size = 1 + key.size;
    return slice_of(to->bytes, to->size);
}

enum keyspace_err keyspace_row_write(struct keyspace_write *w, uint32_t table, struct slice key,
                                     struct kv_record row, uint64_t *hash)
{
    ASSERT(row.value.size <= KV_ROW_BYTES_MAX);
    struct row_key row_key;
    row.key = row_key_make(&row_key, table, key);
    row.mod.main = (int64_t)w->pos.index;
    enum kv_err err =
        w->is_background ? kv_insert_row_older(w->ks->kv, &row) : kv_insert_row(w->ks->kv, &row);
    if (!w->skips_hash)
        *hash = checksum_u64(*hash, row.checksum);
    return keyspace_err_of_kv(err);
}

enum keyspace_err keyspace_row_put(struct keyspace_write *w, enum keyspace_table table,
                                   struct slice key, struct slice row)
{
    return keyspace_row_write(w, table, key, (struct kv_record){ .value = row }, &w->ks->next.hash);
}

enum keyspace_err keyspace_row_remove(struct keyspace_write *w, enum keyspace_table table,
                                      struct slice key)
{
    struct kv_record tombstone = { .tombstone = true };
    return keyspace_row_write(w, table, key, tombstone, &w->ks->next.hash);
}

bool keyspace_row_tombstone(const struct keyspace_write *w, enum keyspace_table table,
                            struct slice key, struct arena *arena, struct kv_record *ret_row)
{
    struct row_key row_key;
    *ret_row = (struct kv_record){ .tombstone = true, .mod.main = (int64_t)w->pos.index };
    return arena_copy(arena, row_key_make(&row_key, table, key), &ret_row->key);
}

/* ---- reading ---- */

enum keyspace_err keyspace_row_get(struct kv_view *view, enum keyspace_table table,
                                   struct slice key, struct slice *ret_row, bool *ret_found)
{
    struct row_key row_key;
    return keyspace_err_of_kv(
        kv_view_row(view, row_key_make(&row_key, table, key), ret_row, ret_found));
}

enum keyspace_err keyspace_rows_open(struct keyspace_rows *scan, struct kv_view *view,
                                     uint32_t table, struct slice start, uint64_t *steps_left)
{
    struct row_key row_key;
    scan->table = table;
    enum kv_err err =
        kv_rows_open(&scan->rows, view, row_key_make(&row_key, table, start), steps_left);
    if (err == KV_OK)
        keyspace_rows_within(scan, slice_of(NULL, 0));
    return keyspace_err_of_kv(err);
}

void keyspace_rows_within(struct keyspace_rows *scan, struct slice prefix)
{
    struct row_key row_key;
    kv_rows_set_prefix(&scan->rows, row_key_make(&row_key, scan->table, prefix));
}

enum keyspace_err keyspace_rows_next(struct keyspace_rows *scan, struct slice *ret_key,
                                     struct slice *ret_row, bool *ret_found)
{
    struct slice key;
    enum kv_err err = kv_rows_next(&scan->rows, &key, ret_row, ret_found);
    if (err != KV_OK)
        return keyspace_err_of_kv(err);
    if (*ret_found || scan->rows.is_paused)
        *ret_key = slice_of(key.data + 1, key.size - 1);
    return scan->rows.is_paused ? KEYSPACE_MORE : KEYSPACE_OK;
}

void keyspace_rows_close(struct keyspace_rows *scan)
{
    kv_rows_close(&scan->rows);
}

/* ---- loading at startup ---- */

static enum keyspace_err table_load(struct kv_view *view, const struct keyspace_loader *loader,
                                    void *owner)
{
    struct keyspace_rows scan;
    enum keyspace_err err = keyspace_rows_open(&scan, view, loader->table, slice_of(NULL, 0), NULL);
    bool found = err == KEYSPACE_OK;
    while (found) {
        struct slice key;
        struct slice row;
        err = keyspace_rows_next(&scan, &key, &row, &found);
        if (err == KEYSPACE_OK && found && !loader->load(owner, key, row))
            err = KEYSPACE_E_CORRUPT;
        found = found && err == KEYSPACE_OK;
    }
    keyspace_rows_close(&scan);
    return err;
}

enum keyspace_err keyspace_tables_load(struct kv *kv, const struct keyspace_loader *loaders,
                                       void *owner)
{
    struct kv_view *view;
    enum keyspace_err err = keyspace_err_of_kv(kv_view_open(kv, &view));
    if (err != KEYSPACE_OK)
        return err;
    for (; loaders->load && err == KEYSPACE_OK; loaders++)
        err = table_load(view, loaders, owner);
    kv_view_close(view);
    return err;
}

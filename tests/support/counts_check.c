#include "tests/support/counts_check.h"

#include <stdio.h>

#include "base/assert.h"
#include "storage/store/access.h"
#include "storage/tree/count_internal.h"

struct counts_check {
    struct hash_seed seed;
    MDB_cursor *rows;
    struct key_index_cursor *keys;
    /* The current block at each level. */
    struct {
        struct count_row_key start;
        int boundary_level;
        uint64_t count;
    } blocks[COUNT_TREE_LEVELS];
    size_t row_count;
    struct error *why;
};

static bool mismatch(struct counts_check *c, const char *what, int level, uint64_t is,
                     uint64_t want)
{
    return error_set(c->why, "%s on level %d: got %lu, expected %lu", what, level, is, want);
}

static bool block_end(struct counts_check *c, int level)
{
    struct count_row_key *start = &c->blocks[level].start;
    struct slice boundary = slice_of(start->bytes + 1, start->size - 1);
    struct count_row row;
    bool found;
    enum store_err err = count_row_seek(c->rows, level, boundary, &row, &found);
    if (err != STORE_OK || !found || !slice_equal(row.boundary, boundary))
        return mismatch(c, "unreadable row", level, (uint64_t)err, 0);
    c->row_count++;
    if (row.boundary_level != c->blocks[level].boundary_level)
        return mismatch(c, "wrong boundary level", level, (uint64_t)row.boundary_level,
                        (uint64_t)c->blocks[level].boundary_level);
    return row.count == c->blocks[level].count ||
           mismatch(c, "wrong block count", level, row.count, c->blocks[level].count);
}

static void block_begin(struct counts_check *c, int level, struct slice boundary, int highest)
{
    count_row_key_encode(level, boundary, &c->blocks[level].start);
    c->blocks[level].boundary_level = highest;
    c->blocks[level].count = 0;
}

static bool key_add(struct counts_check *c, struct slice key)
{
    int highest = count_tree_level_of(c->seed, key);
    for (int level = 0; level <= highest; level++) {
        if (!block_end(c, level))
            return false;
        block_begin(c, level, key, highest);
    }
    for (int level = 0; level < COUNT_TREE_LEVELS; level++)
        c->blocks[level].count++;
    return true;
}

static bool keys_check(struct counts_check *c)
{
    struct kv_record record;
    bool found;
    for (int level = 0; level < COUNT_TREE_LEVELS; level++)
        block_begin(c, level, slice_of(NULL, 0), COUNT_TREE_LEVELS - 1);
    enum store_err err = key_index_cursor_seek(c->keys, slice_of(NULL, 0), &record, &found);
    while (err == STORE_OK && found) {
        if (!record.tombstone && !key_add(c, record.key))
            return false;
        err = key_index_cursor_next(c->keys, &record, &found);
    }
    if (err != STORE_OK)
        return mismatch(c, "unreadable key tree", 0, (uint64_t)err, 0);
    for (int level = 0; level < COUNT_TREE_LEVELS; level++)
        if (!block_end(c, level))
            return false;
    return true;
}

bool count_tree_is_valid(struct store *store, struct error *error)
{
    struct store_handles handles = store_handles(store);
    struct counts_check c = { .seed = handles.count_seed, .why = error };
    MDB_txn *txn;
    MDB_stat stat;
    struct store_visible visible;
    ASSERT(mdb_txn_begin(handles.env, NULL, MDB_RDONLY, &txn) == 0);
    ASSERT(store_visible_get(store, txn, &visible) == STORE_OK);
    ASSERT(mdb_stat(txn, handles.count, &stat) == 0);
    ASSERT(mdb_cursor_open(txn, handles.count, &c.rows) == 0);
    ASSERT(key_index_cursor_open(txn, handles.key, visible.revision, false, &c.keys) == STORE_OK);
    bool is_right = keys_check(&c) && (c.row_count == stat.ms_entries ||
                                       mismatch(&c, "rows", 0, stat.ms_entries, c.row_count));
    key_index_cursor_close(c.keys);
    mdb_cursor_close(c.rows);
    mdb_txn_abort(txn);
    return is_right;
}

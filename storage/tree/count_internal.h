/* count_internal.h: the rows of the count tree, for its implementation and tests. */
#ifndef STORAGE_TREE_COUNT_INTERNAL_H
#define STORAGE_TREE_COUNT_INTERNAL_H

#include "base/assert.h"
#include "storage/tree/count.h"

enum { COUNT_TREE_ROW_KEY_BYTES_MAX = 1 + COUNT_TREE_BOUNDARY_BYTES_MAX };

/* Debian's build of LMDB limits keys to 511 bytes. */
_Static_assert(COUNT_TREE_ROW_KEY_BYTES_MAX <= 511, "a row's key fits in LMDB");

struct count_row {
    int level;             /* level of this row */
    struct slice boundary; /* points into the row's key */
    int boundary_level;    /* the highest level on which this boundary has a row */
    uint64_t count;
};

struct count_row_key {
    size_t size;
    uint8_t bytes[COUNT_TREE_ROW_KEY_BYTES_MAX];
};

static inline MDB_val count_row_key_val(struct count_row_key *k)
{
    return (MDB_val){ .mv_size = k->size, .mv_data = k->bytes };
}

/* boundary.size <= COUNT_TREE_BOUNDARY_BYTES_MAX. */
void count_row_key_encode(int level, struct slice boundary, struct count_row_key *ret_key);
void count_row_encode(const struct count_row *row, struct count_row_key *ret_key,
                      uint8_t ret_row[COUNT_TREE_ROW_BYTES]);
enum store_err count_row_decode(struct slice row_key, struct slice row, struct count_row *ret_row)
    MUST_USE;

/* ---- cursor operations; results are valid until the transaction writes ---- */

/* Finds the first row of the level at or after the boundary. */
enum store_err count_row_seek(MDB_cursor *rows, int level, struct slice boundary,
                              struct count_row *ret_row, bool *ret_found) MUST_USE;

/* Finds the level's row whose block contains `key`: the last row at or before it, or strictly
 * before it with is_before. One always exists, except before the empty key. */
enum store_err count_row_floor(MDB_cursor *rows, int level, struct slice key, bool is_before,
                               struct count_row *ret_row) MUST_USE;

/* Finds the level's next row after `row`, which is at the cursor. */
enum store_err count_row_next(MDB_cursor *rows, const struct count_row *row,
                              struct count_row *ret_next, bool *ret_found) MUST_USE;

#endif

/* pack.h: rewrites a range of any tree in place, so that its rows fill their leaves.
 *
 * LMDB merges a leaf only when it is less than a quarter full, so scattered deletions can leave a
 * tree four times as large as its rows. Packing changes no row, and therefore needs no recovery.
 *
 * Internal to storage/. Thread: that of the write transaction. Errors: store_err. */
#ifndef STORAGE_TREE_PACK_H
#define STORAGE_TREE_PACK_H

#include <lmdb.h>
#include <stdint.h>

#include "storage/tree/err.h"

enum { PACK_KEY_BYTES_MAX = 511 }; /* LMDB's limit */

struct pack_key {
    size_t size; /* 0: before the first row, or after the last */
    uint8_t bytes[PACK_KEY_BYTES_MAX];
};

/* Consecutive rows of a tree. */
struct pack_range {
    struct pack_key first;
    struct pack_key next; /* of the row after the range */
    uint64_t row_count;
    uint64_t pages;        /* leaves and overflow pages that the rows occupy */
    uint64_t packed_pages; /* the same after pack_rewrite */
};

/* Measures the rows from `from` onwards that would fill pages_max pages. `map` is the start of
 * LMDB's map. If it is NULL, or if the reader's transaction has changed the range, `pages` may be
 * too high. */
enum store_err pack_measure(MDB_cursor *reader, const void *map, const struct pack_key *from,
                            uint64_t pages_max, struct pack_range *ret_range) MUST_USE;

/* Rewrites the range in `txn`, in which it must have the same rows as for `reader`. The reader may
 * belong to `txn`. Holds a copy of the rows meanwhile. */
enum store_err pack_rewrite(MDB_cursor *reader, MDB_txn *txn, const struct pack_range *range)
    MUST_USE;

#endif

/* census.h: detects rows that a damaged page hides.
 *
 * A checksum protects only a row that is found. Damage to a page's header can hide rows, or whole
 * subtrees, from every search, and a copy of the store would then silently lack them. LMDB keeps
 * each tree's number of rows outside its pages, so a complete scan can be checked against that.
 *
 * Internal to storage/. Thread: that of the transaction.
 * Errors: store_err; STORE_E_CORRUPT if rows are missing. */
#ifndef STORAGE_TREE_CENSUS_H
#define STORAGE_TREE_CENSUS_H

#include <lmdb.h>

#include "base/assert.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

/* For a scan of the rev tree that spans transactions. No row may be removed before it is counted.
 */
struct census {
    uint64_t rows_left;
};

/* Begins a scan of all records up to `revision`. */
enum store_err census_begin(struct census *c, MDB_txn *txn, MDB_dbi rev, int64_t revision) MUST_USE;
enum store_err census_add(struct census *c, MDB_txn *txn, MDB_dbi rev, struct kv_revision mod)
    MUST_USE;
enum store_err census_end(const struct census *c) MUST_USE;

/* Counts the rows of any tree in one transaction, and checks their order. To bound the time on a
 * cold store, a tree with more than this many bytes of leaves is not checked. */
enum { CENSUS_TREE_BYTES_MAX = 64 << 20 };
enum store_err census_of_tree(MDB_txn *txn, MDB_dbi dbi) MUST_USE;

#endif

/* census.h: detects rows that a damaged page hides.
 *
 * A checksum protects only a row that is found. Damage to a page's header can hide rows, or whole
 * subtrees, from every search, and a copy of the store would then silently lack them. LMDB keeps
 * each tree's number of rows outside its pages, so a complete scan can be checked against that.
 * Trees of blocks do not need this (block_tree.h).
 *
 * Internal to storage/. Thread: that of the transaction.
 * Errors: store_err; STORE_E_CORRUPT if rows are missing. */
#ifndef STORAGE_TREE_CENSUS_H
#define STORAGE_TREE_CENSUS_H

#include <lmdb.h>

#include "base/assert.h"
#include "storage/tree/err.h"

/* Counts the rows of any tree in one transaction, and checks their order. To bound the time on a
 * cold store, a tree with more than this many bytes of leaves is not checked. */
enum { CENSUS_TREE_BYTES_MAX = 64 << 20 };
enum store_err census_of_tree(MDB_txn *txn, MDB_dbi dbi) MUST_USE;

#endif

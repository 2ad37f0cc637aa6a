/* row.h: helpers shared by the trees for finding, appending and encrypting rows.
 *
 * LMDB's search trusts every key that it compares, so one damaged key, in a leaf or a branch, can
 * send it anywhere. Its result is right if the rows on both sides of the position are intact and
 * enclose the target, because damage changes a row's key but not its place. The same holds for the
 * position of an insertion.
 *
 * Thread: that of the transaction. Errors: STORE_E_CORRUPT if rows are damaged or out of order. */
#ifndef STORAGE_TREE_ROW_H
#define STORAGE_TREE_ROW_H

#include <lmdb.h>

#include "base/assert.h"
#include "base/slice.h"
#include "storage/disk/cipher.h"
#include "storage/tree/err.h"

/* Returns the store's cipher from the environment's user context, or NULL if rows are not
 * encrypted. Only the write transaction may encrypt. */
static inline struct cipher *store_row_cipher(MDB_txn *txn)
{
    return mdb_env_get_userctx(mdb_txn_env(txn));
}

/* Verifies at least the row's key. Where NULL is passed instead, only the order is checked. */
typedef enum store_err store_row_verify_fn(MDB_cursor *cursor, const MDB_val *key,
                                           const MDB_val *row);

/* Moves to the first row at or after *key, and verifies it and the row before it. *ret_found is
 * false at the end of the tree, and the cursor is then at the last row. */
enum store_err store_row_seek(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val *key,
                              MDB_val *ret_row, bool *ret_found) MUST_USE;

/* Moves by MDB_NEXT, MDB_PREV or MDB_LAST, and verifies that row, which must be after *key for
 * MDB_NEXT and before it otherwise. If there is none, the cursor stays where it is. */
enum store_err store_row_step(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_cursor_op op,
                              MDB_val *key, MDB_val *ret_row, bool *ret_found) MUST_USE;

/* The step of a scan, which also verifies the branches between two leaves. *key must be the
 * cursor's row, as LMDB returned it. */
enum store_err store_row_next(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val *key,
                              MDB_val *ret_row, bool *ret_found) MUST_USE;

/* Like mdb_cursor_put, after verifying the position with store_row_seek. */
enum store_err store_row_put(MDB_cursor *cursor, store_row_verify_fn *verify, MDB_val key,
                             MDB_val *row, unsigned flags) MUST_USE;

/* Reserves a row of `size` bytes, normally at the end of the tree. The caller must fill *ret_data
 * before its next call on the transaction. Otherwise it is put as by store_row_put, and a row left
 * under this key by an interrupted flush is overwritten, whatever its size. */
enum store_err store_row_append(MDB_txn *txn, MDB_dbi dbi, store_row_verify_fn *verify,
                                struct slice key, size_t size, uint8_t **ret_data) MUST_USE;

#endif

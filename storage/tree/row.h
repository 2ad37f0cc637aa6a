/* row.h: helpers shared by the trees for appending and encrypting rows.
 *
 * Thread: that of the transaction. */
#ifndef STORAGE_TREE_ROW_H
#define STORAGE_TREE_ROW_H

#include <lmdb.h>

#include "base/slice.h"
#include "storage/disk/cipher.h"
#include "storage/tree/err.h"

/* Returns the store's cipher from the environment's user context, or NULL if rows are not
 * encrypted. Only the write transaction may encrypt. */
static inline struct cipher *store_row_cipher(MDB_txn *txn)
{
    return mdb_env_get_userctx(mdb_txn_env(txn));
}

/* Reserves a row of `size` bytes, normally at the end of the tree. The caller must fill *ret_data
 * before its next call on the transaction. A row left under this key by an interrupted flush is
 * overwritten, whatever its size. */
enum store_err store_row_append(MDB_txn *txn, MDB_dbi dbi, struct slice key, size_t size,
                                uint8_t **ret_data) MUST_USE;

#endif

/* row.h: what rows of several trees have in common: how they are appended, and who encrypts them.
 * Thread: that of the transaction. */
#ifndef STORAGE_TREE_ROW_H
#define STORAGE_TREE_ROW_H

#include <lmdb.h>

#include "base/slice.h"
#include "storage/disk/cipher.h"
#include "storage/tree/err.h"

/* The store's cipher, which hangs on the environment. NULL: rows are not encrypted. Only the write
 * transaction encrypts. */
static inline struct cipher *store_row_cipher(MDB_txn *txn)
{
    return mdb_env_get_userctx(mdb_txn_env(txn));
}

/* Makes a row of `size` bytes, normally behind all others. The caller fills *ret_room before its
 * next call on the transaction. A row that an interrupted flush left under this key is overwritten,
 * whatever its size. */
enum store_err store_row_append(MDB_txn *txn, MDB_dbi dbi, struct slice key, size_t size,
                                uint8_t **ret_room) MUST_USE;

#endif

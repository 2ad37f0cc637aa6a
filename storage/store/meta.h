/* meta.h: the meta row: what the store publishes about itself, in one row (I3).
 *
 *   LMDB key: "store"
 *   offset size
 *        0    8  checksum of all that follows
 *        8    8  revision, as in the message: all that a new read transaction needs
 *       16    -  holdfastpb.StoreMeta
 *
 * In an encrypted store the state's hash is hidden (cipher_hide), and has no meaning without the
 * key. Little-endian. Internal to storage/. Thread: that of the transaction. Errors: store_err.
 */
#ifndef STORAGE_STORE_META_H
#define STORAGE_STORE_META_H

#include <lmdb.h>

#include "base/assert.h"
#include "storage/store/access.h"

/* The format of all six trees together. It changes with the rows of any of them, so that an older
 * program refuses the store instead of taking new rows for damage. */
enum { STORE_FORMAT = 5, STORE_META_BYTES_MAX = 1 << 20 };

struct store_meta {
    uint64_t cluster_id;
    uint64_t next_layer_id;
    struct hash_seed count_seed;
    struct store_state state;
};

enum store_err store_meta_put(MDB_txn *txn, MDB_dbi dbi, const struct store_meta *meta) MUST_USE;

/* Reads and verifies the row. membership is a copy in the arena. STORE_E_VERSION: it has another
 * format. */
enum store_err store_meta_get(MDB_txn *txn, MDB_dbi dbi, struct arena *arena,
                              struct store_meta *ret_meta) MUST_USE;

/* Reads only what a reader needs, without decoding the rest. */
enum store_err store_meta_visible(MDB_txn *txn, MDB_dbi dbi, struct store_visible *ret_visible)
    MUST_USE;

#endif

/* table.h: the table tree (named `part` on disk), which holds the system tables: replicated state
 * other than keys, such as leases, alarms and users.
 *
 * A row is a struct kv_record with only key, value, tombstone, checksum and mod.main, the log index
 * of its change. The first byte of a key is the table number, starting at 1, which the tree itself
 * does not interpret.
 *
 *   LMDB key:  row key | inverted log index (8, BE), so that the newest change comes first
 *   value:     checksum (8) | flags (1): 1 tombstone | key check (4) | the row's bytes
 *
 * The key check covers the LMDB key, so that a search can verify its neighbors without reading
 * them.
 *
 * In an encrypted store, the checksum and the bytes are encrypted, the latter with the LMDB key as
 * associated data (storage/disk/cipher.h).
 *
 * Readers read at a published index and skip newer changes, which are left over from an interrupted
 * flush and will be rewritten by replay (I3). A change therefore does not remove the version that
 * it supersedes. Instead it leaves a cleanup row with its log index and row key, and
 * table_tree_clean removes the superseded versions once no reader needs an earlier index:
 *
 *   LMDB key:  0 (1) | log index (8, BE) | row key | 0 (8); no value
 *
 * Little-endian, except for the keys.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_TABLE_H
#define STORAGE_TREE_TABLE_H

#include <lmdb.h>

#include "base/arena.h"
#include "base/assert.h"
#include "storage/memory/record.h"
#include "storage/tree/row.h"

enum {
    TABLE_TREE_KEY_BYTES_MAX = 480,
    TABLE_TREE_ROW_BYTES_MAX = 1 << 20,
    TABLE_TREE_DB_KEY_BYTES_MAX = 1 + 8 + TABLE_TREE_KEY_BYTES_MAX + 8, /* of an LMDB key */
};

/* Opens the tree and sets its comparator. Each process must call this before using the database. */
enum store_err table_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi) MUST_USE;

store_row_verify_fn table_tree_verify;

/* Puts rows in key order, and the changes of one row oldest first. Zero-initialize it. */
struct table_tree_writer {
    size_t last_bytes; /* size of the last key written; 0: none */
    uint8_t last[TABLE_TREE_DB_KEY_BYTES_MAX];
};

/* Writes a change, idempotently. A tombstone for a row that is not in the tree is skipped.
 * *ret_is_adjacent is set if the row directly follows the previous one written, and so usually
 * shares its page. */
enum store_err table_tree_put(struct table_tree_writer *w, MDB_txn *txn, MDB_dbi dbi,
                              const struct kv_record *row, bool *ret_is_adjacent) MUST_USE;

/* Reads the row as of `index`. It points into the map, or into the arena if it was decrypted.
 * *ret_found is false if there is none. */
enum store_err table_tree_get(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t index,
                              struct arena *arena, struct kv_record *ret_row, bool *ret_found)
    MUST_USE;

/* Reads the first row at or after `key` (TABLE_TREE_AT), or strictly after it (TABLE_TREE_AFTER),
 * like table_tree_get. */
enum table_tree_from { TABLE_TREE_AT, TABLE_TREE_AFTER };
enum store_err table_tree_seek(MDB_cursor *cursor, struct slice key, enum table_tree_from from,
                               int64_t index, struct arena *arena, struct kv_record *ret_row,
                               bool *ret_found) MUST_USE;

/* Like table_tree_seek, but takes bounded time: it stops at the first key that has any version, and
 * verifies only that key. Until table_tree_load, only the key of *ret_row may be used. */
enum store_err table_tree_find(MDB_cursor *cursor, struct slice key, enum table_tree_from from,
                               int64_t index, struct kv_record *ret_row, bool *ret_found) MUST_USE;

/* Decrypts and verifies a row from table_tree_find; call it only once per row. The result is a
 * tombstone if the row was deleted or did not yet exist at that index. */
enum store_err table_tree_load(MDB_cursor *cursor, struct arena *arena, struct kv_record *row)
    MUST_USE;

/* Processes the oldest cleanup row with an index of at most `limit`. The row's version that is
 * current at `limit` is kept unless it is a tombstone, and older ones are removed. *ret_removed is
 * the number of LMDB rows removed, including the cleanup row, or 0 if there was none. */
enum store_err table_tree_clean(MDB_txn *txn, MDB_dbi dbi, int64_t limit, uint32_t *ret_removed)
    MUST_USE;

#endif

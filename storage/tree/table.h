/* table.h: the `part` tree: rows of replicated state beside the keys (leases, alarms, users, ...).
 *
 * A row is a struct kv_record, of which only key, value, tombstone and sum are used, and mod.main:
 * the log index of its change. The first byte of a key, from 1, says to which part of the state the
 * row belongs; the tree itself does not use that.
 *
 *   LMDB key:  row key | inverted log index (8, BE)     so the newest change of a row comes first
 *   value:     sum (8) | flags (1): 1 tombstone | the row's bytes
 *
 * In an encrypted store the sum is hidden, and the bytes are an encrypted piece whose place is the
 * LMDB key (storage/disk/cipher.h).
 *
 * Readers ask for the state at a published index, and skip newer changes: these are left over from
 * an interrupted flush, and the replay writes them again (I3). So a change does not remove the one
 * that it supersedes. Instead it leaves a note with its log index and row key. part_tree_clean
 * removes the superseded changes of that row once nobody reads at an index before the note's:
 *
 *   LMDB key:  0 (1) | log index (8, BE) | row key | 0 (8); no value
 *
 * Little-endian, except for the keys. Internal to storage/. Thread: that of the transaction.
 * Errors: store_err.
 */
#ifndef STORAGE_TREE_TABLE_H
#define STORAGE_TREE_TABLE_H

#include <lmdb.h>

#include "base/arena.h"
#include "base/assert.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

enum {
    PART_TREE_KEY_BYTES_MAX = 480,
    PART_TREE_ROW_BYTES_MAX = 1 << 20,
    PART_TREE_PATH_BYTES_MAX = 1 + 8 + PART_TREE_KEY_BYTES_MAX + 8, /* length of a key of LMDB */
};

/* Opens the tree and sets its comparator. Each process must call this at open, before any other use
 * of the database. */
enum store_err part_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi) MUST_USE;

/* Puts rows in the order of their keys; of each the older change before the newer one. Starts as
 * { 0 }. */
struct part_tree_writer {
    size_t last_bytes; /* length of the key that was put last; 0: none */
    uint8_t last[PART_TREE_PATH_BYTES_MAX];
};

/* Putting the same change again has no effect. A tombstone for a row that the tree does not have is
 * not written. *ret_is_beside: the row stands right behind the one that was put before, so it is
 * mostly in the same page. */
enum store_err part_tree_put(struct part_tree_writer *w, MDB_txn *txn, MDB_dbi dbi,
                             const struct kv_record *row, bool *ret_is_beside) MUST_USE;

/* Returns the row's state at `index`, as a view into the map, or decrypted in the arena. *ret_found
 * is false when there is none. */
enum store_err part_tree_get(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t index,
                             struct arena *arena, struct kv_record *ret_row, bool *ret_found)
    MUST_USE;

/* Returns the first row at or after `key` (PART_TREE_AT), or the first one after it
 * (PART_TREE_BEHIND), in its state at `index`, likewise. */
enum part_tree_from { PART_TREE_AT, PART_TREE_BEHIND };
enum store_err part_tree_seek(MDB_cursor *cursor, struct slice key, enum part_tree_from from,
                              int64_t index, struct arena *arena, struct kv_record *ret_row,
                              bool *ret_found) MUST_USE;

/* Like part_tree_seek, but in bounded time: stops at the first key that the tree has in any state,
 * and reads nothing of its row. Until part_tree_load, only the key of *ret_row may be used. */
enum store_err part_tree_find(MDB_cursor *cursor, struct slice key, enum part_tree_from from,
                              int64_t index, struct kv_record *ret_row, bool *ret_found) MUST_USE;

/* Decrypts and verifies a row from part_tree_find, once. It is a tombstone if the row was removed
 * at that index, or did not exist yet. */
enum store_err part_tree_load(MDB_cursor *cursor, struct arena *arena, struct kv_record *row)
    MUST_USE;

/* Processes the oldest note whose index is at most `limit`. Of the note's row, the change that is
 * valid at `limit` stays, unless it is a tombstone; older changes are removed. *ret_removed: number
 * of LMDB rows removed, including the note; 0: there was no such note. */
enum store_err part_tree_clean(MDB_txn *txn, MDB_dbi dbi, int64_t limit, uint32_t *ret_removed)
    MUST_USE;

#endif

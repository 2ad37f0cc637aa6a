/* key.h: the `key` tree: (user key, revision descending) -> the record without its value.
 *
 * LMDB limits keys to 511 bytes, but user keys can be longer. A key of up to KEY_TREE_SEGMENT_BYTES
 * is stored in the root layer. A longer one is split into segments of that size, and each full
 * segment has a row pointing to a child layer that holds the rest (as in Masstree, Mao et al. 2012,
 * §4.1). This preserves byte order exactly.
 *
 *   LMDB key:  layer (0, or 1 and 8 bytes big-endian) | segment | kind | inverted revision (8, BE)
 *   kind 0:    a record, or a run of records keyed by the oldest revision. Runs do not overlap,
 *              so a seek to a revision finds the row with the newest record at or below it.
 *   kind 1:    the child layer of this segment, which sorts after kind 0
 * The comparator compares layer and segment bytewise, shorter first, and then the last 9 bytes.
 *
 * In an encrypted store, only the records' checksums are encrypted (cipher_encrypt_u64).
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_KEY_H
#define STORAGE_TREE_KEY_H

#include <lmdb.h>

#include "base/assert.h"
#include "storage/memory/key_interval.h"
#include "storage/memory/record.h"
#include "storage/tree/row.h"

enum {
    KEY_TREE_SEGMENT_BYTES = 448,
    KEY_TREE_LAYER_BYTES = 9,
    KEY_TREE_SUFFIX_BYTES = 9, /* kind and inverted revision */
    KEY_TREE_ROW_KEY_BYTES_MAX =
        KEY_TREE_LAYER_BYTES + KEY_TREE_SEGMENT_BYTES + KEY_TREE_SUFFIX_BYTES,
    KEY_TREE_RUN_MAX = 32, /* records per run */
};

/* Opens the tree and sets its comparator. Each process must call this before using the database. */
enum store_err key_tree_open(MDB_txn *txn, MDB_dbi *ret_dbi) MUST_USE;

store_row_verify_fn key_tree_verify;

/* Puts many records in key order, finding neighbors without a search from the root. Valid within
 * one write transaction. */
struct key_tree_writer {
    MDB_cursor *cursor; /* NULL: closed */
    size_t last_bytes;  /* size of the last row key written; 0: none */
    uint8_t last[KEY_TREE_ROW_KEY_BYTES_MAX];
};
enum store_err key_tree_writer_open(struct key_tree_writer *w, MDB_txn *txn, MDB_dbi dbi) MUST_USE;
void key_tree_writer_close(struct key_tree_writer *w); /* idempotent */

/* Writes a run: `count` consecutive changes to one key, newest first, at most KEY_TREE_RUN_MAX.
 * This is idempotent, and removes overlapping rows left by an interrupted flush. IDs for new layers
 * come from next_layer_id, which the caller must store in the same transaction. *ret_row_bytes is
 * the row's size. *ret_is_adjacent is set if the row directly follows the previous one written, and
 * so shares its leaf or a half of it. */
enum store_err key_tree_put(struct key_tree_writer *w, const struct kv_record *records,
                            size_t count, uint64_t *next_layer_id, size_t *ret_row_bytes,
                            bool *ret_is_adjacent) MUST_USE;

/* Removes the records of key with mod.main < below (or <= with `at`), newest first, and any layers
 * that become empty. `removed` is called before each record is removed, so that its row in the rev
 * tree can be removed too. */
typedef enum store_err key_tree_removed_fn(void *owner, const struct kv_record *record);
enum store_err key_tree_prune(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t below, bool at,
                              key_tree_removed_fn *removed, void *owner) MUST_USE;

/* Reads the newest record of key with mod.main <= revision, which may be a tombstone. The record
 * has no value; its key is the caller's slice. */
enum store_err key_tree_get(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t revision,
                            struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* A cursor over the records with mod.main <= revision, in key order. It returns the newest such
 * record of each key, or with every_version all of them, newest first. Tombstones are included. The
 * tree must not change during the scan. A damaged row ends it with STORE_E_CORRUPT. */
struct key_tree_cursor;

enum store_err key_tree_cursor_open(MDB_txn *txn, MDB_dbi dbi, int64_t revision, bool every_version,
                                    struct key_tree_cursor **ret_cursor) MUST_USE;
/* Reuses the cursor for another scan, at another revision or in another read transaction of the
 * same environment. */
enum store_err key_tree_cursor_renew(struct key_tree_cursor *c, MDB_txn *txn, int64_t revision,
                                     bool every_version) MUST_USE;

/* Until the next renewal, returns a key whose records are all newer than the revision as a
 * tombstone at revision 0. Otherwise one call could skip any number of such keys. Incompatible with
 * every_version. */
void key_tree_cursor_show_newer_keys(struct key_tree_cursor *c);

/* From the next seek until the next renewal, stops the scan at a layer that is entirely past the
 * interval's end, without entering it. Other records past the end are still returned. The end is
 * borrowed; the start is ignored. */
void key_tree_cursor_end_at(struct key_tree_cursor *c, const struct key_interval *keys);

/* Returns how many layers the cursor has entered or left since the last call or renewal. Each
 * costs a search, and one long key has thousands. */
uint64_t key_tree_cursor_take_layers(struct key_tree_cursor *c);

/* Finds the first record whose key is at or after `key`. */
enum store_err key_tree_cursor_seek(struct key_tree_cursor *c, struct slice key,
                                    struct kv_record *ret_record, bool *ret_found) MUST_USE;
/* The key is valid until the next call on the cursor. */
enum store_err key_tree_cursor_next(struct key_tree_cursor *c, struct kv_record *ret_record,
                                    bool *ret_found) MUST_USE;
/* Accepts NULL. A cursor in a write transaction must be closed before the transaction ends. */
void key_tree_cursor_close(struct key_tree_cursor *c);

#endif

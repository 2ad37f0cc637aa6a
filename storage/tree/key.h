/* key.h: the `key` tree: (user key, revision descending) -> the record without its value.
 *
 * LMDB's keys end at 511 bytes; user keys do not. A key of up to KEY_TREE_SEGMENT_BYTES stands
 * in the root layer. A longer one is cut into segments of exactly that size: each full segment
 * has one row that names a child layer, where the rest goes on (as in Masstree, Mao et al. 2012,
 * §4.1); so byte order is kept exactly, and a walk descends and returns.
 *
 *   LMDB key:  layer (0, or 1 and 8 bytes big-endian) | segment | kind | inverted revision (8, BE)
 *   kind 0: a record, newest first, or a run of them under the revision of the oldest: runs do not
 *           overlap, so a seek to a revision finds the row that has the newest up to it;
 *   kind 1: the child layer of this segment, sorts after 0
 *   The comparator compares layer and segment as bytes, the shorter first, then the last 9 bytes.
 *
 * In an encrypted store the rows are as in others, but the records' checksums are hidden
 * (cipher_hide).
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err.
 */
#ifndef STORAGE_TREE_KEY_H
#define STORAGE_TREE_KEY_H

#include <lmdb.h>

#include "base/assert.h"
#include "storage/memory/key_interval.h"
#include "storage/memory/record.h"
#include "storage/tree/err.h"

enum {
    KEY_TREE_SEGMENT_BYTES = 448,
    KEY_TREE_LAYER_BYTES = 9,
    KEY_TREE_SUFFIX_BYTES = 9, /* kind and inverted revision */
    KEY_TREE_ROW_KEY_BYTES_MAX =
        KEY_TREE_LAYER_BYTES + KEY_TREE_SEGMENT_BYTES + KEY_TREE_SUFFIX_BYTES,
    KEY_TREE_RUN_MAX = 32, /* records per run */
};

/* Opens the tree and sets its comparator. Each process does this before any other use of the
 * database. */
enum store_err key_tree_open(MDB_txn *txn, MDB_dbi *ret_dbi) MUST_USE;

/* Puts many records in the order of their keys: neighbours are found without a search from the
 * root. Lives within one write transaction. */
struct key_tree_writer {
    MDB_cursor *cursor; /* NULL: closed */
    size_t last_bytes;  /* size of the row key that was put last; 0: none */
    uint8_t last[KEY_TREE_ROW_KEY_BYTES_MAX];
};
enum store_err key_tree_writer_open(struct key_tree_writer *w, MDB_txn *txn, MDB_dbi dbi) MUST_USE;
void key_tree_writer_close(struct key_tree_writer *w); /* closing again does nothing */

/* Writes the row of a run: `count` changes of one key, newest first, at most KEY_TREE_RUN_MAX. No
 * other change of that key may lie between them. Putting the same again changes nothing; rows with
 * some of these changes, which an interrupted flush left, are removed. When a long key needs
 * layers, their ids are taken from next_layer_id, which the caller stores in the same transaction.
 * *ret_row_bytes is the row's size. *ret_is_beside: the row stands right behind the one that was
 * put before it, so in the same leaf or in a half of it. */
enum store_err key_tree_put(struct key_tree_writer *w, const struct kv_record *records,
                            size_t count, uint64_t *next_layer_id, size_t *ret_row_bytes,
                            bool *ret_is_beside) MUST_USE;

/* Removes the records of key with mod.main < below, newest first, and layers that become empty.
 * With `at` also the record with mod.main == below. `removed` is called for each record before it
 * goes, so that its row in the rev tree can be removed, too. */
typedef enum store_err key_tree_removed_fn(void *owner, const struct kv_record *record);
enum store_err key_tree_prune(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t below, bool at,
                              key_tree_removed_fn *removed, void *owner) MUST_USE;

/* Reads the newest record of key with mod.main <= revision, which may be a tombstone. The record
 * has no value; its key is the caller's slice. */
enum store_err key_tree_get(MDB_txn *txn, MDB_dbi dbi, struct slice key, int64_t revision,
                            struct kv_record *ret_record, bool *ret_found) MUST_USE;

/* A walk over records with mod.main <= revision in key order. It gives the newest such record of
 * each key, or with every_version all of them, newest first; tombstones are included. The tree must
 * not change meanwhile. STORE_E_CORRUPT at a damaged row ends the walk. */
struct key_tree_cursor;

enum store_err key_tree_cursor_open(MDB_txn *txn, MDB_dbi dbi, int64_t revision, bool every_version,
                                    struct key_tree_cursor **ret_cursor) MUST_USE;
/* Uses the cursor for another walk, in a read transaction of the same environment: after its first
 * transaction has ended, or for another revision. */
enum store_err key_tree_cursor_renew(struct key_tree_cursor *c, MDB_txn *txn, int64_t revision,
                                     bool every_version) MUST_USE;

/* Until the next renewal, a key whose records are all newer than the revision is returned as a
 * tombstone of revision 0. Otherwise one call may skip any number of such keys. Not for walks with
 * every_version. */
void key_tree_cursor_show_newer_keys(struct key_tree_cursor *c);

/* From the next seek until the next renewal, the walk ends at a layer that lies wholly beyond the
 * interval's end, without entering it. Other records beyond the end are still returned. The end is
 * borrowed; the start is ignored. */
void key_tree_cursor_end_at(struct key_tree_cursor *c, const struct key_interval *keys);

/* Returns how many layers the cursor has entered or left since the last call or renewal. Each
 * costs a search, and one long key has thousands. */
uint64_t key_tree_cursor_take_layers(struct key_tree_cursor *c);

/* Finds the first record whose key is at or after `key`. */
enum store_err key_tree_cursor_seek(struct key_tree_cursor *c, struct slice key,
                                    struct kv_record *ret_record, bool *ret_found) MUST_USE;
/* The key stays valid until the next call on the cursor. */
enum store_err key_tree_cursor_next(struct key_tree_cursor *c, struct kv_record *ret_record,
                                    bool *ret_found) MUST_USE;
/* NULL is fine. A cursor of a write transaction must be closed before that ends. */
void key_tree_cursor_close(struct key_tree_cursor *c);

#endif

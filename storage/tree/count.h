/* count.h: the `count` tree: the number of live keys between consecutive boundaries.
 *
 * A boundary is a live key of up to COUNT_TREE_BOUNDARY_BYTES_MAX bytes whose hash has enough
 * trailing zeros, which is about one key in 32. More zeros promote it to higher levels, one
 * boundary in 16 per level. The empty boundary precedes all keys on every level. A boundary's row
 * on each level holds the number of live keys in its block, from itself up to the next boundary of
 * that level:
 *
 *   LMDB key:  level (1) | boundary
 *   row:       format (1) | level of the boundary (1) | 2 zero | count (8) | check (4)
 *
 * Little-endian; the check covers the row's key and the rest. This is a skip list: counting an
 * interval reads a few rows per level on the way up and down, plus the keys of the two partial
 * blocks at its ends. The boundaries depend only on the live keys and the store's seed, so the tree
 * is history-independent and never needs rebalancing. The seed is secret, so a client cannot choose
 * keys that avoid boundaries. Members have different seeds and thus different trees, which yield
 * the same counts; snapshots omit the tree.
 *
 * The rows always match the published revision, because a flush changes them in the transaction
 * that publishes (I3). A missed update causes STORE_E_CORRUPT or a wrong count, so all code that
 * writes to the key tree must update them too (store/counts.c).
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_COUNT_H
#define STORAGE_TREE_COUNT_H

#include <lmdb.h>

#include "base/hash.h"
#include "storage/memory/key_interval.h"
#include "storage/tree/err.h"
#include "storage/tree/key_index.h"

enum {
    COUNT_TREE_LEVELS = 6,
    COUNT_TREE_BOUNDARY_BYTES_MAX = 500, /* a row's key must fit in LMDB's 511 bytes */
    COUNT_TREE_ROW_BYTES = 16,
    COUNT_TREE_NONE = -1
};

/* flags: MDB_CREATE or 0. */
enum store_err count_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi) MUST_USE;

store_row_verify_fn count_tree_verify;

/* Initializes the tree for a store without keys, with only the empty boundary. */
enum store_err count_tree_reset(MDB_txn *txn, MDB_dbi dbi) MUST_USE;

/* Returns the highest level on which this key is a boundary while live, or COUNT_TREE_NONE. */
int count_tree_level_of(struct hash_seed seed, struct slice key);

/* ---- counting ---- */

enum { COUNT_TREE_LAYER_STEPS = 4 }; /* to enter or leave a layer of a long key */

struct count_tree_reader {
    MDB_cursor *rows;
    struct key_index_cursor *keys; /* opened at the published revision, one version per key */
    uint64_t steps_left;          /* steps left: each row or key costs one */
};

/* Counts the live keys of the interval, which must not be empty. *ret_known is false if steps_left
 * ran out. */
enum store_err count_tree_count(struct count_tree_reader *r, const struct key_interval *keys,
                                uint64_t *ret_count, bool *ret_known) MUST_USE;

/* ---- updating ---- */

struct count_boundary {
    size_t size;
    uint8_t bytes[COUNT_TREE_BOUNDARY_BYTES_MAX];
};

struct count_block {
    bool is_open;
    bool is_changed; /* the count differs from the stored row */
    bool has_next;
    int boundary_level;
    uint64_t count;
    struct count_boundary start;
    struct count_boundary next;
};

/* A scan of the previously live keys in one level 0 block, up to the last boundary created in
 * it. */
struct count_walk {
    struct count_boundary from; /* start of the block */
    uint64_t total;             /* previously live keys from there to the block's end */
    uint64_t visited;           /* number of those already visited */
    bool total_is_known;
    bool has_begun;
    struct kv_record record; /* the record at the cursor */
    bool found;
};

/* About 7 KiB, on the caller's stack; private to count_write.c. Keep large buffers out of it,
 * because LMDB may write past its copies of damaged pages. */
struct count_tree_writer {
    MDB_txn *txn;
    MDB_dbi dbi;
    struct hash_seed seed;
    MDB_cursor *rows;
    struct key_index_cursor *old_keys; /* NULL: no key was live */
    bool has_loaded;
    struct count_walk walk;
    struct count_block blocks[COUNT_TREE_LEVELS];
};

/* `old_keys` is a cursor on the key tree from before the changes, borrowed until the end. It may
 * be NULL if no key is live at or after any key that will be added. */
enum store_err count_tree_writer_begin(struct count_tree_writer *w, MDB_txn *txn, MDB_dbi dbi,
                                       struct hash_seed seed, struct key_index_cursor *old_keys)
    MUST_USE;

/* Records that a key is created (delta 1) or deleted (-1). Keys must ascend. Returns
 * STORE_E_CORRUPT if the rows are inconsistent with the previous keys. */
enum store_err count_tree_change(struct count_tree_writer *w, struct slice key, int delta) MUST_USE;

/* Writes the blocks still in memory, unless `discard` is set, and closes the writer whatever the
 * result. Safe to call on a zeroed writer. */
enum store_err count_tree_writer_end(struct count_tree_writer *w, bool discard) MUST_USE;

/* Computes an upper bound on the bytes that this many changes dirty. */
enum store_err count_tree_dirty_bytes(MDB_txn *txn, MDB_dbi dbi, uint64_t changes,
                                      uint64_t *ret_bytes) MUST_USE;

#endif

/* count.h: the `count` tree: how many keys live from one boundary to the next.
 *
 * A boundary is a live key of up to COUNT_TREE_BOUNDARY_BYTES_MAX bytes whose hash ends in zeros,
 * about every 32nd; more zeros take it to higher levels, one boundary in 16 to the next. In front
 * of all keys stands the empty boundary, on every level. On each level the row of a boundary says
 * how many keys live from it (with it) up to the next one of that level:
 *
 *   LMDB key:  level (1) | boundary
 *   row:       format (1) | level of the boundary (1) | 2 zero | count (8) | check (4)
 *
 * Little-endian; the check is over the row's key and the rest. So a skip list: what lives in an
 * interval is a few rows of each level on the way up and down again, and the keys of two blocks at
 * its ends. Which keys are boundaries depends only on the live keys and the store's seed: the same
 * keys make the same tree, whatever happened before, and nothing has to be split or joined for its
 * size. The seed is secret, so a client cannot avoid boundaries by the hash of its keys. Members
 * have different seeds and so different trees, which give the same counts; snapshots omit the tree.
 *
 * The rows are always of the published revision: a flush changes them in the transaction that
 * publishes (I3). A row that was missed shows as STORE_E_CORRUPT or as a wrong count, so whatever
 * writes into the key tree changes them too: store/counts.c.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err.
 */
#ifndef STORAGE_TREE_COUNT_H
#define STORAGE_TREE_COUNT_H

#include <lmdb.h>

#include "base/hash.h"
#include "storage/memory/key_interval.h"
#include "storage/tree/err.h"
#include "storage/tree/key.h"

enum {
    COUNT_TREE_LEVELS = 6,
    COUNT_TREE_BOUNDARY_BYTES_MAX = 500, /* a row's key must fit into LMDB's 511 bytes */
    COUNT_TREE_ROW_BYTES = 16,
    COUNT_TREE_NONE = -1
};

/* flags: MDB_CREATE or 0. */
enum store_err count_tree_open(MDB_txn *txn, unsigned flags, MDB_dbi *ret_dbi) MUST_USE;

/* Makes the tree for a store without keys: only the empty boundary. */
enum store_err count_tree_reset(MDB_txn *txn, MDB_dbi dbi) MUST_USE;

/* The highest level on which this key is a boundary while it is live; COUNT_TREE_NONE: it is no
 * boundary. */
int count_tree_level_of(struct hash_seed seed, struct slice key);

/* ---- counting ---- */

enum { COUNT_TREE_LAYER_STEPS = 4 }; /* for entering or leaving a layer of a long key */

struct count_tree_reader {
    MDB_cursor *rows;
    struct key_tree_cursor *keys; /* opened at the published revision, one version per key */
    uint64_t steps_max;           /* steps left: each row or key costs one */
};

/* Counts the live keys of the interval, which must not be empty. *ret_known is false when steps_max
 * ran out first. */
enum store_err count_tree_count(struct count_tree_reader *r, const struct key_interval *keys,
                                uint64_t *ret_count, bool *ret_known) MUST_USE;

/* ---- changing ---- */

struct count_boundary {
    size_t size;
    uint8_t bytes[COUNT_TREE_BOUNDARY_BYTES_MAX];
};

struct count_block {
    bool is_open;
    bool is_changed; /* the row on disk has another count */
    bool has_next;
    int boundary_level;
    uint64_t count;
    struct count_boundary start;
    struct count_boundary next;
};

/* Walks the keys that were live, before the changes, in one block of level 0. Goes as far as the
 * last boundary that was created in the block. */
struct count_walk {
    struct count_boundary from; /* where the block begins */
    uint64_t total;             /* number of keys that were live from there to the block's end */
    uint64_t passed;            /* number of these already passed */
    bool total_is_known;
    bool has_begun;
    struct kv_record record; /* the record at the cursor */
    bool found;
};

/* About 7 KiB, on its caller's stack; only count_write.c uses the contents. Keep large data away
 * from it: if pages are damaged, LMDB may write past its copies of them. */
struct count_tree_writer {
    MDB_txn *txn;
    MDB_dbi dbi;
    struct hash_seed seed;
    MDB_cursor *rows;
    struct key_tree_cursor *before; /* NULL: no key was live */
    bool has_loaded;
    struct count_walk walk;
    struct count_block blocks[COUNT_TREE_LEVELS];
};

/* before: a cursor over the key tree as it was before the changes, borrowed until the end. NULL
 * when no key is live at or after any key that will be added. */
enum store_err count_tree_writer_begin(struct count_tree_writer *w, MDB_txn *txn, MDB_dbi dbi,
                                       struct hash_seed seed, struct key_tree_cursor *before)
    MUST_USE;

/* A key becomes live (change 1) or stops being live (-1). Keys ascend from call to call.
 * STORE_E_CORRUPT when the rows cannot belong to the keys of before. */
enum store_err count_tree_change(struct count_tree_writer *w, struct slice key, int change)
    MUST_USE;

/* Writes what is still in memory, or nothing with `discard`. The writer is finished whatever the
 * result. A writer of zeros has not begun, and ending it is fine. */
enum store_err count_tree_writer_end(struct count_tree_writer *w, bool discard) MUST_USE;

/* Upper bound for how much of the tree's pages so many changes dirty. */
enum store_err count_tree_dirty_bytes(MDB_txn *txn, MDB_dbi dbi, uint64_t changes,
                                      uint64_t *ret_bytes) MUST_USE;

#endif

/* block_tree.h: an LMDB tree whose rows are packed into blocks of one size.
 *
 * LMDB puts each changed page wherever one is free, so a tree of small rows costs a disk operation
 * for nearly every page. A block is an overflow value, and thus contiguous. Since all blocks have
 * the same size, a freed one fits the next.
 *
 * The tree divides all positions into ranges, without gaps. Each range has a small summary, which
 * changes when a row dies, and usually a block, which never changes.
 *
 *   LMDB key:  the range's last position, whose final byte is 0 for the summary and 1 for the block
 *   summary:   check (4) | ID (8) | block size, live bytes, dead bytes (4 each) |
 *              size of `after` (2) | after | the owner's part
 *   key 0 (1): check (4) | the live bytes of all ranges (8)
 * Numbers are little-endian, and a check covers the row's key and the rest of the row. A summary
 * states both of its bounds, so a search that damage has misled, or whose rows it has hidden,
 * fails. The ID seeds the checksums within the block, which ties that to its summary.
 *
 * Internal to storage/. Thread: that of the transaction. Errors: store_err. */
#ifndef STORAGE_TREE_BLOCK_TREE_H
#define STORAGE_TREE_BLOCK_TREE_H

#include <lmdb.h>

#include "base/assert.h"
#include "base/slice.h"
#include "storage/tree/err.h"

enum : uint32_t {
    /* Sizes on disk. Readers accept any, so the choice is not part of the format. */
    BLOCK_TREE_BYTES_MIN = 2 << 10,
    BLOCK_TREE_BYTES_MAX = 256 << 10,
    BLOCK_TREE_HEADER_BYTES = 16, /* LMDB's share of that */
    BLOCK_TREE_HEAD_BYTES_MAX = 448,
    BLOCK_TREE_SUMMARY_BYTES_MAX = 1536, /* of the owner's part */
};

/* A position is a head of any length and a number, and sorts by the head first:
 *   0 (1), or 255 for the end of the tree | head | number (8, BE) | 0 (1) */
struct block_position {
    size_t size;
    uint8_t bytes[1 + BLOCK_TREE_HEAD_BYTES_MAX + 9];
};

/* Encodes a position at `to`, which must have space for it. */
struct slice block_position_put(uint8_t *to, struct slice head, uint64_t number);

struct block_position block_position_of(struct slice head, uint64_t number);
struct block_position block_position_copy(struct slice position);

static inline struct slice block_position_slice(const struct block_position *p)
{
    return slice_of(p->bytes, p->size);
}

int block_position_compare(struct slice a, struct slice b);

/* The positions in (after, last]. The slices point into the map until the tree changes. The block
 * stays in place until its range is removed or the transaction ends. */
struct block_range {
    struct slice after; /* empty: this is the first range */
    struct slice last;
    uint64_t id;
    uint32_t live_bytes;
    uint32_t dead_bytes;
    struct slice summary;
    struct slice block; /* empty: the range has no rows, and no summary of the owner's */
};

bool block_range_is_last(const struct block_range *range);
bool block_range_has(const struct block_range *range, struct slice position);

/* A copy of a range that outlives changes to the tree, and whose summary may be edited. It points
 * into itself, so do not move it. */
struct block_draft {
    struct block_range range;
    struct block_position after;
    struct block_position last;
    uint8_t summary[BLOCK_TREE_SUMMARY_BYTES_MAX];
};

void block_draft_init(struct block_draft *draft, const struct block_range *range);

/* Moves `bytes` from the live to the dead. */
void block_draft_on_removed(struct block_draft *draft, size_t bytes);

/* Opens the tree and sets its comparator. With MDB_CREATE, the tree must be new. */
enum store_err block_tree_open(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *ret_dbi)
    MUST_USE;

/* Finds the range that has the position. An empty position means the first range. */
enum store_err block_tree_find(MDB_cursor *cursor, struct slice position,
                               struct block_range *ret_range) MUST_USE;

/* Finds the range that begins after `last`, which must not be the end of the tree. The cursor may
 * be anywhere, and the range that ended at `last` may have been removed. */
enum store_err block_tree_next(MDB_cursor *cursor, struct slice last, struct block_range *ret_range)
    MUST_USE;

enum store_err block_tree_live_bytes(MDB_txn *txn, MDB_dbi dbi, uint64_t *ret_bytes) MUST_USE;

/* ---- writing ----
 *
 * To rewrite adjacent ranges, remove them, and cover the same positions with block_tree_add or
 * block_tree_bridge before the commit. The slices must not point into the map. */

enum store_err block_tree_update(MDB_cursor *cursor, const struct block_draft *draft) MUST_USE;
enum store_err block_tree_remove(MDB_cursor *cursor, struct slice last) MUST_USE;

/* Adds a range with a block of range->block.size bytes, and sets its ID. *ret_block is zeroed, and
 * the caller fills it before its next call on the transaction. */
enum store_err block_tree_add(MDB_cursor *cursor, struct block_range *range, uint8_t **ret_block)
    MUST_USE;

/* Covers positions that have no rows. */
enum store_err block_tree_bridge(MDB_cursor *cursor, struct slice after, struct slice last)
    MUST_USE;

#endif

/* key_blocks.h: a cursor over the live rows of all blocks of the key index (key_index.h).
 *
 * Owner:    the caller, who zero-initializes it, and must not move it.
 * Lifetime: only the cursor itself may change the tree while it is open.
 * Thread:   that of the transaction. Internal to storage/. Errors: store_err. */
#ifndef STORAGE_TREE_KEY_BLOCKS_H
#define STORAGE_TREE_KEY_BLOCKS_H

#include "storage/memory/record.h"
#include "storage/tree/key_block.h"

struct key_blocks {
    MDB_cursor *rows;
    MDB_txn *txn;
    size_t txn_id;
    bool is_bound;             /* `rows` belongs to txn */
    struct block_draft *draft; /* the caller's, for a copy of the range; may be null */
    bool has_range;
    bool is_changed; /* the draft has not been saved */
    struct block_range range;
    bool found; /* reader.row is valid; false at the end */
    struct key_block_reader reader;
};

/* A cursor that has been used in a read transaction can be opened again in another. With a draft,
 * it then keeps its block unless the store has changed. */
enum store_err key_blocks_open(struct key_blocks *c, MDB_txn *txn, MDB_dbi dbi) MUST_USE;
void key_blocks_close(struct key_blocks *c); /* idempotent */

/* Moves to the first row at or after these. The key must not point into the cursor. */
enum store_err key_blocks_seek(struct key_blocks *c, struct slice key, int64_t revision) MUST_USE;
enum store_err key_blocks_next(struct key_blocks *c) MUST_USE;

/* A seek past the current row, for a scan. Rows that are out of order cannot make it go back. */
enum store_err key_blocks_skip(struct key_blocks *c, struct slice key, int64_t revision) MUST_USE;

static inline bool key_blocks_is_at(const struct key_blocks *c, struct slice key)
{
    return c->found && slice_equal(c->reader.row.key, key);
}

/* Decodes the current row. The key is valid until the cursor moves. */
enum store_err key_blocks_record(const struct key_blocks *c, struct kv_record *ret_record) MUST_USE;

/* Removes the current row, and needs a draft. That takes effect when the cursor leaves its block,
 * or is saved. */
void key_blocks_remove(struct key_blocks *c);
enum store_err key_blocks_save(struct key_blocks *c) MUST_USE;

#endif

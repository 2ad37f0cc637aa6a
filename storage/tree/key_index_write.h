/* key_index_write.h: rewrites the blocks of the key index (key_index.h), and removes its rows.
 *
 * Records are ordered by key, and then newest first. `block_bytes` is the size of new blocks,
 * without LMDB's header.
 *
 * Internal to storage/. Thread: that of the write transaction, which must be aborted after an
 * error. Errors: store_err. */
#ifndef STORAGE_TREE_KEY_INDEX_WRITE_H
#define STORAGE_TREE_KEY_INDEX_WRITE_H

#include "storage/tree/key_blocks.h"
#include "storage/tree/key_index.h"

/* What to do with the first `count` of some new records. */
struct key_index_plan {
    size_t count;
    uint32_t range_count; /* to rewrite with them; 0: they go to the delta */
    uint64_t dirty_bytes; /* of that rewrite, estimated */
};

/* There must be at least one record, and the plan covers at least one. */
enum store_err key_index_plan(MDB_txn *txn, struct key_index index, size_t block_bytes,
                              const struct kv_record *records, size_t count,
                              struct key_index_plan *ret_plan) MUST_USE;

/* Rewrites range_count adjacent ranges, beginning with the one that has the position. Their dead
 * rows are dropped, and they gain their rows from the delta and the records, which must belong to
 * them. Records whose keys are too long for a block are ignored. All rows are held in memory. */
enum store_err key_index_rewrite(MDB_txn *txn, struct key_index index, size_t block_bytes,
                                 struct slice position, uint32_t range_count,
                                 const struct kv_record *records, size_t count) MUST_USE;

/* Removes rows of many keys, cheapest in key order. Nothing else may use the blocks until it ends.
 * Do not move it. */
struct key_index_pruner {
    MDB_dbi delta;
    struct key_blocks blocks;
    struct block_draft draft;
    uint64_t delta_count; /* of the records that were removed from the delta */
};

/* Call key_index_pruner_end even after an error. */
enum store_err key_index_pruner_begin(struct key_index_pruner *p, MDB_txn *txn,
                                      struct key_index index) MUST_USE;

/* Removes the records of key with mod.main <= newest. */
enum store_err key_index_prune(struct key_index_pruner *p, struct slice key, int64_t newest)
    MUST_USE;

/* Saves the changes unless `err` is an error. Returns the first error. */
enum store_err key_index_pruner_end(struct key_index_pruner *p, enum store_err err) MUST_USE;

#endif

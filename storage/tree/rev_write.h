/* rev_write.h: appends records to the `rev` tree, removes them, and collects their space.
 *
 * Blocks never change, so appending rewrites the last one, and removing only clears a bit in a
 * summary. `block_bytes` is the size of new blocks, without LMDB's header.
 *
 * Internal to storage/. Thread: that of the write transaction, which must be aborted after an
 * error. Errors: store_err. */
#ifndef STORAGE_TREE_REV_WRITE_H
#define STORAGE_TREE_REV_WRITE_H

#include "storage/tree/rev.h"

/* Holds the last block in memory. Nothing else may use the tree until rev_writer_finish. */
struct rev_writer;

enum store_err rev_writer_open(MDB_txn *txn, MDB_dbi dbi, size_t block_bytes,
                               struct rev_writer **ret_w) MUST_USE;

/* Appends a record of at most REV_TREE_RECORD_BYTES_MAX (asserted). Revisions must ascend. The
 * first records may be in the tree already, from an interrupted flush, and must then be the same.
 * *ret_bytes is the space that was added. */
enum store_err rev_writer_put(struct rev_writer *w, const struct kv_record *record,
                              size_t *ret_bytes) MUST_USE;

enum store_err rev_writer_finish(struct rev_writer *w) MUST_USE;
void rev_writer_close(struct rev_writer *w); /* accepts NULL */

/* Removes the first of these records, and the following ones that begin in the same block. They
 * must ascend, and need not exist. *ret_count says how many were handled, and *ret_ranges how many
 * summaries have changed at most. */
enum store_err rev_tree_remove(MDB_txn *txn, MDB_dbi dbi, const struct kv_revision *mods,
                               size_t count, size_t *ret_count, size_t *ret_ranges) MUST_USE;

/* Rewrites range_count adjacent ranges without their dead records, beginning with the one that has
 * the position. */
enum store_err rev_tree_rewrite(MDB_txn *txn, MDB_dbi dbi, size_t block_bytes,
                                struct slice position, uint32_t range_count) MUST_USE;

#endif

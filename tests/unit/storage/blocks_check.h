/* blocks_check.h: asserts what must hold for every tree of blocks (storage/tree/block_tree.h).
 *
 * The ranges cover all positions, and the tree has no other rows. Each row is within its range, the
 * live bytes of each summary and of the tree are exact, and all slack is zero. */
#ifndef TESTS_UNIT_STORAGE_BLOCKS_CHECK_H
#define TESTS_UNIT_STORAGE_BLOCKS_CHECK_H

#include <lmdb.h>
#include <stdint.h>

struct blocks_stats {
    uint32_t range_count;
    uint32_t block_count;
    uint64_t row_count; /* of live records or key rows */
    uint64_t live_bytes;
    uint64_t dead_bytes;
};

struct blocks_stats blocks_check_records(MDB_txn *txn, MDB_dbi dbi);
struct blocks_stats blocks_check_keys(MDB_txn *txn, MDB_dbi dbi);

#endif

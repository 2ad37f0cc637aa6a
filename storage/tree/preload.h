/* preload.h: loads the pages of several rows from disk in parallel.
 *
 * LMDB faults on one page at a time, and has no call that locates a page without reading it. So
 * this descends the tree itself, one level at a time, and requests each level's pages together.
 *
 * It relies on the page format of LMDB 0.9 on 64-bit little-endian machines, but only for speed.
 * Every offset is checked, a page that looks different is skipped, and the caller still reads the
 * rows through LMDB.
 *
 * Internal to storage/. Thread: that of the transaction, which must be read-only. It blocks.
 * Bounds: READAHEAD_REQUESTS_MAX requests in flight per thread. */
#ifndef STORAGE_TREE_PRELOAD_H
#define STORAGE_TREE_PRELOAD_H

#include <lmdb.h>

#include "base/slice.h"

enum { PRELOAD_RANGES_MAX = 64 };

/* LMDB keys, both inclusive. */
struct preload_range {
    struct slice first;
    struct slice last;
};

/* Returns whether this thread has had a major page fault since it last asked. A system call. */
bool preload_is_due(void);

/* Loads the first and last leaf of each range, and the overflow pages of its rows in them. Ranges
 * in ascending order take the fewest requests. `map` is LMDB's map; NULL: nothing is loaded. */
void preload_ranges(MDB_txn *txn, const void *map, const char *tree,
                    const struct preload_range *ranges, size_t count);

#endif

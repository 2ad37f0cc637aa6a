/* prewarm.h: reads the store's file into the page cache sequentially, skipping its holes.
 *
 * It uses neither LMDB nor its map, so the store may be written, closed or replaced meanwhile.
 *
 * Owner:  the caller. A zeroed struct begins a pass, and holds no resources between steps.
 * Thread: any; a step blocks.
 * Bounds: a step reads at most 4 MiB, with READAHEAD_REQUESTS_MAX requests in flight. */
#ifndef STORAGE_STORE_PREWARM_H
#define STORAGE_STORE_PREWARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/assert.h"

struct store_prewarm {
    uint64_t bytes; /* read so far, or found in the cache */
    bool is_complete;
    /* Internal. */
    int64_t offset;
    int64_t data_end; /* the next hole */
    int64_t file_end; /* at the first step; what is written later is in the cache already */
};

/* `path` is store_options.path. Returns 0 or -errno. */
int store_prewarm_step(struct store_prewarm *pass, const char *path) MUST_USE;

#endif

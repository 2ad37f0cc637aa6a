/* prewarm.h: reads the store's file into the page cache sequentially, skipping its holes and
 * its free pages, which can be half of a busy store.
 *
 * The steps use neither LMDB nor its map, so the store may be written, closed or replaced
 * meanwhile.
 *
 * Owner:  the caller, who zeroes the struct. It holds a bit for each page until store_prewarm_done.
 * Thread: any; all but store_prewarm_done block.
 * Bounds: a step reads at most 4 MiB, with READAHEAD_REQUESTS_MAX requests in flight. */
#ifndef STORAGE_STORE_PREWARM_H
#define STORAGE_STORE_PREWARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/assert.h"
#include "storage/store/free_pages.h"
#include "storage/store/store.h"

struct store_prewarm {
    uint64_t bytes; /* read so far, or found in the cache */
    bool is_complete;
    /* Internal. */
    struct free_pages free; /* any that are reused later are in the cache, having been written */
    int64_t offset;
    int64_t data_end; /* the next hole */
    int64_t file_end; /* at the first step; what is written later is in the cache already */
};

/* Finds the free pages. If it cannot, the pass reads them too. */
void store_prewarm_begin(struct store_prewarm *pass, struct store *store);

/* `path` is store_options.path. Returns 0 or -errno. */
int store_prewarm_step(struct store_prewarm *pass, const char *path) MUST_USE;

void store_prewarm_done(struct store_prewarm *pass);

#endif

/* readahead.h: read-ahead for scans of the append-only trees, `rev` and `log`.
 *
 * Kernel read-ahead is disabled, because most reads are point lookups. A cold scan would therefore
 * wait for the disk on every page. But rows that were written together are usually contiguous in
 * the file, so when a scan turns out to be sequential, the following pages are prefetched. A random
 * scan prefetches nothing.
 *
 * Thread: any; each tracks its own scan. Errors: none; this is only advice. */
#ifndef STORAGE_TREE_READAHEAD_H
#define STORAGE_TREE_READAHEAD_H

#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

enum {
    READAHEAD_STEPS = 4,      /* sequential steps before prefetching starts */
    READAHEAD_STEP_PAGES = 8, /* a longer step is a jump */
    READAHEAD_PAGES_MAX = 256,
};

/* What preloading or prewarming keeps in flight. A journal write queues behind these requests: for
 * 3 ms at 3,000 IOPS if they are single pages, and for at most 8 ms at 125 MiB/s. The kernel may
 * truncate a larger request. */
enum { READAHEAD_REQUESTS_MAX = 8, READAHEAD_REQUEST_BYTES = 128 << 10 };

/* The state of one scan. Zero-initialize it. */
struct readahead_state {
    uintptr_t page;          /* current position */
    uintptr_t steps;         /* forward steps since the last jump */
    uintptr_t requested_end; /* the first page not yet requested */
};

struct readahead_pages {
    uintptr_t first;
    uintptr_t count; /* 0: none */
};

/* Returns the pages to prefetch now that the scan is at this page. Does no I/O. */
struct readahead_pages readahead_step(struct readahead_state *a, uintptr_t page);

/* Starts reading the kernel's pages that hold these bytes of LMDB's map. Does not wait. */
void readahead_request(const void *address, size_t bytes);

/* Reports that this thread's scan has reached the row at this address. */
void readahead_on_row(const void *row);

/* The same for every page of these bytes, which are about to be read. */
void readahead_on_bytes(struct slice bytes);

#endif

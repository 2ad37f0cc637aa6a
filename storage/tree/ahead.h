/* ahead.h: read-ahead for scans of the append-only trees, `rev` and `log`.
 *
 * Kernel read-ahead is disabled, because most reads are point lookups. A cold scan would therefore
 * wait for the disk on every page. But rows that were written together are usually contiguous in
 * the file, so when a scan turns out to be sequential, the following pages are prefetched. A random
 * scan prefetches nothing.
 *
 * Thread: any; each tracks its own scan. Errors: none; this is only advice. */
#ifndef STORAGE_TREE_AHEAD_H
#define STORAGE_TREE_AHEAD_H

#include <stdint.h>

enum {
    AHEAD_STEPS = 4,      /* sequential steps before prefetching starts */
    AHEAD_STEP_PAGES = 8, /* a longer step is a jump */
    AHEAD_PAGES_MAX = 256,
};

/* The state of one scan. Zero-initialize it. */
struct ahead {
    uintptr_t page;          /* current position */
    uintptr_t steps;         /* forward steps since the last jump */
    uintptr_t requested_end; /* the first page not yet requested */
};

struct ahead_pages {
    uintptr_t first;
    uintptr_t count; /* 0: none */
};

/* Returns the pages to prefetch now that the scan is at this page. Does no I/O. */
struct ahead_pages ahead_step(struct ahead *a, uintptr_t page);

/* Reports that this thread's scan has reached the row at this address. */
void ahead_on_row(const void *row);

#endif

/* ahead.h: read-ahead for walks through the trees whose rows are appended: `rev` and `log`.
 *
 * The kernel's own read-ahead is off, because most reads are of single keys. So a walk over rows
 * that are not in memory would wait for the disk once for each page. But rows that were written
 * together mostly lie one behind the other in the file. When a walk shows that, the kernel is asked
 * for the pages that follow. A walk that jumps about asks for nothing.
 *
 * Thread: any; each has a walk of its own. Errors: none, it is only advice. */
#ifndef STORAGE_TREE_AHEAD_H
#define STORAGE_TREE_AHEAD_H

#include <stdint.h>

enum {
    AHEAD_STEPS = 4,      /* in a row, before anything is asked for */
    AHEAD_STEP_PAGES = 8, /* a longer step is a jump */
    AHEAD_PAGES_MAX = 256,
};

/* A value; a zeroed struct has seen nothing. */
struct ahead {
    uintptr_t page;      /* where the walk is */
    uintptr_t steps;     /* forward, since the last jump */
    uintptr_t asked_end; /* the first page that was not asked for */
};

struct ahead_pages {
    uintptr_t first;
    uintptr_t count; /* 0: none */
};

/* Pure: the pages to ask for, now that the walk is at this page. */
struct ahead_pages ahead_step(struct ahead *a, uintptr_t page);

/* The walk of this thread has come to the row at this address. */
void ahead_on_row(const void *row);

#endif

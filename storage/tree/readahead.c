#include "storage/tree/readahead.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "storage/tree/page_size.h"

enum { PAGES_PER_STEP = 4 }; /* the window grows while the scan is sequential */

struct readahead_pages readahead_step(struct readahead_state *a, uintptr_t page)
{
    const struct readahead_pages none = { 0, 0 };
    if (page == a->page)
        return none;
    if (page < a->page || page - a->page > READAHEAD_STEP_PAGES) {
        *a = (struct readahead_state){ .page = page };
        return none;
    }
    a->page = page;
    if (a->steps < READAHEAD_PAGES_MAX / PAGES_PER_STEP)
        a->steps++;
    uintptr_t window = a->steps * PAGES_PER_STEP;
    if (a->steps < READAHEAD_STEPS || a->requested_end > page + window / 2)
        return none;
    uintptr_t first = a->requested_end > page ? a->requested_end : page;
    a->requested_end = page + window;
    return (struct readahead_pages){ first, a->requested_end - first };
}

void readahead_request(const void *address, size_t bytes)
{
    uintptr_t lead = (uintptr_t)address % (unsigned)getpagesize();
    IGNORE(madvise((void *)((uintptr_t)address - lead), lead + bytes, MADV_WILLNEED),
           "the pages are then read on demand");
}

void readahead_on_row(const void *row)
{
    static _Thread_local struct readahead_state walk;
    struct readahead_pages pages = readahead_step(&walk, (uintptr_t)row / STORE_PAGE_BYTES);
    if (pages.count > 0)
        readahead_request((const void *)(pages.first * STORE_PAGE_BYTES),
                          pages.count * STORE_PAGE_BYTES);
}

void readahead_on_bytes(struct slice bytes)
{
    for (size_t at = 0; at < bytes.size; at += STORE_PAGE_BYTES)
        readahead_on_row(bytes.data + at);
}

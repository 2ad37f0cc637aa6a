#include "storage/tree/ahead.h"

#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"

enum { PAGES_PER_STEP = 4 }; /* the window grows while the scan is sequential */

struct ahead_pages ahead_step(struct ahead *a, uintptr_t page)
{
    const struct ahead_pages none = { 0, 0 };
    if (page == a->page)
        return none;
    if (page < a->page || page - a->page > AHEAD_STEP_PAGES) {
        *a = (struct ahead){ .page = page };
        return none;
    }
    a->page = page;
    if (a->steps < AHEAD_PAGES_MAX / PAGES_PER_STEP)
        a->steps++;
    uintptr_t window = a->steps * PAGES_PER_STEP;
    if (a->steps < AHEAD_STEPS || a->requested_end > page + window / 2)
        return none;
    uintptr_t first = a->requested_end > page ? a->requested_end : page;
    a->requested_end = page + window;
    return (struct ahead_pages){ first, a->requested_end - first };
}

void ahead_on_row(const void *row)
{
    static _Thread_local struct ahead walk;
    int shift = __builtin_ctz((unsigned)getpagesize());
    struct ahead_pages pages = ahead_step(&walk, (uintptr_t)row >> shift);
    if (pages.count > 0)
        IGNORE(madvise((void *)(pages.first << shift), pages.count << shift, MADV_WILLNEED),
               "the pages are then read on demand");
}

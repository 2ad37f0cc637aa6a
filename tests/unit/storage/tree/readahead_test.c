#include "storage/tree/readahead.h"

#include <criterion/criterion.h>

enum { FIRST = 1000, STEPS = 10000 };

Test(readahead, sequential_scan_requests_each_page_once)
{
    for (uintptr_t stride = 1; stride <= READAHEAD_STEP_PAGES; stride++) {
        struct readahead_state a = { 0 };
        uintptr_t end = 0, calls = 0;
        for (uintptr_t i = 0; i < STEPS; i++) {
            uintptr_t page = FIRST + i * stride;
            cr_assert(i <= READAHEAD_STEPS || page < end, "stride %zu, step %zu", stride, i);
            struct readahead_pages requested = readahead_step(&a, page);
            cr_assert_eq(readahead_step(&a, page).count, 0, "another row on the same page");
            if (requested.count == 0)
                continue;
            cr_assert(end == 0 || requested.first == end);
            end = requested.first + requested.count;
            cr_assert_leq(end, page + READAHEAD_PAGES_MAX);
            calls++;
        }
        cr_assert_lt(calls, STEPS * stride / (READAHEAD_PAGES_MAX / 4));
    }
}

Test(readahead, non_sequential_scan_requests_nothing)
{
    struct readahead_state far = { 0 }, back = { 0 }, short_runs = { 0 };
    for (uintptr_t i = 0; i < STEPS; i++) {
        cr_assert_eq(readahead_step(&far, FIRST + i * (READAHEAD_STEP_PAGES + 1)).count, 0);
        cr_assert_eq(readahead_step(&back, FIRST + STEPS - i).count, 0);
        cr_assert_eq(readahead_step(&short_runs, FIRST * (1 + i / READAHEAD_STEPS) + i).count, 0);
    }
}

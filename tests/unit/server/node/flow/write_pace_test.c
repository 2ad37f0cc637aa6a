#include <criterion/criterion.h>

#include "server/node/flow/write_pace.h"

Test(write_pace, a_large_entry_passes_and_is_paid_off)
{
    enum { NOW_MS = 1000000, COST_MS = 1000 };
    struct write_pace pace = { 0 };
    cr_assert(write_pace_take(&pace, NOW_MS, COST_MS * WRITE_PACE_BYTES_PER_MS));
    cr_assert_not(write_pace_take(&pace, NOW_MS + COST_MS - WRITE_PACE_BURST_MS, 1));
    cr_assert(write_pace_take(&pace, NOW_MS + COST_MS - WRITE_PACE_BURST_MS + 1, 1));
}

Test(write_pace, idle_time_earns_no_more_than_one_burst)
{
    struct write_pace pace = { 0 };
    int count = 0;
    while (write_pace_take(&pace, 1000000, 0))
        count++;
    cr_assert_eq(count, WRITE_PACE_BURST_MS * WRITE_PACE_BYTES_PER_MS / WRITE_PACE_ENTRY_BYTES);
}

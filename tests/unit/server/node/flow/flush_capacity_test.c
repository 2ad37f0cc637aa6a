#include "server/node/flow/flush_capacity.h"

#include <criterion/criterion.h>

enum { SECOND_US = 1000000, STEPS = 1000, CYCLE_S = 20, SATURATED = 1300 };

static struct flush_capacity c;
static uint64_t now_us;

/* Returns by how much the limit grows in one second at this progress. */
static uint32_t second_at(uint32_t progress)
{
    uint32_t before = flush_capacity_limit(&c);
    for (int i = 0; i < STEPS; i++)
        flush_capacity_update(&c, progress, flush_capacity_limit(&c), now_us += SECOND_US / STEPS);
    return flush_capacity_limit(&c) - before;
}

static uint32_t cycle_run(uint32_t held)
{
    flush_capacity_begin(&c, held, now_us);
    for (uint32_t s = 0; s < CYCLE_S; s++)
        second_at((s * 1000 + 500) / CYCLE_S);
    return flush_capacity_limit(&c);
}

Test(flush_capacity, writers_that_flushes_keep_up_with_get_nearly_half_at_once)
{
    flush_capacity_begin(&c, 1000, 0);
    cr_assert_eq(flush_capacity_limit(&c), 901);
}

Test(flush_capacity, saturating_writers_settle_at_an_even_rate)
{
    uint32_t held = 1000;
    for (int i = 0; i < 20; i++)
        held = cycle_run(held);
    flush_capacity_begin(&c, held, now_us);
    for (uint32_t s = 0; s < CYCLE_S; s++) {
        uint32_t percent = second_at((s * 1000 + 500) / CYCLE_S) * CYCLE_S * 100 / held;
        cr_assert(percent > 85 && percent < 115, "%u%% of the mean in second %u", percent, s);
    }
}

Test(flush_capacity, writes_continue_while_no_progress_is_reported)
{
    cycle_run(SATURATED);
    flush_capacity_begin(&c, SATURATED, now_us);
    for (uint32_t s = 0; s < CYCLE_S / 2; s++)
        cr_assert_gt(second_at(0), 0);
}

Test(flush_capacity, some_is_left_at_the_end_of_any_cycle)
{
    for (uint32_t held = 0; held <= FLUSH_CAPACITY_TOTAL - FLUSH_CAPACITY_MIN; held += 100) {
        cycle_run(held);
        flush_capacity_update(&c, 1000, 0, now_us += (uint64_t)1 << 50);
        cr_assert_lt(held + flush_capacity_limit(&c), FLUSH_CAPACITY_TOTAL, "held %u", held);
    }
}

/* Writes never stall for an entire flush, even one that uses the whole memory budget. */
Test(flush_capacity, the_largest_flush_still_leaves_capacity)
{
    flush_capacity_begin(&c, UINT32_MAX, 0);
    cr_assert_gt(flush_capacity_limit(&c), 0);
    cr_assert_gt(cycle_run(UINT32_MAX), FLUSH_CAPACITY_MIN / 2);
    cr_assert_lt(flush_capacity_limit(&c), FLUSH_CAPACITY_MIN);
}

Test(flush_capacity, in_flight_entries_use_capacity_too)
{
    cr_assert_eq(flush_capacity_entries(900, 100, 6000, 6000), 48000);
    cr_assert_eq(flush_capacity_entries(900, 100, 6000, 6000 + 30000), 18000);
    cr_assert_eq(flush_capacity_entries(900, 100, 6000, 6000 + 47999), 60, "the last permille");
    cr_assert_eq(flush_capacity_entries(900, 100, 6000, 6000 + 48000), 0);
    cr_assert_eq(flush_capacity_entries(900, 1200, 6000, 6000), 0);
}

Test(flush_capacity, is_unlimited_until_the_entry_size_is_known)
{
    cr_assert_eq(flush_capacity_entries(900, 0, 10, 5000), UINT64_MAX);
    cr_assert_eq(flush_capacity_entries(900, 500, 0, 5000), UINT64_MAX);
}

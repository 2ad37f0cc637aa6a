#include "server/node/flow/flush_capacity.h"

#include <criterion/criterion.h>

Test(flush_capacity, starts_at_nearly_half_and_grows_as_the_flush_progresses)
{
    cr_assert_eq(flush_capacity_limit(1000, 0), 900);
    cr_assert_eq(flush_capacity_limit(1000, 500), 1300);
    cr_assert_eq(flush_capacity_limit(1000, 1000), 1700);
    for (uint32_t progress = 0; progress < 1000; progress++)
        cr_assert_leq(flush_capacity_limit(1000, progress + 1) -
                          flush_capacity_limit(1000, progress),
                      2, "capacity grows smoothly");
}

Test(flush_capacity, some_is_left_at_the_end_of_any_flush)
{
    for (uint32_t held = 0; held <= FLUSH_CAPACITY_TOTAL - FLUSH_CAPACITY_MIN; held += 100)
        cr_assert_lt(held + flush_capacity_limit(held, 1200), FLUSH_CAPACITY_TOTAL, "held %u",
                     held);
}

/* The larger the flush, the less capacity remains, so a steady load settles at an equilibrium. */
Test(flush_capacity, a_larger_flush_leaves_less_capacity)
{
    for (uint32_t held = 0; held < FLUSH_CAPACITY_TOTAL - FLUSH_CAPACITY_MIN; held += 100)
        cr_assert_gt(flush_capacity_limit(held, 1000), flush_capacity_limit(held + 100, 1000),
                     "held %u", held);
}

/* Writes never stall for an entire flush, even one that uses the whole memory budget. */
Test(flush_capacity, the_largest_flush_still_leaves_capacity)
{
    cr_assert_eq(flush_capacity_limit(FLUSH_CAPACITY_TOTAL, 0), 225);
    cr_assert_eq(flush_capacity_limit(UINT32_MAX, 0), 225);
    cr_assert_eq(flush_capacity_limit(UINT32_MAX, 1000), 425);
}

Test(flush_capacity, extreme_values_do_not_overflow)
{
    cr_assert_lt(flush_capacity_limit(UINT32_MAX, 1200), FLUSH_CAPACITY_MIN);
    cr_assert_gt(flush_capacity_limit(0, UINT32_MAX), FLUSH_CAPACITY_TOTAL);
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

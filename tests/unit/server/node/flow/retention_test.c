#include <criterion/criterion.h>

#include "server/node/flow/retention.h"

Test(retention, is_limited_by_entry_count)
{
    static const struct {
        uint64_t applied, floor;
    } rows[] = { { 0, 1 }, { 99, 1 }, { 100, 1 }, { 101, 2 }, { 1000, 901 } };
    struct retention r;
    retention_init(&r, 100, UINT64_MAX);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_assert_eq(retention_floor(&r, rows[i].applied), rows[i].floor, "%zu", i);
}

Test(retention, is_limited_by_bytes_in_whole_flushes)
{
    struct retention r;
    retention_init(&r, 1000000, 250);
    cr_assert_eq(retention_floor(&r, 5), 1, "flushes from before the start are not counted");
    retention_on_flush(&r, 10, 100);
    retention_on_flush(&r, 20, 100);
    retention_on_flush(&r, 30, 100);
    cr_assert_eq(retention_floor(&r, 30), 1, "200 bytes follow the first flush");
    retention_on_flush(&r, 40, 100);
    cr_assert_eq(retention_floor(&r, 40), 11);
    retention_on_flush(&r, 45, 50);
    cr_assert_eq(retention_floor(&r, 45), 11, "exactly at the byte limit");
    retention_on_flush(&r, 46, 1000);
    cr_assert_eq(retention_floor(&r, 46), 46);
    retention_reset(&r);
    cr_assert_eq(retention_floor(&r, 46), 1);
}

Test(retention, the_oldest_flushes_are_forgotten)
{
    struct retention r;
    retention_init(&r, 1000000, 10 * RETENTION_MARKS_MAX);
    for (uint64_t i = 1; i <= 2 * RETENTION_MARKS_MAX; i++)
        retention_on_flush(&r, i, 100);
    uint64_t floor = retention_floor(&r, 2 * RETENTION_MARKS_MAX);
    cr_assert_eq(r.mark_count, RETENTION_MARKS_MAX);
    cr_assert_eq(floor, 2 * RETENTION_MARKS_MAX - RETENTION_MARKS_MAX / 10);
}

Test(retention, many_small_flushes_reach_the_limit)
{
    struct retention r;
    retention_init(&r, UINT64_MAX, 1000);
    for (uint64_t i = 1; i <= 5000; i++)
        retention_on_flush(&r, i, 1);
    cr_assert_leq(retention_floor(&r, 5000), 4001);
    cr_assert_geq(retention_floor(&r, 5000), 3980);
}

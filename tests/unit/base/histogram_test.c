#include <criterion/criterion.h>

#include "base/histogram.h"

static unsigned bucket_of(uint64_t us)
{
    struct histogram h = { 0 };
    histogram_add(&h, us);
    cr_assert_eq(h.sum_us, us);
    unsigned i = 0;
    while (h.counts[i] == 0)
        i++;
    return i;
}

/* A value falls into the first bucket whose bound it does not exceed. */
Test(histogram, bounds)
{
    uint64_t bound_ns = HISTOGRAM_FIRST_NS;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++, bound_ns *= 2) {
        uint64_t us = bound_ns / 1000;
        cr_assert_eq(bucket_of(us), i, "%lu us", (unsigned long)us);
        cr_assert_eq(bucket_of(us + 1), i + 1, "%lu us", (unsigned long)us + 1);
    }
    cr_assert_eq(bucket_of(0), 0);
    cr_assert_eq(bucket_of(1ull << 40), HISTOGRAM_BOUNDS);
}

/* Only samples added since `before` count, and the result is interpolated within a bucket. */
Test(histogram, quantiles)
{
    struct histogram before = { 0 };
    struct histogram h;
    histogram_add(&before, 5000000);
    h = before;
    cr_assert_eq(histogram_quantile_us(&h, &before, 0.99), 0);
    for (int i = 0; i < 98; i++)
        histogram_add(&h, 900); /* bucket (500, 1000] */
    histogram_add(&h, 3000);    /* bucket (2000, 4000] */
    histogram_add(&h, UINT64_C(1) << 40);
    cr_assert_eq(histogram_quantile_us(&h, &before, 0.49), 750);
    cr_assert_eq(histogram_quantile_us(&h, &before, 0.98), 1000);
    cr_assert_eq(histogram_quantile_us(&h, &before, 0.99), 4000);
    cr_assert_eq(histogram_quantile_us(&h, &before, 1), 8192000);
}

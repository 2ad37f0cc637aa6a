#include "tools/bench/hist.h"

#include <criterion/criterion.h>

static struct bench_hist hist; /* zeroed in each test's process */

Test(bench_hist, an_empty_histogram_reports_zero)
{
    cr_assert_eq(bench_quantile(&hist, 0.5), 0);
    cr_assert_eq(bench_hist_mean(&hist), 0.0);
}

Test(bench_hist, values_keep_three_significant_digits)
{
    for (uint64_t ns = 1; ns < UINT64_C(100) * 1000000000; ns += ns / 7 + 1) {
        struct bench_hist *h = &hist;
        *h = (struct bench_hist){ 0 };
        bench_hist_add(h, ns);
        bench_hist_add(h, 4 * ns); /* so that the result is not clamped to the maximum */
        uint64_t found = bench_quantile(h, 0.5);
        cr_assert_geq(found, ns);
        cr_assert_leq(found - ns, ns / 1024, "%llu: %llu", (unsigned long long)ns,
                      (unsigned long long)found);
    }
}

Test(bench_hist, computes_percentiles_of_a_thousand_values)
{
    static const struct {
        double fraction;
        uint64_t value;
    } rows[] = { { 0, 1 }, { 0.001, 1 }, { 0.5, 500 }, { 0.9, 900 }, { 0.999, 999 }, { 1, 1000 } };
    for (uint64_t i = 1; i <= 1000; i++)
        bench_hist_add(&hist, 1001 - i);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_assert_eq(bench_quantile(&hist, rows[i].fraction), rows[i].value, "%g",
                     rows[i].fraction);
    cr_assert_eq(hist.min_ns, 1);
    cr_assert_eq(hist.max_ns, 1000);
    cr_assert_eq(bench_hist_mean(&hist), 500.5);
}

Test(bench_hist, an_out_of_range_value_goes_in_the_last_bucket)
{
    bench_hist_add(&hist, 1);
    bench_hist_add(&hist, UINT64_MAX);
    cr_assert_eq(bench_quantile(&hist, 0.5), 1);
    cr_assert_eq(bench_quantile(&hist, 1), UINT64_MAX);
    cr_assert_eq(hist.buckets[BENCH_HIST_BUCKETS - 1], 1);
}

#include "base/rate_limit.h"

#include <criterion/criterion.h>

enum { NOW = 1000000 };

Test(rate_limit, allows_a_burst_and_then_one_unit_per_period)
{
    const struct rate_limit limit = { .burst = 3, .units = 1, .period = 60 };
    uint64_t bucket = 0;
    for (uint64_t left = 3; left > 0; left--) {
        cr_assert_eq(rate_limit_available(&limit, bucket, NOW), left);
        rate_limit_charge(&limit, &bucket, NOW, 1);
    }
    cr_assert_eq(rate_limit_available(&limit, bucket, NOW + 59), 0);
    cr_assert_eq(rate_limit_available(&limit, bucket, NOW + 60), 1);
}

Test(rate_limit, a_large_charge_is_paid_off)
{
    const struct rate_limit limit = { .burst = 1600, .units = 16, .period = 1 };
    uint64_t bucket = 0;
    rate_limit_charge(&limit, &bucket, NOW, 16000);
    cr_assert_eq(rate_limit_available(&limit, bucket, NOW), 0);
    cr_assert_eq(rate_limit_available(&limit, bucket, NOW + 900), 0);
    cr_assert_eq(rate_limit_available(&limit, bucket, NOW + 901), 16);
}

Test(rate_limit, idle_time_earns_no_more_than_one_burst)
{
    const struct rate_limit limit = { .burst = 10, .units = 2, .period = 3 };
    uint64_t bucket = 0;
    for (uint64_t now = 0; now <= 2 * NOW; now += NOW) {
        cr_assert_eq(rate_limit_available(&limit, bucket, now), 10);
        rate_limit_charge(&limit, &bucket, now, 10);
        cr_assert_eq(rate_limit_available(&limit, bucket, now), 0);
    }
}

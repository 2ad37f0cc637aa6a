#include "server/quota/verdict.h"

#include <criterion/criterion.h>

constexpr int64_t LIMIT = 864'000'000;
constexpr uint32_t QUICK = LIMIT / 10 / 60;
constexpr uint32_t TRICKLE = 1000;

static uint32_t rate_at(struct quota *q, int64_t bytes)
{
    q->meter.usage.bytes = bytes;
    q->verdict = verdict_on_limit(q);
    cr_assert_eq(q->verdict.refuses_keys, q->verdict.cleanup_bytes_per_s != 0);
    return q->verdict.cleanup_bytes_per_s;
}

Test(verdict, cleaning_up_slows_down_halfway_through_the_margin)
{
    struct quota q = { .bytes_max = LIMIT, .meter.state = QUOTA_MEASURED };
    cr_assert_eq(rate_at(&q, LIMIT - 1), 0);
    cr_assert_eq(rate_at(&q, LIMIT), QUICK);
    cr_assert_eq(rate_at(&q, LIMIT + LIMIT / 20), TRICKLE);
    cr_assert_eq(rate_at(&q, LIMIT + LIMIT / 20 - 1), QUICK);
    cr_assert_eq(rate_at(&q, LIMIT - 1), 0);
    cr_assert_eq(verdict_on_scope(LIMIT, VERDICT_BELOW_LIMIT).cleanup_bytes_per_s, LIMIT / 10);
    cr_assert_eq(verdict_on_scope(LIMIT, VERDICT_IN_MARGIN).cleanup_bytes_per_s, QUICK);
    cr_assert_eq(verdict_on_scope(LIMIT, VERDICT_PAST_HALF_MARGIN).cleanup_bytes_per_s, TRICKLE);
    cr_assert_eq(verdict_on_scope(0, VERDICT_PAST_HALF_MARGIN).cleanup_bytes_per_s, 1,
                 "0 would mean no limit");
}

Test(verdict, a_prefix_far_over_its_quota_can_be_cleaned_up)
{
    struct quota q = { .bytes_max = LIMIT, .meter.state = QUOTA_MEASURED };
    cr_assert_eq(rate_at(&q, 9 * LIMIT), QUICK);
    cr_assert_eq(rate_at(&q, 5 * LIMIT), QUICK);
    cr_assert_eq(rate_at(&q, 6 * LIMIT), TRICKLE);
}

Test(verdict, a_partial_count_can_close_a_prefix_but_not_open_it)
{
    struct quota q = { .bytes_max = LIMIT, .meter.state = QUOTA_MEASURING };
    cr_assert_eq(rate_at(&q, -5), 0);
    cr_assert_eq(rate_at(&q, LIMIT), QUICK);
    cr_assert_eq(rate_at(&q, 0), QUICK);
}

Test(verdict, a_limit_on_keys_leaves_existing_keys_alone)
{
    struct quota q = { .keys_max = 3, .meter = { .state = QUOTA_MEASURED, .usage = { 3, LIMIT } } };
    struct quota_verdict v = verdict_on_limit(&q);
    cr_assert(v.refuses_keys && v.cleanup_bytes_per_s == 0);
}

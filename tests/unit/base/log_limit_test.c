#include <criterion/criterion.h>

#include "base/log_limit.h"

Test(log_limit, new_text_passes_and_a_repeat_waits_a_minute)
{
    struct log_limit limit = { 0 };
    cr_assert(log_limit_allows(&limit, slice_of_text("a"), 5));
    cr_assert_not(log_limit_allows(&limit, slice_of_text("a"), 5));
    cr_assert(log_limit_allows(&limit, slice_of_text("b"), 6));
    cr_assert_not(log_limit_allows(&limit, slice_of_text("b"), 5 + LOG_LIMIT_MS));
    cr_assert(log_limit_allows(&limit, slice_of_text("b"), 6 + LOG_LIMIT_MS));
}

Test(log_limit, alternating_texts_are_capped_per_minute)
{
    struct log_limit limit = { 0 };
    unsigned logged = 0;
    for (uint64_t ms = 0; ms < 10ull * LOG_LIMIT_MS; ms += 10)
        logged += log_limit_allows(&limit, slice_of_text(ms % 20 == 0 ? "a" : "b"), ms);
    cr_assert_eq(logged, 10 * LOG_LIMIT_PER_MINUTE);
}

Test(log_limit, empty_text_is_limited_too)
{
    struct log_limit limit = { 0 };
    cr_assert(log_limit_allows(&limit, (struct slice){ 0 }, 0));
    cr_assert_not(log_limit_allows(&limit, (struct slice){ 0 }, LOG_LIMIT_MS - 1));
}

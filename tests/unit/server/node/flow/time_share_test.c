#include <criterion/criterion.h>

#include "server/node/flow/time_share.h"

enum { SECOND_US = 1000 * 1000 };

Test(time_share, a_busy_user_gets_half_of_the_time)
{
    enum { STEP_US = 1000, RUN_US = 100 * SECOND_US };
    struct time_share share = { 0 };
    uint64_t worked_us = 0;
    for (uint64_t now_us = SECOND_US; now_us < SECOND_US + RUN_US; now_us += STEP_US) {
        if (!time_share_admits(&share, now_us))
            continue;
        time_share_spend(&share, now_us + STEP_US, STEP_US);
        worked_us += STEP_US;
    }
    cr_expect_geq(worked_us, RUN_US / 2);
    cr_expect_leq(worked_us, RUN_US / 2 + TIME_SHARE_BURST_US);
}

Test(time_share, one_long_entry_does_not_make_later_writes_time_out)
{
    struct time_share share = { 0 };
    uint64_t now_us = 100 * SECOND_US;
    time_share_spend(&share, now_us, 60 * SECOND_US);
    cr_expect_not(time_share_admits(&share, now_us + SECOND_US));
    cr_expect(time_share_admits(&share, now_us + TIME_SHARE_DEBT_US_MAX));
}

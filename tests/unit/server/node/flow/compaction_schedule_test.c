#include "server/node/flow/compaction_schedule.h"

#include <criterion/criterion.h>

static const struct compaction_conditions busy = {
    .used_bytes = 1000, .memtable_bytes = 32, .quota_bytes = 8000, .free_bytes = 8000
};

Test(compaction_schedule, a_large_store_waits_until_a_quarter_has_been_written)
{
    struct compaction_schedule s = { .flushed_bytes = 249 };
    cr_assert(compaction_schedule_may_wait(&s, &busy));
    s.flushed_bytes++;
    cr_assert_not(compaction_schedule_may_wait(&s, &busy));
    compaction_schedule_begin(&s, 7, 0);
    cr_assert(compaction_schedule_may_wait(&s, &busy));
}

Test(compaction_schedule, each_reason_ends_the_wait)
{
    struct compaction_conditions cases[] = { busy, busy, busy, busy, busy, busy };
    cases[0].used_bytes = 128;
    cases[1].quota_bytes = 2000;
    cases[2].free_bytes = 1000;
    cases[3].is_awaited = true;
    cases[4].is_idle = true;
    cases[5].now_us = COMPACTION_WAIT_US_MAX;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        cr_assert_not(compaction_schedule_may_wait(&(struct compaction_schedule){ 0 }, &cases[i]),
                      "case %zu", i);
}

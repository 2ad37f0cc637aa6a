#include "server/node/flow/lag.h"

#include <criterion/criterion.h>

static struct lag lag = { .patience_ms = 1000 };
static struct lag_leader leader = { .term = 2, .applied_index = 10000, .last_index = 10000 };
static struct lag_follower own = { .now_ms = 1, .is_usable = true };

/* Runs with a heartbeat every 100 ms, in which each side applies that many entries. Returns the
 * number of heartbeats after which the follower was behind. */
static unsigned run(unsigned heartbeats, uint64_t leader_entries, uint64_t own_entries)
{
    unsigned behind = 0;
    for (unsigned i = 0; i < heartbeats; i++) {
        own.now_ms += 100;
        own.applied_index += own_entries;
        if (own.applied_index > leader.applied_index)
            own.applied_index = leader.applied_index;
        leader.applied_index += leader_entries;
        leader.last_index += leader_entries;
        lag_on_heartbeat(&lag, leader, own);
        behind += lag_is_behind(&lag, own);
    }
    return behind;
}

Test(lag, a_short_catch_up_is_waited_for)
{
    cr_assert_eq(run(100, 10, 600), 0);
}

Test(lag, a_long_catch_up_is_behind_without_a_break_until_its_last_second)
{
    cr_assert_eq(run(10, 100, 300), 0);
    cr_assert_eq(run(35, 100, 300), 35);
    run(10, 100, 300);
    cr_assert_eq(run(100, 100, 300), 0);
}

Test(lag, a_steady_lag_is_waited_for_unless_requests_would_time_out)
{
    own.applied_index = leader.applied_index - 250;
    cr_assert_gt(run(30, 10, 10), 0);
    cr_assert_eq(run(200, 10, 10), 0);
    run(60, 10, 0);
    cr_assert_eq(run(200, 10, 10), 200);
}

Test(lag, ends_without_a_heartbeat_once_the_follower_has_caught_up)
{
    cr_assert_gt(run(20, 0, 0), 0);
    own.applied_index = leader.applied_index;
    cr_assert_not(lag_is_behind(&lag, own));
    cr_assert_eq(run(20, 1, 1), 0);
}

Test(lag, a_follower_under_repair_is_behind_at_any_index)
{
    own.is_usable = false;
    own.applied_index = leader.applied_index;
    cr_assert_eq(run(20, 0, 0), 10);
}

Test(lag, nobody_is_behind_a_leader_that_is_replaying_its_log)
{
    leader.applied_index = 5000;
    own.is_usable = false;
    cr_assert_eq(run(49, 100, 0), 0);
    cr_assert_gt(run(20, 100, 0), 0);
}

Test(lag, a_pause_does_not_count)
{
    cr_assert_eq(run(20, 10, 10000), 0);
    own.now_ms += 4000;
    cr_assert_eq(run(3, 10, 0), 0);
}

Test(lag, the_verdict_lapses_without_a_leader)
{
    run(20, 0, 0);
    own.now_ms += 2000;
    cr_assert(lag_is_behind(&lag, own));
    own.now_ms += 3000;
    cr_assert_not(lag_is_behind(&lag, own));
}

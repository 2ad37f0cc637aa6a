/* Events that must not disrupt leadership. */
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

/* A partitioned node returns. Its pre-vote requests got no response, so its term has not advanced,
 * and the leader is undisturbed (thesis §9.6). */
static void test_rejoin(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t lost = scenario_other(s, leader, leader);
    uint64_t term = scenario_term(s);
    scenario_isolate(s, lost);
    for (int i = 0; i < 20; i++) {
        scenario_put(s, leader, "key", "meanwhile");
        scenario_advance(s, 100 + prng_below(&s->rng, 400));
    }
    scenario_expect(s, scenario_term(s) == term, "the partitioned node raised its term");
    scenario_unblock_all(s);
    scenario_wait_caught_up(s, lost);
    scenario_advance(s, 5 * SCENARIO_ELECTION_MS);
    scenario_expect(s, scenario_term(s) == term && scenario_leader(s) == leader,
                    "the returning node caused an election");
}

static void stall(struct scenario_run *s, uint32_t node)
{
    uint64_t term = scenario_term(s);
    uint32_t leader = scenario_leader(s);
    scenario_load(s);
    for (int i = 0; i < 5; i++) {
        scenario_advance(s, 300 + prng_below(&s->rng, 300));
        scenario_stall_disk(s, node, 200);
    }
    scenario_advance(s, 2 * SCENARIO_ELECTION_MS);
    scenario_expect(s, scenario_term(s) == term && scenario_leader(s) == leader,
                    "a 200 ms disk stall caused an election");
    scenario_load_end(s);
}

static void test_stall_of_leader(struct scenario_run *s)
{
    scenario_start(s);
    stall(s, scenario_leader(s));
}

static void test_stall_of_follower(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    stall(s, scenario_other(s, leader, leader));
}

/* The leader's disk stalls for five seconds, so the cluster makes no progress. After an election
 * timeout the leader hands over, and it does not try to lead again during the stall. */
static void test_stall_long(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t old = scenario_leader(s);
    scenario_put(s, old, "key", "before");
    scenario_stall_disk(s, old, 5 * SCENARIO_ELECTION_MS);
    struct scenario_op *stuck = scenario_begin_put(s, old, "key", "stuck");
    uint64_t began_us = s->sim->now_us;
    uint32_t leader = scenario_leader_except(s, old);
    scenario_expect(s, s->sim->now_us - began_us < 2000 * (uint64_t)SCENARIO_ELECTION_MS,
                    "a leader with a stalled disk did not step down");
    scenario_put(s, leader, "key", "after");
    uint64_t term = scenario_term(s);
    scenario_advance(s, 6 * SCENARIO_ELECTION_MS);
    scenario_expect(s, scenario_leader(s) == leader && scenario_term(s) == term,
                    "the member with the stalled disk disrupted the others");
    scenario_await(s, stuck);
    scenario_heal(s);
}

const struct scenario scenarios_of_elections[] = {
    { "rejoin", "a partitioned node rejoins without an election", test_rejoin, 0 },
    { "stall-leader", "a 200 ms stall of the leader's disk causes no election",
      test_stall_of_leader, 0 },
    { "stall-follower", "a 200 ms stall of a follower's disk causes no election",
      test_stall_of_follower, 0 },
    { "stall-long", "a leader whose disk stalls for five seconds hands over", test_stall_long, 0 },
    { 0 },
};

/* Events that must not disrupt leadership. */
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"
#include "tests/sim/timing.h"

enum { SLOWEST_MS = 1000000 };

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

static void set_fsync(struct scenario_run *s, uint32_t us)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->fsync_us = us;
}

static void test_slowest(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_use_real_limits(scenario_host(s, i));
    scenario_start(s);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    uint32_t old = scenario_leader(s);
    uint32_t behind = scenario_other(s, old, old);
    sim_host_kill(scenario_host(s, behind));
    scenario_write_bulk(s, old);
    scenario_host(s, behind)->memtable_bytes_max = 1 << 20; /* each one is synced */
    scenario_start_node(s, behind);
    scenario_reconnect(s);
    struct timing slowest = timing_slowest();
    set_fsync(s, TIMING_FSYNC_US_MAX);
    for (uint32_t ms = 0; ms < SLOWEST_MS && scenario_snapshots_received(s, behind) == 0; ms += 100)
        scenario_advance(s, 100);
    scenario_wait_caught_up(s, behind);
    scenario_expect(s, scenario_snapshots_received(s, behind) == 1, "not exactly one snapshot");
    timing_apply(s->sim, &slowest);
    uint64_t term = scenario_term(s);
    s->patience_ms = SLOWEST_MS;
    scenario_put(s, behind, "key", "slow");
    sim_host_kill(scenario_host(s, old));
    uint32_t leader = scenario_leader_except(s, old);
    scenario_put(s, scenario_other(s, old, leader), "key", "slower");
    scenario_expect(s, scenario_term(s) == term + 1, "the failover did not take one term");
    set_fsync(s, 0);
    scenario_advance(s, 60000); /* for the flushes in progress */
    scenario_heal(s);
}

const struct scenario scenarios_of_elections[] = {
    { "rejoin", "a partitioned node rejoins without an election", test_rejoin, .nodes = 3 },
    { "stall-leader", "a 200 ms stall of the leader's disk causes no election",
      test_stall_of_leader, .nodes = 3 },
    { "stall-follower", "a 200 ms stall of a follower's disk causes no election",
      test_stall_of_follower, .nodes = 3 },
    { "stall-long", "a leader whose disk stalls for five seconds hands over", test_stall_long,
      .nodes = 3 },
    { "slowest", "a snapshot and a failover with the slowest links and disks", test_slowest,
      .nodes = 5 },
    { 0 },
};

/* Leadership, and what must not disturb it. */
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

/* A node that was cut off comes back. Its requests for pre-votes got no answer, so its term is the
 * cluster's own, and the members keep their leader (thesis §9.6). */
static void play_rejoin(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t lost = scenario_run_other(s, leader, leader);
    uint64_t term = scenario_run_term(s);
    scenario_run_isolate(s, lost);
    for (int i = 0; i < 20; i++) {
        scenario_run_put(s, leader, "key", "meanwhile");
        scenario_run_run(s, 100 + prng_below(&s->chance, 400));
    }
    scenario_run_expect(s, scenario_run_term(s) == term,
                        "the node that is cut off raises its term");
    scenario_run_join(s);
    scenario_run_wait_caught_up(s, lost);
    scenario_run_run(s, 5 * SCENE_ELECTION_MS);
    scenario_run_expect(s, scenario_run_term(s) == term && scenario_run_leader(s) == leader,
                        "a node that came back has caused an election");
}

static void stall(struct scenario_run *s, uint32_t node)
{
    uint64_t term = scenario_run_term(s);
    uint32_t leader = scenario_run_leader(s);
    scenario_run_load(s);
    for (int i = 0; i < 5; i++) {
        scenario_run_run(s, 300 + prng_below(&s->chance, 300));
        scenario_run_stall_disk(s, node, 200);
    }
    scenario_run_run(s, 2 * SCENE_ELECTION_MS);
    scenario_run_expect(s, scenario_run_term(s) == term && scenario_run_leader(s) == leader,
                        "a disk that stalls for 200 ms has caused an election");
    scenario_run_load_end(s);
}

static void play_stall_of_leader(struct scenario_run *s)
{
    scenario_run_start(s);
    stall(s, scenario_run_leader(s));
}

static void play_stall_of_follower(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    stall(s, scenario_run_other(s, leader, leader));
}

/* The leader's disk accepts nothing for five seconds, so the cluster makes no progress. After an
 * election timeout the leader hands over, and it does not lead again for as long (design: a leader
 * that no longer hears its disk). */
static void play_stall_long(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t old = scenario_run_leader(s);
    scenario_run_put(s, old, "key", "before");
    scenario_run_stall_disk(s, old, 5 * SCENE_ELECTION_MS);
    struct scenario_run_op *stuck = scenario_run_begin_put(s, old, "key", "stuck");
    uint64_t began_us = s->sim->now_us;
    uint32_t leader = scenario_run_leader_but(s, old);
    scenario_run_expect(s, s->sim->now_us - began_us < 2000 * (uint64_t)SCENE_ELECTION_MS,
                        "a leader without a disk stays");
    scenario_run_put(s, leader, "key", "after");
    uint64_t term = scenario_run_term(s);
    scenario_run_run(s, 6 * SCENE_ELECTION_MS);
    scenario_run_expect(s, scenario_run_leader(s) == leader && scenario_run_term(s) == term,
                        "the one without a disk disturbs the others");
    scenario_run_end(s, stuck);
    scenario_run_heal(s);
}

const struct scenario scenarios_of_elections[] = {
    { "rejoin", "a node that was cut off comes back without an election", play_rejoin, 0 },
    { "stall-leader", "200 ms without the leader's disk cause no election", play_stall_of_leader,
      0 },
    { "stall-follower", "200 ms without a follower's disk cause no election",
      play_stall_of_follower, 0 },
    { "stall-long", "five seconds without it hand over", play_stall_long, 0 },
    { 0 },
};

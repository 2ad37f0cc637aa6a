/* Members whose state has diverged, or whose store is damaged. The checker verifies every other
 * member's state hash, so it fails if a wrong state spreads. */
#include "server/node/inspect.h"
#include "server/node/replica/state.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum { TIMEOUT_MS = 60000, STEP_MS = 50, QUIET_MS = 20000 };

static uint32_t node_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static uint32_t begin(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, 0, "key", "first");
    for (uint32_t ms = 0; !scenario_has_failed(s) && !fake_repository_is_caught_up(s->sim); ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the archive did not begin");
        scenario_advance(s, 1);
    }
    scenario_advance(s, prng_below(&s->rng, 3000));
    return scenario_leader(s);
}

/* Has the effect of an entry that was applied wrongly. It shows from the next entry on. */
static void diverge(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    ((struct machine_state *)(uintptr_t)sim_host_inspect(h)->state)->cluster_hash ^= 1 + node;
    s->sim->expects_hash_mismatch = true;
    h->has_diverged = true;
    h->damage = DAMAGE_STORE;
}

static void damage(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    store_set_damaged(sim_host_inspect(h)->store);
    h->damage = DAMAGE_STORE;
    sim_proc_wake(h->proc, s->sim->now_us);
}

static bool awaits_repair(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *state = sim_host_inspect(scenario_host(s, node));
    return state && state->needs_repair;
}

/* Returns the number of writes that succeeded. */
static uint32_t write_for(struct scenario_run *s, uint32_t node, uint32_t for_ms)
{
    uint32_t written = 0;
    for (uint32_t ms = 0; ms < for_ms && !scenario_has_failed(s); ms += STEP_MS) {
        written += scenario_await(s, scenario_begin_put(s, node, "key", "value"))->is_ok;
        scenario_advance(s, STEP_MS);
    }
    return written;
}

static bool is_whole(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++) {
        const struct node *node = sim_host_node(scenario_host(s, i));
        if (!node || scenario_host(s, i)->damage != DAMAGE_NONE || node_alarms(node)->count > 0)
            return false;
    }
    return fake_repository_is_caught_up(s->sim);
}

/* Waits until all members are repaired and have no alarm, and restores the archive. */
static void expect_whole(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !is_whole(s); ms++) {
        uint32_t repairing = 0;
        for (uint32_t i = 0; i < node_count(s); i++)
            repairing += awaits_repair(s, i);
        scenario_expect(s, 2 * repairing < node_count(s), "the repairs have cost the quorum");
        scenario_expect(s, ms < TIMEOUT_MS, "the cluster did not repair itself");
        scenario_advance(s, 1);
    }
    scenario_heal(s);
    if (!scenario_has_failed(s))
        fake_repository_check(s->sim);
    scenario_reconnect(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_put(s, i, "key", "last");
}

static void expect_stores_kept(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_expect(s, !scenario_host(s, i)->was_repairing && !awaits_repair(s, i),
                        "node %u gave up its store", i);
}

/* ---- a majority decides ---- */

static void test_outvoted(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t healthy = scenario_other(s, leader, leader);
    write_for(s, healthy, (uint32_t)prng_below(&s->rng, 2000));
    diverge(s, leader);
    if (node_count(s) == 5)
        diverge(s, scenario_other(s, leader, healthy));
    write_for(s, healthy, 3000);
    scenario_expect(s, scenario_leader(s) != leader, "the diverged member still leads");
    expect_whole(s);
}

/* The write that reveals the divergence also makes a segment due. */
static void test_wrong_hash_is_not_archived(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    scenario_put(s, leader, "key", "before");
    scenario_advance(s, 980);
    diverge(s, leader);
    scenario_await(s, scenario_begin_put(s, leader, "key", "after"));
    expect_whole(s);
}

/* If the divergence was only in memory, the alarm is all that a restart leaves of it. */
static void test_restart_clears_the_alarm(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t diverged = scenario_other(s, leader, leader);
    struct sim_host *h = scenario_host(s, diverged);
    diverge(s, diverged);
    scenario_put(s, leader, "key", "value");
    for (uint32_t ms = 0; !scenario_has_failed(s) &&
                          node_alarms(sim_host_node(scenario_host(s, leader)))->count == 0;
         ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "no alarm was raised");
        scenario_advance(s, 1);
    }
    sim_host_kill(h);
    scenario_heal(s);
    write_for(s, leader, 5000); /* enough for a repair, if it needs one */
    h->has_diverged = false;
    h->damage = DAMAGE_NONE;
    expect_whole(s);
}

/* ---- no majority ---- */

/* Two members differ, and the third needs a snapshot, so that it would side with its sender. The
 * cluster keeps its quorum, and copies neither state until the wrong one fails verification. */
static void test_tie(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t follower = scenario_other(s, leader, leader);
    uint32_t absent = scenario_other(s, leader, follower);
    uint32_t wrong = prng_below(&s->rng, 2) ? leader : follower;
    sim_host_kill(scenario_host(s, absent));
    scenario_write_bulk(s, leader);
    diverge(s, wrong);
    uint64_t agreed = sim_check_applied(s->sim);
    uint64_t term = scenario_term(s);
    write_for(s, leader, 1000);
    scenario_start_node(s, absent);
    scenario_expect(s, write_for(s, leader, QUIET_MS) == QUIET_MS / STEP_MS, "writes failed");
    scenario_expect(s, scenario_term(s) == term, "leadership moved");
    scenario_expect(s, fake_repository_end(s->sim) <= agreed, "a disputed state was archived");
    scenario_expect(s, scenario_snapshots_received(s, absent) == 0, "it was sent in a snapshot");
    expect_stores_kept(s);
    damage(s, wrong);
    expect_whole(s);
}

/* The wrong member starts first, with only the lagging one to elect it. */
static void test_tie_survives_restarts(struct scenario_run *s)
{
    uint32_t wrong = begin(s);
    uint32_t right = scenario_other(s, wrong, wrong);
    uint32_t absent = scenario_other(s, wrong, right);
    sim_host_kill(scenario_host(s, absent));
    scenario_write_bulk(s, wrong);
    diverge(s, wrong);
    scenario_write_bulk(s, wrong); /* so that the wrong hash is flushed */
    scenario_advance(s, 1000);
    sim_host_kill(scenario_host(s, right));
    sim_host_kill(scenario_host(s, wrong));
    scenario_start_node(s, wrong);
    scenario_start_node(s, absent);
    scenario_advance(s, QUIET_MS);
    scenario_start_node(s, right);
    scenario_advance(s, QUIET_MS);
    scenario_expect(s, scenario_snapshots_received(s, absent) == 0, "a disputed state was sent");
    expect_stores_kept(s);
    struct sim_host *h = scenario_host(s, wrong);
    sim_host_kill(h);
    sim_host_wipe(h); /* the operator's choice */
    h->has_diverged = false;
    h->damage = DAMAGE_BLANK;
    scenario_start_node(s, wrong);
    scenario_advance(s, 2 * QUIET_MS);
    scenario_reconnect(s);
    scenario_put(s, absent, "key", "last");
}

static void test_all_differ(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        diverge(s, i);
    scenario_await(s, scenario_begin_put(s, leader, "key", "value"));
    scenario_advance(s, 5 * QUIET_MS);
    uint64_t term = scenario_term(s);
    scenario_advance(s, QUIET_MS);
    scenario_expect(s, scenario_term(s) - term <= node_count(s), "leadership keeps circling");
    expect_stores_kept(s);
}

/* ---- damage that has changed no answer ---- */

static void test_two_damaged(struct scenario_run *s)
{
    begin(s);
    uint32_t intact = (uint32_t)prng_below(&s->rng, node_count(s));
    for (uint32_t i = 0; i < node_count(s); i++)
        if (i != intact)
            damage(s, i);
    expect_whole(s);
}

/* It cannot be spared while a member is down, so it keeps its vote and its clients. */
static void test_damaged_leader(struct scenario_run *s)
{
    scenario_host(s, 0)->flags.leader_priority = 1;
    begin(s);
    scenario_advance(s, QUIET_MS);
    scenario_expect(s, scenario_leader(s) == 0, "the preferred member does not lead");
    sim_host_kill(scenario_host(s, 2));
    damage(s, 0);
    scenario_expect(s, scenario_leader_except(s, 0) == 1, "the intact member does not lead");
    uint64_t term = scenario_term(s);
    scenario_expect(s, write_for(s, 0, QUIET_MS) == QUIET_MS / STEP_MS, "writes failed");
    scenario_expect(s, scenario_term(s) == term, "leadership returned to the damaged member");
    scenario_start_node(s, 2);
    expect_whole(s);
}

/* Of two voters, neither can be spared. */
static void test_read_meets_damage(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    struct sim_host *h = scenario_host(s, leader);
    if (scenario_has_failed(s))
        return;
    h->damage = DAMAGE_STORE;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_read_error(sim_host_node(h), NULL, KV_E_CORRUPT);
    scenario_expect(s, !sim_host_node(h)->has_failed, "it has given up its store");
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    uint32_t other = scenario_leader_except(s, leader);
    scenario_expect(s, write_for(s, other, QUIET_MS) == QUIET_MS / STEP_MS, "writes failed");
}

const struct scenario scenarios_of_integrity[] = {
    { "outvoted", "a diverged leader hands over, repairs itself and clears its alarm",
      test_outvoted, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "outvoted-5", "the same with a diverged follower too", test_outvoted, .nodes = 5,
      .backup = ARCHIVE_ONLY },
    { "outvoted-segment", "a diverged leader archives nothing before it is found out",
      test_wrong_hash_is_not_archived, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "outvoted-restart", "a member that agrees again after a restart clears its alarm",
      test_restart_clears_the_alarm, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "tied-hashes", "two members that differ keep their stores, and neither is copied", test_tie,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "tied-restart", "only a blank disk ends such a dispute, not a restart",
      test_tie_survives_restarts, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "all-hashes-differ", "no store is given up, and leadership settles", test_all_differ,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "two-damaged", "damaged members are repaired one at a time", test_two_damaged, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "damaged-leader", "a damaged member does not lead, whatever its priority",
      test_damaged_leader, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "damaged-read", "a read that meets damage does not cost the quorum", test_read_meets_damage,
      .nodes = 2, .backup = ARCHIVE_ONLY },
    { 0 },
};

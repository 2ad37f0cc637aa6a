/* Members that return with stale data (I7, I7a). */
#include <stdio.h>
#include <unistd.h>

#include "server/node/inspect.h"
#include "tests/sim/disk_copy.h"
#include "tests/sim/scenario.h"

/* ---- an old copy of the disk ---- */

/* Leaves the node running, and caught up. */
static struct disk_copy copy_take(struct scenario_run *s, uint32_t node)
{
    sim_host_kill(scenario_host(s, node));
    struct disk_copy copy = disk_copy_take(scenario_host(s, node));
    scenario_heal(s);
    scenario_reconnect(s);
    return copy;
}

/* Reverts the node once it has acknowledged another write, and leaves it stopped. */
static void revert(struct scenario_run *s, uint32_t node, struct disk_copy *copy)
{
    struct sim_host *h = scenario_host(s, node);
    scenario_put(s, scenario_leader(s), "key", "after the copy");
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(h);
    disk_copy_install(copy, h);
    h->is_reverted = true;
}

static void expect_replaced(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    uint64_t old_id = h->member_id;
    uint64_t term = scenario_term(s);
    h->expected_exit_code = EXIT_CODE_RESTART;
    scenario_start_node(s, node);
    scenario_wait_exit(s, node, EXIT_CODE_RESTART);
    if (scenario_has_failed(s))
        return;
    /* No leader can tell it again, so only its own record keeps it from voting. */
    scenario_isolate(s, node);
    sim_host_cut_power(h);
    sim_host_power_on(h);
    scenario_start_node(s, node);
    scenario_advance(s, 2);
    scenario_expect(s, h->record->state == STATE_EMPTY, "%s starts from the old copy again",
                    h->name);
    scenario_unblock_all(s);
    scenario_wait_serving(s, node);
    scenario_expect(s, h->member_id != old_id, "it serves under its old ID");
    scenario_expect(s, scenario_term(s) == term, "unexpected election");
}

static void test_reverted(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t node = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    struct disk_copy copy = copy_take(s, node);
    revert(s, node, &copy);
    expect_replaced(s, node);
}

/* The copy is from when the member led, so it lacks the current term as well. */
static void test_reverted_term(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t node = scenario_leader(s);
    if (scenario_has_failed(s))
        return;
    scenario_isolate(s, node);
    scenario_put(s, scenario_leader_except(s, node), "key", "of the next leader");
    struct disk_copy copy = copy_take(s, node);
    revert(s, node, &copy);
    expect_replaced(s, node);
}

/* The next leader has no acknowledgement from its predecessor, which therefore just catches up. */
static void test_reverted_leader(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t first = scenario_leader(s);
    uint32_t node = scenario_other(s, first, first);
    if (scenario_has_failed(s))
        return;
    uint64_t id = scenario_host(s, node)->member_id;
    struct disk_copy copy = copy_take(s, node);
    for (int i = 0; i < 50 && !scenario_has_failed(s) && scenario_leader(s) != node; i++) {
        uint32_t leader = scenario_leader(s);
        scenario_isolate(s, leader);
        scenario_leader_except(s, leader);
        scenario_heal(s);
    }
    scenario_expect(s, scenario_leader(s) == node, "the member never led");
    revert(s, node, &copy);
    scenario_leader_except(s, node);
    scenario_heal(s);
    scenario_expect(s, scenario_host(s, node)->member_id == id, "it was replaced");
}

/* ---- no space for a snapshot ---- */

static bool has_discarded(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *n = sim_host_inspect(scenario_host(s, node));
    return n && raft_awaits_repair(n->raft);
}

static uint32_t discarded_count(struct scenario_run *s)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        count += has_discarded(s, i);
    return count;
}

static bool one_has_discarded(struct scenario_run *s)
{
    return discarded_count(s) > 0;
}

/* Starts the cluster on half-full disks, and returns the leader. Its next `count` nodes are left
 * stopped, with data in their stores and in need of a snapshot. */
static uint32_t fall_behind(struct scenario_run *s, uint32_t count)
{
    uint32_t nodes = s->sim->options.node_count;
    for (uint32_t i = 0; i < nodes; i++) {
        scenario_host(s, i)->disk_faults.is_half_full = true;
        scenario_host(s, i)->snapshot_bytes_per_s = 2 << 20;
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_reconnect(s);
    scenario_put(s, leader, "key", "value");
    for (uint32_t i = 1; i <= count && !scenario_has_failed(s); i++) {
        scenario_restart_flushed(s, (leader + i) % nodes);
        sim_host_kill(scenario_host(s, (leader + i) % nodes));
    }
    scenario_write_bulk(s, leader);
    return leader;
}

/* The leader is lost for good just after the discard, so the other member needs this one's vote,
 * and its heartbeat responses for as long as the snapshot takes. */
static void test_half_full(struct scenario_run *s)
{
    uint32_t leader = fall_behind(s, 1);
    uint32_t stale = (leader + 1) % 3;
    scenario_start_node(s, stale);
    scenario_step_until(s, 1000, one_has_discarded, "the member keeps its stale store");
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, leader));
    uint32_t next = scenario_leader_except(s, leader);
    scenario_wait_caught_up(s, stale);
    scenario_put(s, next, "key", "without the first leader");
    scenario_heal(s);
}

static bool snapshot_was_refused(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        if (scenario_host(s, i)->disk_faults.has_refused_snapshot)
            return true;
    return false;
}

static void test_half_full_no_quorum(struct scenario_run *s)
{
    uint32_t leader = fall_behind(s, 1);
    struct sim_host *stale = scenario_host(s, (leader + 1) % 3);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, (leader + 2) % 3));
    scenario_advance(s, 2 * SCENARIO_ELECTION_MS);
    scenario_start_node(s, stale->index);
    scenario_step_until(s, 1000, snapshot_was_refused, "no snapshot was sent");
    uint32_t start_count = stale->start_count;
    scenario_advance(s, 20 * SCENARIO_ELECTION_MS);
    scenario_expect(s, stale->start_count == start_count, "it left the leader with the only store");
    scenario_heal(s);
}

/* A new leader takes over while the first of two members is without a store. */
static void test_half_full_two(struct scenario_run *s)
{
    uint32_t leader = fall_behind(s, 2);
    uint32_t stale[] = { (leader + 1) % 5, (leader + 2) % 5 };
    scenario_start_node(s, stale[0]);
    scenario_start_node(s, stale[1]);
    scenario_step_until(s, 1000, one_has_discarded, "both members keep their stale stores");
    if (scenario_has_failed(s))
        return;
    if (prng_below(&s->rng, 2) == 0) {
        sim_host_kill(scenario_host(s, leader));
        sim_host_start_later(scenario_host(s, leader), 100000);
    }
    for (int ms = 0; ms < 60000 && !scenario_has_failed(s); ms += 10) {
        if (scenario_snapshots_received(s, stale[0]) + scenario_snapshots_received(s, stale[1]) > 0)
            break;
        scenario_expect(s, discarded_count(s) < 2, "two members are without a store");
        scenario_advance(s, 10);
    }
    scenario_heal(s);
}

/* Each start loses power a little later. The checkers compare the term, vote and log position that
 * it restarts with to its promises. */
static void test_half_full_crashes(struct scenario_run *s)
{
    enum { FIRST_STEPS = 60, STRIDE_MAX = 24 }; /* creating a journal takes thousands */
    uint32_t leader = fall_behind(s, 1);
    struct sim_host *h = scenario_host(s, (leader + 1) % 3);
    scenario_start_node(s, h->index);
    scenario_wait_exit(s, h->index, EXIT_CODE_RESTART);
    if (scenario_has_failed(s))
        return;
    scenario_isolate(s, h->index);
    uint64_t nth = 0;
    do {
        sim_host_cut_power(h);
        sim_host_power_on(h);
        nth += nth < FIRST_STEPS ? 1 : 1 + prng_below(&s->rng, STRIDE_MAX);
        h->start_crash_after = nth;
    } while (!sim_host_start(h) && !scenario_has_failed(s));
    h->start_crash_after = 0;
    sim_host_cancel_kill(h);
    scenario_expect(
        s, has_discarded(s, h->index) && raft_vote_pos(sim_host_inspect(h)->raft).index > 0,
        "it has lost its log position");
    scenario_heal(s);
}

/* The store that a repair has set aside takes the space. The first writes make sure that the
 * journal alone cannot repair the member. */
static void test_half_full_repair(struct scenario_run *s)
{
    scenario_start(s);
    scenario_write_bulk(s, scenario_leader(s));
    for (uint32_t i = 0; i < 3; i++)
        sim_host_kill(scenario_host(s, i));
    uint32_t leader = fall_behind(s, 1);
    struct sim_host *h = scenario_host(s, (leader + 1) % 3);
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/db", h->store_path);
    if (scenario_has_failed(s) || !scenario_expect(s, truncate(path, 100) == 0, "no store"))
        return;
    h->damage = DAMAGE_STORE;
    scenario_start_node(s, h->index);
    scenario_wait_exit(s, h->index, EXIT_CODE_RESTART);
    if (!scenario_has_failed(s) && scenario_expect(s, sim_host_start(h), "it does not start"))
        scenario_expect(s, raft_vote_pos(sim_host_inspect(h)->raft).index > 0, "it abstains");
    scenario_heal(s);
}

const struct scenario scenarios_of_stale_disks[] = {
    { "reverted-disk", "a member that has lost acknowledged entries is replaced", test_reverted,
      .nodes = 3 },
    { "reverted-term", "so is one whose copy is from an earlier term", test_reverted_term,
      .nodes = 3 },
    { "reverted-leader", "a reverted leader catches up with its successor", test_reverted_leader,
      .nodes = 3 },
    { "half-full", "a member deletes its store for a snapshot, and keeps voting", test_half_full,
      .nodes = 3 },
    { "half-full-no-quorum", "it keeps the store while the others are no quorum",
      test_half_full_no_quorum, .nodes = 3 },
    { "half-full-two", "one member at a time deletes its store", test_half_full_two, .nodes = 5 },
    { "half-full-crashes", "the deletion survives a power loss at each step",
      test_half_full_crashes, .nodes = 3 },
    { "half-full-repair", "a repair deletes the store that it has set aside", test_half_full_repair,
      .nodes = 3 },
    { 0 },
};

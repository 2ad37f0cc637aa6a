/* Members that return with stale data (I7, I7a). */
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
    h->expected_exit_code = EXIT_CODE_BLANK_DISK;
    scenario_start_node(s, node);
    scenario_wait_exit(s, node, EXIT_CODE_BLANK_DISK);
    if (scenario_has_failed(s))
        return;
    /* No leader can tell it again, so only its own record keeps it from voting. */
    scenario_isolate(s, node);
    sim_host_cut_power(h);
    sim_host_power_on(h);
    if (!scenario_expect(s, !sim_host_start(h), "%s starts from the old copy again", h->name))
        return;
    scenario_unblock_all(s);
    sim_host_wipe(h); /* holdfastd sets the directory aside */
    scenario_start_node(s, node);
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

const struct scenario scenarios_of_stale_disks[] = {
    { "reverted-disk", "a member that has lost acknowledged entries is replaced", test_reverted,
      0 },
    { "reverted-term", "so is one whose copy is from an earlier term", test_reverted_term, 0 },
    { "reverted-leader", "a reverted leader catches up with its successor", test_reverted_leader,
      0 },
    { 0 },
};

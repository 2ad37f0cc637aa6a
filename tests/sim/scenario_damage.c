/* A damaged store does not cost a vote (I7): one member is down, and another is damaged. The seed
 * selects how the damage is met. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/node/auth_state.h"
#include "server/node/inspect.h"
#include "server/node/replica/repair.h"
#include "tests/sim/scenario.h"

enum { SERVES_MS = 20000, TIMEOUT_MS = 120000, STEP_MS = 50 };

enum met_by { BY_READ, BY_APPLY, BY_FLUSH, BY_TABLE_LOAD, BY_OPEN, MET_BY_COUNT };

static char role_name[] = "a-role-in-a-table";

struct cast {
    uint32_t damaged;
    uint32_t healthy;
    uint32_t down;
};

static enum met_by met_by_seed(const struct scenario_run *s)
{
    return (enum met_by)(s->sim->options.seed % MET_BY_COUNT);
}

/* Afterwards, only a snapshot can repair a member. */
static struct cast begin(struct scenario_run *s, bool damages_leader)
{
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    role.name = role_name;
    scenario_start(s);
    scenario_await(s, scenario_begin(s, 0, "/etcdserverpb.Auth/RoleAdd", &role.base));
    scenario_write_bulk(s, scenario_leader(s));
    for (uint32_t i = 0; i < 3; i++)
        scenario_restart_flushed(s, i);
    scenario_heal(s);
    scenario_reconnect(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "acknowledged");
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    uint32_t a = scenario_other(s, leader, leader);
    uint32_t b = scenario_other(s, leader, a);
    if (damages_leader)
        return (struct cast){ .damaged = leader, .healthy = a, .down = b };
    bool is_leader_down = prng_below(&s->rng, 2);
    return (struct cast){ a, is_leader_down ? b : leader, is_leader_down ? leader : b };
}

/* Damages the role's row, or else the pages that LMDB reads first. */
static void file_damage(const struct sim_host *h, bool is_role)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/db", h->store_path);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    size_t size = is_role ? (size_t)lseek(fd, 0, SEEK_END) : 2 * (size_t)getpagesize();
    char *bytes = calloc(1, size);
    ASSERT(fd >= 0 && bytes && (!is_role || pread(fd, bytes, size, 0) == (ssize_t)size));
    for (char *at = bytes; (at = memmem(at, size - (size_t)(at - bytes), role_name, 8));)
        *at ^= 1;
    ASSERT(pwrite(fd, bytes, size, 0) == (ssize_t)size);
    free(bytes);
    close(fd);
}

static void damage(struct scenario_run *s, uint32_t node, enum met_by by)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    h->damage = DAMAGE_STORE;
    h->was_repairing = false;
    if (by == BY_TABLE_LOAD || by == BY_OPEN) {
        sim_host_kill(h);
        file_damage(h, by == BY_TABLE_LOAD);
        scenario_start_node(s, node);
        return;
    }
    struct sim_proc *before = sim_proc_enter(h->proc);
    if (by == BY_READ)
        node_read_error(sim_host_node(h), NULL, KV_E_CORRUPT);
    else if (by == BY_APPLY)
        node_fail_entry(sim_host_node(h), raft_last_pos(sim_host_inspect(h)->raft), "apply", "bad");
    else
        node_fail_flush(sim_host_node(h), "flush", "bad");
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

static void expect_serves(struct scenario_run *s, uint32_t node)
{
    uint64_t end_us = s->sim->now_us + SERVES_MS * 1000ull;
    while (!scenario_has_failed(s) &&
           !scenario_await(s, scenario_begin_put(s, node, "probe", "value"))->is_ok) {
        scenario_expect(s, s->sim->now_us < end_us, "the majority does not serve");
        scenario_advance(s, STEP_MS);
    }
    scenario_expect(s, strcmp(scenario_get(s, node, "key").value, "acknowledged") == 0,
                    "a write was lost");
}

static void expect_repaired(struct scenario_run *s, uint32_t node)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && scenario_host(s, node)->damage;
         ms += STEP_MS) {
        scenario_expect(s, ms < TIMEOUT_MS, "node %u was not repaired", node);
        scenario_advance(s, STEP_MS);
    }
}

/* A member that only a read has failed on keeps its store until it can be spared. */
static void expect_recovery(struct scenario_run *s, struct cast c, enum met_by by)
{
    expect_serves(s, c.healthy);
    if (by == BY_READ)
        scenario_start_node(s, c.down);
    expect_repaired(s, c.damaged);
    expect_serves(s, c.healthy);
    scenario_heal(s);
}

static void run_one_down(struct scenario_run *s, bool damages_leader)
{
    struct cast c = begin(s, damages_leader);
    sim_host_kill(scenario_host(s, c.down));
    damage(s, c.damaged, met_by_seed(s));
    expect_recovery(s, c, met_by_seed(s));
}

/* One follower stays halted while the other is repaired. Its store has every entry, so a ReadIndex
 * would succeed although it applies nothing. */
static void test_idle(struct scenario_run *s)
{
    uint32_t leader = begin(s, true).damaged;
    for (uint32_t i = 1; i < 3; i++)
        scenario_restart_flushed(s, (leader + i) % 3);
    for (uint32_t i = 1; i < 3; i++)
        damage(s, (leader + i) % 3, BY_TABLE_LOAD);
    for (uint32_t i = 1; i < 3; i++)
        expect_repaired(s, (leader + i) % 3);
    scenario_heal(s);
}

static void test_follower(struct scenario_run *s)
{
    run_one_down(s, false);
}

static void test_leader(struct scenario_run *s)
{
    run_one_down(s, true);
}

/* The member that will stay healthy misses a write, and stays cut off. */
static struct cast begin_behind(struct scenario_run *s)
{
    struct cast c = begin(s, prng_below(&s->rng, 2));
    scenario_put(s, c.damaged, "key", "stale");
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    sim_host_kill(scenario_host(s, c.healthy));
    scenario_put(s, scenario_leader_except(s, c.healthy), "key", "acknowledged");
    scenario_isolate(s, c.healthy);
    scenario_start_node(s, c.healthy);
    return c;
}

/* A store that cannot be opened takes the log with it. The write then exists only on the member
 * that is down, and the others must wait for that. */
static void test_longest(struct scenario_run *s)
{
    struct cast c = begin_behind(s);
    sim_host_kill(scenario_host(s, c.down));
    damage(s, c.damaged, met_by_seed(s));
    scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
    scenario_unblock_all(s);
    if (met_by_seed(s) == BY_OPEN) {
        scenario_advance(s, SERVES_MS);
        scenario_start_node(s, c.down);
    }
    expect_recovery(s, c, met_by_seed(s));
}

/* Both members that have the write are damaged. */
static void test_two(struct scenario_run *s)
{
    struct cast c = begin_behind(s);
    damage(s, c.damaged, BY_APPLY);
    damage(s, c.down, met_by_seed(s));
    scenario_unblock_all(s);
    expect_serves(s, c.healthy);
    expect_repaired(s, c.damaged);
    expect_repaired(s, c.down);
    expect_serves(s, c.healthy);
    scenario_heal(s);
}

/* The leader still has the whole log, so no snapshot shows it that the first repair has ended. */
static void test_two_from_log(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "acknowledged");
    uint64_t end_us = s->sim->now_us + SERVES_MS * 1000ull;
    for (uint32_t i = 1; i <= 2; i++) {
        damage(s, (leader + i) % 3, BY_FLUSH);
        expect_repaired(s, (leader + i) % 3);
    }
    scenario_expect(s, s->sim->now_us < end_us, "the second repair had to wait");
    scenario_heal(s);
}

static void test_crashes(struct scenario_run *s)
{
    struct cast c = begin_behind(s);
    struct sim_host *h = scenario_host(s, c.damaged);
    sim_host_kill(scenario_host(s, c.down));
    damage(s, c.damaged, BY_TABLE_LOAD);
    scenario_unblock_all(s);
    for (uint32_t i = 0; i < 20 && !scenario_has_failed(s) && h->damage; i++) {
        scenario_advance(s, prng_below(&s->rng, 2u << prng_below(&s->rng, 12)));
        sim_host_cut_power(h);
        scenario_start_node(s, c.damaged);
    }
    expect_recovery(s, c, BY_TABLE_LOAD);
}

/* Each start loses power a little later, until the store has been set aside. */
static void test_recovery_crashes(struct scenario_run *s)
{
    enum { FIRST_STEPS = 60, STRIDE_MAX = 200 }; /* creating a journal takes thousands */
    struct cast c = begin(s, true);
    struct sim_host *h = scenario_host(s, c.damaged);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, c.down));
    sim_host_kill(h);
    file_damage(h, false);
    h->damage = DAMAGE_STORE;
    uint64_t nth = 0;
    do {
        sim_host_cut_power(h);
        sim_host_power_on(h);
        nth += nth < FIRST_STEPS ? 1 : 1 + prng_below(&s->rng, STRIDE_MAX);
        h->start_crash_after = nth;
    } while (!sim_host_start(h) && !scenario_has_failed(s));
    h->start_crash_after = 0;
    sim_host_cancel_kill(h);
    expect_recovery(s, c, BY_OPEN);
}

/* Returns once the member has given up its log, and follows a leader. */
static void wait_discarded(struct scenario_run *s, uint32_t node, uint64_t term_min)
{
    for (uint32_t us = 0; !scenario_has_failed(s); us += 100) {
        const struct node_debug_state *n = sim_host_inspect(scenario_host(s, node));
        if (n && raft_awaits_repair(n->raft) && n->status.term >= term_min && n->status.leader)
            return;
        scenario_expect(s, us < SERVES_MS * 1000, "the member did not follow a leader");
        scenario_advance_us(s, 100);
    }
}

/* The new store is damaged too. The leader restarts meanwhile, and needs the member's vote. */
static void test_again(struct scenario_run *s)
{
    struct cast c = begin(s, true);
    sim_host_kill(scenario_host(s, c.down));
    damage(s, c.damaged, BY_APPLY);
    wait_discarded(s, c.damaged, 0);
    damage(s, c.damaged, prng_below(&s->rng, 2) ? BY_FLUSH : BY_OPEN);
    sim_host_kill(scenario_host(s, c.healthy));
    scenario_start_node(s, c.healthy);
    expect_recovery(s, c, BY_FLUSH);
}

/* The member has voted since it set its journal aside, and the checker knows that vote. */
static void test_marker_deleted(struct scenario_run *s)
{
    struct cast c = begin(s, true);
    struct sim_host *h = scenario_host(s, c.damaged);
    uint64_t term = scenario_term(s);
    sim_host_kill(scenario_host(s, c.down));
    damage(s, c.damaged, BY_OPEN);
    wait_discarded(s, c.damaged, term + 1);
    sim_host_kill(h);
    int dir_fd = fake_disk_open_dir(h->disk, AT_FDCWD, "data", false);
    scenario_expect(s, fake_disk_remove(h->disk, dir_fd, REPAIR_MARKER_NAME) == 0, "no marker");
    fake_disk_close(h->disk, dir_fd);
    scenario_start_node(s, c.damaged);
    scenario_start_node(s, c.down);
    expect_recovery(s, c, BY_OPEN);
}

/* The journal still has the whole log, so the repair ends without any contact with a leader. */
static void test_restart_after_repair(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t node = scenario_other(s, leader, leader);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    scenario_isolate(s, node);
    damage(s, node, BY_OPEN);
    expect_repaired(s, node);
    sim_host_kill(scenario_host(s, node));
    scenario_start_node(s, node);
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    const struct node *n = sim_host_node(scenario_host(s, node));
    scenario_expect(s, n && !node_auth_is_known(n), "it serves clients without having caught up");
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_put(s, node, "key", "value");
}

/* The exit code must name the disk's problem, since a supervisor does not restart a member whose
 * data it takes for unrepairable. */
static void test_marker_fails(struct scenario_run *s)
{
    uint32_t node = begin(s, false).damaged;
    struct sim_host *h = scenario_host(s, node);
    for (int i = 0; i < 2 && !scenario_has_failed(s); i++) {
        bool is_full = i == 0;
        h->disk_faults.is_full = is_full;
        h->disk_faults.write_errors_ppm = is_full ? 0 : 1000000;
        damage(s, node, BY_FLUSH);
        while (h->proc && !scenario_has_failed(s))
            scenario_advance(s, STEP_MS);
        scenario_expect(s,
                        h->exit_code == (is_full ? EXIT_CODE_NO_SPACE : EXIT_CODE_IO) &&
                            !strstr(h->exit_text.message, "restarting"),
                        "it exited with code %d: %s", (int)h->exit_code, h->exit_text.message);
        h->disk_faults.is_full = false;
        h->disk_faults.write_errors_ppm = 0;
        scenario_start_node(s, node);
        expect_serves(s, node);
    }
    damage(s, node, BY_FLUSH); /* it meets the damage again */
    expect_repaired(s, node);
    expect_serves(s, node);
    scenario_heal(s);
}

const struct scenario scenarios_of_damage[] = {
    { "damage-follower", "with one member down, a damaged follower keeps the quorum", test_follower,
      .nodes = 3 },
    { "damage-leader", "so does a damaged leader", test_leader, .nodes = 3 },
    { "damage-idle", "a halted member authorises nobody, even if it is up to date", test_idle,
      .nodes = 3 },
    { "damage-longest", "a damaged member with the longest log passes it on", test_longest,
      .nodes = 3 },
    { "damage-two", "so do two damaged members, which are then repaired in turn", test_two,
      .nodes = 3 },
    { "damage-two-from-log", "one repair follows another without a pause", test_two_from_log,
      .nodes = 3 },
    { "damage-crashes", "the power fails at any step of that", test_crashes, .nodes = 3 },
    { "damage-recovery-crashes", "or at any step of setting a store aside", test_recovery_crashes,
      .nodes = 3 },
    { "damage-again", "damage during a repair does not cost the vote either", test_again,
      .nodes = 3 },
    { "damage-marker-deleted", "deleting the repair marker does not undo a vote",
      test_marker_deleted, .nodes = 3 },
    { "damage-marker-fails", "a member that cannot save its repair marker is repaired later",
      test_marker_fails, .nodes = 3 },
    { "damage-then-restart", "a repaired member serves no clients until it has reached a leader",
      test_restart_after_repair, .nodes = 3 },
    { 0 },
};

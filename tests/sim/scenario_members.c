/* Members that change and members that fall behind: configurations, snapshots, transfers. */
#include <inttypes.h>
#include <stdio.h>

#include "server/cluster/change.h"
#include "server/cluster/removal.h"
#include "server/members/membership_change.h"
#include "server/node/inspect.h"
#include "server/node/replica/config.h"
#include "tests/sim/scenario.h"

enum { CHANGE_MS_MAX = 10000 };

/* ---- falling behind ---- */

/* etcd 18055: a member got a second snapshot while it still applied the first. The file of the
 * first one was removed while it was in use, and the member stopped. Here one snapshot is received
 * at a time, into its own environment, and the member switches to it when it is complete (I3). */
static void play_18055(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t behind = scenario_run_other(s, leader, leader);
    scenario_run_isolate(s, behind);
    scenario_run_write_much(s, leader);
    scenario_run_join(s);
    scenario_run_run_us(s,
                        prng_below(&s->chance, 400000)); /* at any time within the first snapshot */
    scenario_run_isolate(s, behind);
    /* Twice: appends that are on their way still arrive later, and may bridge one. */
    for (int i = 0; i < 2; i++)
        scenario_run_write_much(s, scenario_run_leader_but(s, behind));
    scenario_run_join(s);
    scenario_run_heal(s);
    scenario_run_expect(s, scenario_run_snapshots_received(s, behind) > 0,
                        "no snapshot was needed");
    sim_host_kill(scenario_run_host(s, behind));
    scenario_run_heal(s);
}

/* The same, but the receiver is killed at one of its blocking calls or commits, or loses its power
 * there. Afterwards it has either the old state or the new one. */
static void play_snapshot_killed(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t behind = scenario_run_other(s, leader, leader);
    scenario_run_isolate(s, behind);
    scenario_run_write_much(s, leader);
    scenario_run_join(s);
    for (int i = 0; i < 4 && !scenario_run_has_failed(s); i++) {
        sim_host_kill_within(scenario_run_host(s, behind), 1 + prng_below(&s->chance, 25),
                             prng_below(&s->chance, 2));
        scenario_run_run(s, 500);
        if (!scenario_run_host(s, behind)->proc)
            scenario_run_start_node(s, behind);
        scenario_run_run(s, 100);
    }
    scenario_run_heal(s);
}

/* ---- changes ---- */

struct change {
    struct member_change_request request; /* must be the first member */
    struct member_change what;
    enum etcd_error error;
    bool is_done;
};

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct change *c = (struct change *)request;
    c->error = error;
    c->is_done = true;
}

static uint64_t id_of(struct scenario_run *s, uint32_t node)
{
    return sim_host_window(scenario_run_host(s, node))->member_id;
}

/* Calls the leader's process, as its operator would. */
static void change_begin(struct scenario_run *s, struct change *c, enum member_change_type type,
                         uint64_t id)
{
    struct sim_host *h = scenario_run_host(s, scenario_run_leader(s));
    *c = (struct change){ .request = { .changes = &c->what, .change_count = 1, .done = on_changed },
                          .what = { .type = type, .id = id } };
    if (scenario_run_has_failed(s))
        return;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_change_members(sim_host_node(h), &c->request);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

/* False: it was refused. */
static bool change_end(struct scenario_run *s, const struct change *c)
{
    for (int ms = 0; !c->is_done && !scenario_run_has_failed(s); ms++) {
        scenario_run_expect(s, ms < CHANGE_MS_MAX, "a change of the members does not end");
        scenario_run_run(s, 1);
    }
    return c->error == ETCD_OK;
}

static bool change_once(struct scenario_run *s, enum member_change_type type, uint64_t id)
{
    struct change c;
    change_begin(s, &c, type, id);
    return change_end(s, &c);
}

/* Tries again, since a new leader refuses at first, as does one that has not heard from all members
 * for long. */
static void change(struct scenario_run *s, enum member_change_type type, uint64_t id)
{
    for (int i = 0; !change_once(s, type, id) && !scenario_run_has_failed(s); i++) {
        scenario_run_expect(s, i < 100, "the members cannot be changed");
        scenario_run_run(s, SCENE_HEARTBEAT_MS);
    }
}

static void expect_roles(struct scenario_run *s, uint64_t id, unsigned roles)
{
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++) {
        const struct membership *m = node_membership(sim_host_node(scenario_run_host(s, i)));
        for (uint32_t k = 0; k < m->member_count; k++)
            scenario_run_expect(s, m->members[k].id != id || m->members[k].roles == roles,
                                "%s has another role for %" PRIx64, scenario_run_host(s, i)->name,
                                id);
    }
}

/* The member that the change counts on is silent for a while: the change waits for it. */
static void play_busy_member(struct scenario_run *s)
{
    struct change c;
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t changed = scenario_run_other(s, leader, leader);
    uint32_t busy = scenario_run_other(s, leader, changed);
    if (scenario_run_has_failed(s))
        return;
    sim_host_pause(scenario_run_host(s, busy));
    change_begin(s, &c, MEMBER_DEMOTE, id_of(s, changed));
    scenario_run_run(s, SCENE_ELECTION_MS / 2);
    sim_host_resume(scenario_run_host(s, busy));
    scenario_run_expect(s, change_end(s, &c), "a change does not wait for a member that is busy");
    scenario_run_heal(s);
    expect_roles(s, id_of(s, changed), RAFT_LEARNER);
}

/* etcd 19557, 20793: only one of two stores recorded that a learner had been promoted, so after
 * upgrades it was a learner again; and a snapshot passed the wrong record on to new members. Here
 * there is one record, which is part of the state (I3, I5). It is the same after kills, after a
 * power loss, and at a member that was away and got it by snapshot. */
static void play_19557(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t changed = scenario_run_other(s, leader, leader);
    uint32_t away = scenario_run_other(s, leader, changed);
    if (scenario_run_has_failed(s))
        return;
    uint64_t id = id_of(s, changed);
    change(s, MEMBER_DEMOTE, id);
    scenario_run_heal(s);
    expect_roles(s, id, RAFT_LEARNER);
    scenario_run_isolate(s, away);
    scenario_run_run(s, prng_below(&s->chance, 500));
    scenario_run_join(s);
    scenario_run_heal(s);
    change(s, MEMBER_PROMOTE, id);
    leader = scenario_run_leader(s);
    away = scenario_run_other(s, leader, changed);
    scenario_run_isolate(s, away);
    scenario_run_write_much(s, leader);
    scenario_run_join(s);
    scenario_run_heal(s);
    expect_roles(s, id, RAFT_VOTER);
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++) {
        if (prng_below(&s->chance, 2))
            sim_host_cut_power(scenario_run_host(s, i));
        else
            sim_host_kill(scenario_run_host(s, i));
    }
    scenario_run_heal(s);
    expect_roles(s, id, RAFT_VOTER);
}

/* ---- removal ---- */

enum { STRANGER = 4711, REPORT_MS = 500 };
enum { LONG_MS = 3 * REMOVAL_LEADERLESS_TIMEOUTS * SCENE_ELECTION_MS };

/* Acts as if `reporter` refused each dial of the node as removed. The simulator fails the run if a
 * member that was not removed exits. */
static void report_removal(struct scenario_run *s, uint32_t node, uint64_t reporter)
{
    struct sim_host *h = scenario_run_host(s, node);
    for (int ms = 0; ms < LONG_MS && !scenario_run_has_failed(s); ms += REPORT_MS) {
        struct sim_proc *before = sim_proc_enter(h->proc);
        node_removal_module.on_refused(sim_host_node(h), reporter, PEER_UNWELCOME_REMOVED);
        sim_proc_enter(before);
        sim_proc_wake(h->proc, s->sim->now_us);
        scenario_run_run(s, REPORT_MS);
    }
}

static void play_false_removal(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t victim = scenario_run_other(s, SCENE_NOBODY, SCENE_NOBODY);
    uint32_t liar = scenario_run_other(s, victim, victim);
    if (scenario_run_has_failed(s))
        return;
    report_removal(s, victim, id_of(s, liar));
    scenario_run_isolate(s, victim);
    report_removal(s, victim, STRANGER);
    scenario_run_heal(s);
}

static bool admits_stranger(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_run_host(s, node);
    const struct peer_hello hello = { .member_id = STRANGER,
                                      .peer_url_count = 1,
                                      .peer_urls = { "http://10.0.0.201:1" } };
    struct sim_proc *before = sim_proc_enter(h->proc);
    bool is_admitted = node_config_admit_unknown_peer(sim_host_node(h), &hello);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    return is_admitted;
}

static void play_stranger(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t follower = scenario_run_other(s, leader, leader);
    scenario_run_heal(s);
    if (scenario_run_has_failed(s))
        return;
    scenario_run_expect(s, !admits_stranger(s, follower), "a follower admits a stranger");
    scenario_run_isolate(s, follower);
    scenario_run_run(s, 3 * SCENE_ELECTION_MS);
    scenario_run_expect(s, admits_stranger(s, follower), "an unknown leader could not reach it");
    scenario_run_heal(s);
    if (!scenario_run_has_failed(s))
        scenario_run_expect(
            s, !node_config_is_linked(sim_host_node(scenario_run_host(s, follower)), STRANGER),
            "the stranger keeps its link");
}

/* Removes a follower while it is down. SCENE_NOBODY: that failed. */
static uint32_t remove_while_down(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t removed = scenario_run_other(s, leader, leader);
    if (scenario_run_has_failed(s))
        return SCENE_NOBODY;
    uint64_t id = id_of(s, removed);
    sim_host_kill(scenario_run_host(s, removed));
    change(s, MEMBER_REMOVE, id);
    scenario_run_run(s, SCENE_ELECTION_MS);
    return scenario_run_has_failed(s) ? SCENE_NOBODY : removed;
}

static void play_removed_while_down(struct scenario_run *s)
{
    uint32_t removed = remove_while_down(s);
    if (removed == SCENE_NOBODY)
        return;
    uint64_t began_us = s->sim->now_us;
    scenario_run_start_node(s, removed);
    scenario_run_wait_exit(s, removed, EXIT_CODE_REMOVED);
    scenario_run_expect(s, s->sim->now_us - began_us < 1000ull * LONG_MS / 3,
                        "it ignores a majority");
}

static void play_removed_with_one_witness(struct scenario_run *s)
{
    uint32_t removed = remove_while_down(s);
    if (removed == SCENE_NOBODY)
        return;
    scenario_run_block(s, removed, scenario_run_other(s, removed, removed));
    scenario_run_start_node(s, removed);
    scenario_run_wait_exit(s, removed, EXIT_CODE_REMOVED);
}

const struct scenario scenarios_of_members[] = {
    { "false-removal", "one report of its removal does not stop a member", play_false_removal, 0 },
    { "stranger", "only a member without a leader links to an unknown one", play_stranger, 0 },
    { "removed-while-down", "the other voters tell a member that it was removed",
      play_removed_while_down, 0 },
    { "removed-one-witness", "a single one is enough once it has had no leader for long",
      play_removed_with_one_witness, 3 },
    { "etcd-18055", "a second snapshot right after the first does no harm", play_18055, 0 },
    { "snapshot-killed", "nor does a death while one is received", play_snapshot_killed, 0 },
    { "etcd-19557", "a promotion outlives crashes, and travels in snapshots", play_19557, 0 },
    { "busy-member", "a change of the members waits for one that is silent for a moment",
      play_busy_member, 0 },
    { 0 },
};

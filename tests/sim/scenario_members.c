/* Membership changes, removals, and snapshots for lagging members. */
#include <inttypes.h>
#include <stdio.h>

#include "maintenance.pb-c.h"
#include "server/cluster/change.h"
#include "server/cluster/removal.h"
#include "server/node/inspect.h"
#include "server/node/replica/config.h"
#include "state/members/membership_change.h"
#include "tests/sim/scenario.h"

enum { CHANGE_MS_MAX = 10000 };

/* ---- lagging members ---- */

/* etcd 18055: a member received a second snapshot while it was still applying the first, whose file
 * was removed while in use, and the member crashed. Holdfast receives one snapshot at a time, into
 * a separate LMDB environment, and switches to it when it is complete (I3). */
static void test_18055(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    scenario_isolate(s, behind);
    scenario_write_bulk(s, leader);
    scenario_unblock_all(s);
    scenario_advance_us(s,
                        /* at any point during the first snapshot */
                        prng_below(&s->rng, 400000));
    scenario_isolate(s, behind);
    /* Write twice: appends in flight still arrive later, and may cover one round. */
    for (int i = 0; i < 2; i++)
        scenario_write_bulk(s, scenario_leader_except(s, behind));
    scenario_unblock_all(s);
    scenario_heal(s);
    scenario_expect(s, scenario_snapshots_received(s, behind) > 0, "no snapshot was needed");
    sim_host_kill(scenario_host(s, behind));
    scenario_heal(s);
}

/* The receiver of a snapshot is killed or loses power at one of its blocking calls or commits. It
 * must restart with either the old state or the new one. */
static void test_snapshot_killed(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    scenario_isolate(s, behind);
    scenario_write_bulk(s, leader);
    scenario_unblock_all(s);
    for (int i = 0; i < 4 && !scenario_has_failed(s); i++) {
        sim_host_kill_within(scenario_host(s, behind), 1 + prng_below(&s->rng, 25),
                             prng_below(&s->rng, 2));
        scenario_advance(s, 500);
        if (!scenario_host(s, behind)->proc)
            scenario_start_node(s, behind);
        scenario_advance(s, 100);
    }
    scenario_heal(s);
}

static bool is_merging(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *state = sim_host_inspect(scenario_host(s, node));
    return state && state->snapshot_is_merging;
}

/* Each batch of keys is slow, so the merge takes longer than any of the sender's timeouts. */
static void test_snapshot_merge(struct scenario_run *s)
{
    enum { JOB_MS = 20000, MERGE_JOBS = 5 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->memtable_bytes_max = 24 << 10;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, behind));
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_write_bulk(s, leader);
    scenario_start_node(s, behind);
    while (!scenario_has_failed(s) && !is_merging(s, behind)) {
        scenario_expect(s, scenario_snapshots_received(s, behind) == 0, "the merge was missed");
        scenario_advance_us(s, 50);
    }
    if (scenario_has_failed(s))
        return;
    const struct node *sender = sim_host_node(scenario_host(s, leader));
    uint64_t failed = node_counters(sender).snapshots_failed;
    for (int i = 0; i < MERGE_JOBS && !scenario_has_failed(s); i++) {
        scenario_expect(
            s, scenario_delay_job(s, behind, IO_POOL_DISK, JOB_MS) && is_merging(s, behind),
            "the merge has too few batches");
        scenario_advance(s, JOB_MS);
    }
    if (!scenario_has_failed(s))
        scenario_expect(s, node_counters(sender).snapshots_failed == failed, "the sender gave up");
    scenario_heal(s);
}

/* ---- snapshot throughput ---- */

static const struct transfer {
    uint32_t rtt_ms;
    uint32_t bytes_per_ms;
    uint32_t symbols;     /* distinct bytes in the values; 255 is incompressible */
    uint32_t first_chunk; /* of the measurement, which leaves out the slow start */
    uint32_t last_chunk;
    uint32_t percent_min; /* of the link's bandwidth */
} transfers[] = {
    { 20, 50000, 255, 8, 40, 80 }, { 60, 50000, 255, 20, 60, 80 }, { 200, 50000, 255, 48, 128, 80 },
    { 60, 150, 255, 8, 36, 80 }, /* a chunk takes longer than the first retry timeout */
    { 60, 1000, 4, 8, 36, 200 },
};

static void write_random(struct scenario_run *s, uint32_t node, uint64_t bytes, uint32_t symbols)
{
    enum { VALUE_BYTES = 48 << 10 };
    static char value[VALUE_BYTES + 1];
    for (uint64_t done = 0; done < bytes && !scenario_has_failed(s); done += VALUE_BYTES) {
        for (size_t i = 0; i < VALUE_BYTES; i++)
            value[i] = (char)(1 + (uint32_t)prng_next(&s->rng) % symbols);
        scenario_put(s, node, "key", value);
    }
}

/* Returns the time at which the node has received this many chunks, in microseconds. */
static uint64_t wait_chunks(struct scenario_run *s, uint32_t node, uint64_t count)
{
    for (uint32_t ms = 0; !scenario_has_failed(s); ms++) {
        const struct node_debug_state *state = sim_host_inspect(scenario_host(s, node));
        if (state && state->snapshot_chunks >= count)
            break;
        scenario_expect(s, ms < 100000, "chunk %" PRIu64 " did not arrive", count);
        scenario_advance(s, 1);
    }
    return s->sim->now_us;
}

static void test_snapshot_throughput(struct scenario_run *s)
{
    const struct transfer *t =
        &transfers[s->sim->options.seed % (sizeof transfers / sizeof transfers[0])];
    const struct daemon_sizes real = daemon_sizes_default();
    uint64_t chunk_bytes = real.snapshot_chunk_bytes;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        sim_host_use_real_limits(scenario_host(s, i));
        scenario_host(s, i)->memtable_bytes_max = 1 << 20;
        /* The limit counts the bytes sent, so it must not hold back compressible values. */
        scenario_host(s, i)->snapshot_bytes_per_s =
            t->symbols < 255 ? 1000 * t->bytes_per_ms : real.snapshot_bytes_per_s;
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t behind = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, behind));
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    write_random(s, leader, (t->last_chunk + 8) * chunk_bytes, t->symbols); /* some is unflushed */
    struct sim_link *out = sim_net_link(&s->sim->net, leader, behind);
    out->base_us = sim_net_link(&s->sim->net, behind, leader)->base_us = t->rtt_ms * 1000 / 2;
    out->bytes_per_ms = t->bytes_per_ms;
    out->send_bytes_max = 2 * t->rtt_ms * t->bytes_per_ms; /* as with TCP autotuning */
    scenario_host(s, behind)->memtable_bytes_max = real.memtable_bytes_max;
    scenario_start_node(s, behind);
    uint64_t began_us = wait_chunks(s, behind, t->first_chunk);
    uint64_t took_us = wait_chunks(s, behind, t->last_chunk) - began_us;
    if (scenario_has_failed(s))
        return;
    uint64_t bytes_per_ms = (t->last_chunk - t->first_chunk) * chunk_bytes * 1000 / took_us;
    uint64_t percent = 100 * bytes_per_ms / t->bytes_per_ms;
    sim_trace_line(s->sim, "snapshot throughput: %" PRIu64 "%% of the link", percent);
    scenario_expect(s, percent >= t->percent_min, "only %" PRIu64 "%% of the link at %u ms",
                    percent, t->rtt_ms);
    out->send_bytes_max = 0;
    out->bytes_per_ms = transfers[0].bytes_per_ms;
    scenario_heal(s);
}

/* ---- membership changes ---- */

struct change {
    struct member_change_request request; /* must be the first field */
    struct member_change what[2];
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
    return sim_host_inspect(scenario_host(s, node))->member_id;
}

static void changes_begin(struct scenario_run *s, struct change *c, uint32_t node,
                          struct member_change what, struct member_change also)
{
    struct sim_host *h = scenario_host(s, node);
    *c = (struct change){
        .request = { .changes = c->what, .change_count = also.id != 0 ? 2 : 1, .done = on_changed },
        .what = { what, also },
        .error = ETCD_E_STOPPED
    };
    if (scenario_has_failed(s))
        return;
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_change_members(sim_host_node(h), &c->request);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
}

static void change_begin(struct scenario_run *s, struct change *c, uint32_t node,
                         struct member_change what)
{
    changes_begin(s, c, node, what, (struct member_change){ .id = 0 });
}

/* Waits for the change. Returns false if it was rejected. */
static bool change_end(struct scenario_run *s, const struct change *c)
{
    for (int ms = 0; !c->is_done && !scenario_has_failed(s); ms++) {
        scenario_expect(s, ms < CHANGE_MS_MAX, "a membership change did not complete");
        scenario_advance(s, 1);
    }
    return c->error == ETCD_OK;
}

enum etcd_error scenario_change_both(struct scenario_run *s, uint32_t node,
                                     struct member_change what, struct member_change also)
{
    struct change c;
    changes_begin(s, &c, node, what, also);
    change_end(s, &c);
    return c.error;
}

enum etcd_error scenario_change(struct scenario_run *s, uint32_t node, struct member_change what)
{
    return scenario_change_both(s, node, what, (struct member_change){ .id = 0 });
}

/* Retries the change, because a leader rejects it right after its election, or until it has heard
 * from all members for long enough. */
static void change(struct scenario_run *s, enum member_change_type type, uint64_t id)
{
    const struct member_change what = { .type = type, .id = id };
    for (int i = 0;
         scenario_change(s, scenario_leader(s), what) != ETCD_OK && !scenario_has_failed(s); i++) {
        scenario_expect(s, i < 100, "the membership change was always rejected");
        scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    }
}

static void expect_roles(struct scenario_run *s, uint64_t id, unsigned roles)
{
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++) {
        const struct membership *m = node_membership(sim_host_node(scenario_host(s, i)));
        for (uint32_t k = 0; k < m->member_count; k++)
            scenario_expect(s, m->members[k].id != id || m->members[k].roles == roles,
                            "%s has the wrong role for %" PRIx64, scenario_host(s, i)->name, id);
    }
}

/* A member that the change depends on is briefly unresponsive. The change must wait for it. */
static void test_busy_member(struct scenario_run *s)
{
    struct change c;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t changed = scenario_other(s, leader, leader);
    uint32_t busy = scenario_other(s, leader, changed);
    if (scenario_has_failed(s))
        return;
    sim_host_pause(scenario_host(s, busy));
    change_begin(s, &c, leader,
                 (struct member_change){ .type = MEMBER_DEMOTE, .id = id_of(s, changed) });
    scenario_advance(s, SCENARIO_ELECTION_MS / 2);
    sim_host_resume(scenario_host(s, busy));
    scenario_expect(s, change_end(s, &c), "the change did not wait for a busy member");
    scenario_heal(s);
    expect_roles(s, id_of(s, changed), RAFT_LEARNER);
}

/* etcd 19557, 20793: only one of two stores recorded a learner's promotion, so it became a learner
 * again after an upgrade, and snapshots passed the wrong record to new members. Holdfast has a
 * single record, which is part of the state (I3, I5). It must survive kills and power losses, and
 * reach a lagging member by snapshot. */
static void test_19557(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t changed = scenario_other(s, leader, leader);
    uint32_t absent = scenario_other(s, leader, changed);
    if (scenario_has_failed(s))
        return;
    uint64_t id = id_of(s, changed);
    change(s, MEMBER_DEMOTE, id);
    scenario_heal(s);
    expect_roles(s, id, RAFT_LEARNER);
    scenario_isolate(s, absent);
    scenario_advance(s, prng_below(&s->rng, 500));
    scenario_unblock_all(s);
    scenario_heal(s);
    change(s, MEMBER_PROMOTE, id);
    leader = scenario_leader(s);
    absent = scenario_other(s, leader, changed);
    scenario_isolate(s, absent);
    scenario_write_bulk(s, leader);
    scenario_unblock_all(s);
    scenario_heal(s);
    expect_roles(s, id, RAFT_VOTER);
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++) {
        if (prng_below(&s->rng, 2))
            sim_host_cut_power(scenario_host(s, i));
        else
            sim_host_kill(scenario_host(s, i));
    }
    scenario_heal(s);
    expect_roles(s, id, RAFT_VOTER);
}

/* ---- removal ---- */

enum { UNKNOWN_PEER = 4711, REPORT_MS = 500 };
enum { LONG_MS = 3 * REMOVAL_LEADERLESS_TIMEOUTS * SCENARIO_ELECTION_MS };

/* Simulates `reporter` rejecting each of the node's connections with "removed". The simulator fails
 * the run if a member that was not removed exits. */
static void report_removal(struct scenario_run *s, uint32_t node, uint64_t reporter)
{
    struct sim_host *h = scenario_host(s, node);
    for (int ms = 0; ms < LONG_MS && !scenario_has_failed(s); ms += REPORT_MS) {
        struct sim_proc *before = sim_proc_enter(h->proc);
        node_removal_module.on_refused(sim_host_node(h), reporter, PEER_REJECTION_REMOVED);
        sim_proc_enter(before);
        sim_proc_wake(h->proc, s->sim->now_us);
        scenario_advance(s, REPORT_MS);
    }
}

static void test_false_removal(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t victim = scenario_other(s, SCENARIO_NO_NODE, SCENARIO_NO_NODE);
    uint32_t liar = scenario_other(s, victim, victim);
    if (scenario_has_failed(s))
        return;
    report_removal(s, victim, id_of(s, liar));
    scenario_isolate(s, victim);
    report_removal(s, victim, UNKNOWN_PEER);
    scenario_heal(s);
}

static bool admits_unknown_peer(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    const struct peer_hello hello = { .member_id = UNKNOWN_PEER,
                                      .peer_url_count = 1,
                                      .peer_urls = { "http://10.0.0.201:1" } };
    struct sim_proc *before = sim_proc_enter(h->proc);
    bool is_admitted = node_config_admit_unknown_peer(sim_host_node(h), &hello);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    return is_admitted;
}

static void test_unknown_peer(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = scenario_other(s, leader, leader);
    scenario_heal(s);
    if (scenario_has_failed(s))
        return;
    scenario_expect(s, !admits_unknown_peer(s, follower), "a follower admitted an unknown peer");
    scenario_isolate(s, follower);
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_expect(s, admits_unknown_peer(s, follower),
                    "a leaderless member rejected an unknown peer");
    scenario_heal(s);
    if (!scenario_has_failed(s))
        scenario_expect(
            s, !node_config_is_linked(sim_host_node(scenario_host(s, follower)), UNKNOWN_PEER),
            "the unknown peer kept its link");
}

/* Removes a follower while it is down. Returns it, or SCENARIO_NO_NODE on failure. */
static uint32_t remove_while_down(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t removed = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return SCENARIO_NO_NODE;
    uint64_t id = id_of(s, removed);
    sim_host_kill(scenario_host(s, removed));
    change(s, MEMBER_REMOVE, id);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    return scenario_has_failed(s) ? SCENARIO_NO_NODE : removed;
}

static void test_removed_while_down(struct scenario_run *s)
{
    uint32_t removed = remove_while_down(s);
    if (removed == SCENARIO_NO_NODE)
        return;
    uint64_t began_us = s->sim->now_us;
    scenario_start_node(s, removed);
    scenario_wait_exit(s, removed, EXIT_CODE_REMOVED);
    scenario_expect(s, s->sim->now_us - began_us < 1000ull * LONG_MS / 3,
                    "the member ignored removal reports from a majority");
}

static void test_removed_with_one_witness(struct scenario_run *s)
{
    uint32_t removed = remove_while_down(s);
    if (removed == SCENARIO_NO_NODE)
        return;
    scenario_block(s, removed, scenario_other(s, removed, removed));
    scenario_start_node(s, removed);
    scenario_wait_exit(s, removed, EXIT_CODE_REMOVED);
}

/* The new leader's log has a joint configuration and its end, each after entries that only this
 * member applies slowly. It is asked for a change before it has applied either. */
static void test_unapplied_joint(struct scenario_run *s)
{
    enum { KEYS = 20, PAUSE_MS = 80, NODES = 5 };
    scenario_start(s);
    uint32_t leader = scenario_leader(s), next = (leader + 1) % NODES;
    sim_host_kill(scenario_host(s, next));
    scenario_host(s, next)->memtable_bytes_max = 4 << 20;
    scenario_host(s, next)->slices = (struct keyspace_slices){ .delete_keys = 1,
                                                               .background_keys_min = KEYS / 2,
                                                               .pause_ms = PAUSE_MS };
    scenario_start_node(s, next);
    for (int i = 0; i < 2 * KEYS; i++)
        scenario_put(s, leader, (char[]){ "ab"[i % 2], (char)('0' + i), '\0' }, "value");
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_await(s, scenario_begin_delete(s, leader, "a", "b"));
    scenario_put(s, leader, "az", "waits for the delete");

    struct change c;
    struct member_change what = { .type = MEMBER_DEMOTE, .id = id_of(s, (leader + 2) % NODES) };
    struct member_change also = { .type = MEMBER_DEMOTE, .id = id_of(s, (leader + 3) % NODES) };
    changes_begin(s, &c, leader, what, also);
    while (!c.is_done && !scenario_has_failed(s) &&
           !membership_is_joint(node_config_current(sim_host_node(scenario_host(s, leader)))))
        scenario_advance_us(s, 10);
    scenario_isolate(s, leader);
    scenario_begin_delete(s, leader, "b", "c");
    scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    scenario_begin_put(s, leader, "bz", "waits for the delete");
    scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    scenario_unblock_all(s);
    scenario_expect(s, change_end(s, &c), "the joint change was rejected");

    Etcdserverpb__MoveLeaderRequest move = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    move.targetid = id_of(s, next);
    scenario_begin(s, leader, "/etcdserverpb.Maintenance/MoveLeader", &move.base);
    scenario_advance(s, 3 * SCENARIO_HEARTBEAT_MS);
    what.id = id_of(s, (leader + 4) % NODES);
    enum etcd_error error = scenario_change(s, next, what);
    scenario_expect(s, error == ETCD_OK, "%s", etcd_error_text(error));
    scenario_heal(s);
}

const struct scenario scenarios_of_members[] = {
    { "unapplied-joint", "a change waits until a new leader has applied the previous one",
      test_unapplied_joint, .nodes = 5 },
    { "false-removal", "one report of its removal does not stop a member", test_false_removal,
      .nodes = 3 },
    { "unknown-peer", "only a leaderless member accepts an unknown peer", test_unknown_peer,
      .nodes = 3 },
    { "removed-while-down", "the other voters notify a member of its removal",
      test_removed_while_down, .nodes = 3 },
    { "removed-one-witness", "one report suffices once the member has been leaderless for long",
      test_removed_with_one_witness, .nodes = 3 },
    { "etcd-18055", "a second snapshot right after the first is harmless", test_18055, .nodes = 3 },
    { "snapshot-killed", "a crash while receiving a snapshot is harmless", test_snapshot_killed,
      .nodes = 3 },
    { "snapshot-merge", "a snapshot does not time out while its keys are merged",
      test_snapshot_merge, .nodes = 3, .is_long = true },
    { "snapshot-throughput", "a snapshot fills a long link, and does not flood a slow one",
      test_snapshot_throughput, .nodes = 3 },
    { "etcd-19557", "a learner's promotion survives crashes and is carried by snapshots",
      test_19557, .nodes = 3 },
    { "busy-member", "a membership change waits for a briefly unresponsive member",
      test_busy_member, .nodes = 3 },
    { 0 },
};

/* One round trip at every member, and what a follower's early commit means for the leader. */
#include "auth.pb-c.h"
#include "cluster.pb-c.h"
#include "lease.pb-c.h"
#include "operations.pb-c.h"
#include "server/cluster/measure.h"
#include "server/node/inspect.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/scenario.h"

enum {
    MS = 1000,
    LEASE = 1000000,
    TTL_S = 3600,
    SAMPLES = 20,
    LOCAL_US = 1000, /* a journal write, and the client's own round trip */
    MEASURED_MS = (MEASURE_SAMPLES + 2) * MEASURE_INTERVAL_MS,
    PLACED_MS = 10000,
    STALL_MS = 800,
};

enum kind { GET, RENEWAL, PUT, TXN, KINDS };

static uint32_t node_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

/* Three members are 1+1+1, five are 2+2+1, and an even number has two sites and a witness. */
static uint32_t site_of(const struct scenario_run *s, uint32_t node)
{
    return node % (node_count(s) % 2 ? 3 : 2);
}

static void set_link(struct scenario_run *s, uint32_t a, uint32_t b, uint32_t rtt_us)
{
    sim_net_link(&s->sim->net, a, b)->base_us = rtt_us / 2;
    sim_net_link(&s->sim->net, b, a)->base_us = rtt_us / 2;
}

static void set_rtt(struct scenario_run *s, uint32_t rtt_us)
{
    for (uint32_t a = 0; a < node_count(s); a++)
        for (uint32_t b = 0; b < a; b++)
            if (site_of(s, a) != site_of(s, b))
                set_link(s, a, b, rtt_us);
}

static bool has_witness(struct scenario_run *s)
{
    fake_witness_want(s->sim->fake_witness);
    return fake_witness_is_idle(s->sim->fake_witness);
}

/* Returns the leader. */
static uint32_t start(struct scenario_run *s, uint32_t rtt_us)
{
    static const char *const zones[] = { "a", "b", "c" };
    for (uint32_t i = 0; i < node_count(s); i++) {
        scenario_host(s, i)->flags.zone = zones[site_of(s, i)];
        scenario_host(s, i)->lease_checkpoint_ms = 300 * 1000; /* clearing one is a write */
        sim_host_use_real_limits(scenario_host(s, i));
    }
    set_rtt(s, rtt_us);
    scenario_start(s);
    if (s->sim->fake_witness)
        scenario_step_until(s, 5 * MS, has_witness, "the witness was not added");
    scenario_advance(s, PLACED_MS);
    scenario_reconnect(s);
    return scenario_leader(s);
}

static void call(struct scenario_run *s, uint32_t node, const char *path,
                 const ProtobufCMessage *request)
{
    const struct scenario_response *r = scenario_await(s, scenario_begin(s, node, path, request));
    scenario_expect(s, r->is_ok, "%s failed: %s", path, r->text);
}

static void grant(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.id = LEASE;
    request.ttl = TTL_S;
    call(s, node, "/etcdserverpb.Lease/LeaseGrant", &request.base);
}

static struct scenario_op *begin(struct scenario_run *s, uint32_t node, enum kind kind)
{
    Etcdserverpb__LeaseKeepAliveRequest renewal = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    renewal.id = LEASE;
    if (kind == RENEWAL)
        return scenario_begin(s, node, "/etcdserverpb.Lease/LeaseKeepAlive", &renewal.base);
    if (kind == TXN)
        return scenario_begin_txn(s, node, "key", 0, "key", "value");
    return kind == GET ? scenario_begin_get(s, node, "key")
                       : scenario_begin_put(s, node, "key", "value");
}

/* ---- latency ---- */

/* Overlaps the kinds below `end` at all members. The simulated disks have a tail of several
 * milliseconds, so the target applies to the median of each kind at each member. */
static void expect_one_round_trip(struct scenario_run *s, const uint32_t *rtts_us, enum kind end,
                                  uint32_t gap_us)
{
    static const char *const names[KINDS] = { "gets", "renewals", "puts", "transactions" };
    struct scenario_op *ops[SAMPLES][SIM_NODES_MAX * KINDS];
    uint32_t count = node_count(s) * end;
    for (uint32_t i = 0; i < SAMPLES * count; i++) {
        ops[i / count][i % count] = begin(s, i % count / end, (enum kind)(i % end));
        scenario_advance_us(s, prng_below(&s->rng, 2 * gap_us));
    }
    for (uint32_t k = 0; k < count; k++) {
        uint32_t limit_us = rtts_us[k / end] / 5 * 6 + LOCAL_US;
        uint32_t late = 0;
        for (uint32_t i = 0; i < SAMPLES; i++) {
            scenario_expect(s, scenario_await(s, ops[i][k])->is_ok, "a request failed");
            late += ops[i][k]->ended_us - ops[i][k]->began_us > limit_us;
        }
        scenario_expect(s, late < SAMPLES / 2, "%u of %d %s at node %u took over %u us", late,
                        SAMPLES, names[k % end], k / end, limit_us);
    }
}

static void expect_targets(struct scenario_run *s, const uint32_t *rtts_us)
{
    scenario_advance(s, MEASURED_MS);
    expect_one_round_trip(s, rtts_us, PUT, rtts_us[0] / 100);
    expect_one_round_trip(s, rtts_us, KINDS, rtts_us[0] / 40);
    expect_one_round_trip(s, rtts_us, KINDS, rtts_us[0] / 4);
}

static void test_sites(struct scenario_run *s)
{
    static const uint32_t choices_us[] = { 20 * MS, 60 * MS, 200 * MS };
    uint32_t rtts_us[SIM_NODES_MAX];
    for (uint32_t i = 0; i < SIM_NODES_MAX; i++)
        rtts_us[i] = choices_us[s->sim->options.seed % 3];
    grant(s, start(s, rtts_us[0]));
    expect_targets(s, rtts_us);
}

static void test_triangle(struct scenario_run *s)
{
    uint32_t rtts_us[SIM_NODES_MAX] = { 20 * MS, 20 * MS, 20 * MS };
    uint32_t leader = start(s, rtts_us[0]);
    uint32_t far = scenario_other(s, leader, leader);
    rtts_us[far] = 60 * MS;
    set_link(s, leader, far, rtts_us[far]);
    set_link(s, scenario_other(s, leader, far), far, 200 * MS);
    grant(s, leader);
    expect_targets(s, rtts_us);
}

/* ---- writes that the leader does not yet know to be committed ---- */

static int64_t renewed_ttl_s(struct scenario_run *s, struct scenario_op *op)
{
    if (!scenario_expect(s, scenario_await(s, op)->is_ok, "the renewal failed"))
        return 0;
    Etcdserverpb__LeaseKeepAliveResponse *r = etcdserverpb__lease_keep_alive_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    int64_t ttl_s = r ? r->ttl : -1;
    etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
    return ttl_s;
}

/* Slows the writer's acknowledgements. The third member confirms the leader promptly, but its disk
 * is stalled. */
static void delay_commit(struct scenario_run *s, uint32_t leader, uint32_t writer)
{
    sim_net_link(&s->sim->net, writer, leader)->slow_us = 300 * MS;
    scenario_advance(s, MEASURED_MS);
    scenario_stall_disk(s, scenario_other(s, leader, writer), STALL_MS);
}

static void test_early_commit(struct scenario_run *s)
{
    uint32_t leader = start(s, 20 * MS);
    uint32_t writer = scenario_other(s, leader, leader);
    uint32_t third = scenario_other(s, leader, writer);
    uint32_t reader = prng_below(&s->rng, 2) ? leader : third;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    revoke.id = LEASE;
    delay_commit(s, leader, writer);
    scenario_put(s, writer, "key", "new");
    if (scenario_has_failed(s))
        return;
    const struct raft *raft = sim_host_inspect(scenario_host(s, leader))->raft;
    scenario_expect(s, raft_commit_index(raft) < raft_last_pos(raft).index, "no early commit");
    uint64_t index = raft_last_pos(raft).index;
    struct node_export export = { .ready = node_export_end };
    struct sim_proc *before = sim_proc_enter(scenario_host(s, leader)->proc);
    node_export_begin(sim_host_node(scenario_host(s, leader)), &export);
    sim_proc_enter(before);
    scenario_expect(s, strcmp(scenario_get(s, reader, "key").value, "new") == 0, "a stale read");
    scenario_advance(s, 2 * STALL_MS);
    scenario_expect(s, export.state.applied.index >= index, "a stale snapshot");

    scenario_stall_disk(s, third, STALL_MS);
    grant(s, writer);
    scenario_expect(s, renewed_ttl_s(s, begin(s, reader, RENEWAL)) == TTL_S, "no such lease");

    scenario_advance(s, STALL_MS);
    scenario_stall_disk(s, third, STALL_MS);
    call(s, writer, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
    scenario_expect(s, renewed_ttl_s(s, begin(s, reader, RENEWAL)) == 0, "it outlived its end");
}

static void test_early_auth(struct scenario_run *s)
{
    Etcdserverpb__AuthDisableRequest disable = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Holdfastpb__ClusterStateRequest state = HOLDFASTPB__CLUSTER_STATE_REQUEST__INIT;
    uint32_t leader = start(s, 20 * MS);
    uint32_t writer = scenario_other(s, leader, leader);
    scenario_enable_auth(s);
    scenario_login(s, leader, true);
    call(s, leader, "/etcdserverpb.Auth/AuthDisable", &disable.base);
    s->token = NULL;
    delay_commit(s, leader, writer);
    call(s, writer, "/etcdserverpb.Auth/AuthEnable", &enable.base);
    struct scenario_op *op =
        scenario_begin(s, leader, "/holdfastpb.Operations/ClusterState", &state.base);
    scenario_expect(s, !scenario_await(s, op)->is_ok, "an anonymous client was served");
    scenario_login(s, leader, true);
    call(s, leader, "/etcdserverpb.Auth/AuthDisable", &disable.base);
    s->token = NULL;
}

/* Only the leader can reach the repository, and it stops before it knows of the commit. */
static void test_early_drain(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    uint32_t leader = start(s, 20 * MS);
    uint32_t writer = scenario_other(s, leader, leader);
    delay_commit(s, leader, writer);
    int64_t revision = scenario_put(s, writer, "key", "value");
    if (scenario_has_failed(s))
        return;
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_host(s, i)->is_cut_off = i != leader;
    sim_host_terminate(scenario_host(s, leader));
    while (sim_host_node(scenario_host(s, leader)) && !scenario_has_failed(s))
        scenario_advance(s, 10);
    scenario_expect(s, fake_repository_restore(s->sim).revision >= revision, "it is not archived");
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_host(s, i)->is_cut_off = false;
}

/* ---- offers that must not be made or kept; check_quorum.c has the assertions ---- */

static void test_unsynced(struct scenario_run *s)
{
    uint32_t leader = start(s, 20 * MS);
    uint32_t writer = scenario_other(s, leader, leader);
    for (int i = 0; i < 2; i++) {
        scenario_stall_disk(s, i == 0 ? leader : writer, STALL_MS / 4);
        scenario_stall_disk(s, scenario_other(s, leader, writer), STALL_MS / 4);
        scenario_put(s, writer, "key", "value");
        scenario_advance(s, STALL_MS);
    }
}

static void test_new_term(struct scenario_run *s)
{
    uint32_t leader = start(s, 20 * MS);
    uint32_t other = scenario_other(s, leader, leader);
    scenario_put(s, other, "key", "value");
    scenario_isolate(s, leader);
    scenario_put(s, scenario_leader_except(s, leader), "key", "value");
}

static void test_change(struct scenario_run *s)
{
    Etcdserverpb__MemberAddRequest add = ETCDSERVERPB__MEMBER_ADD_REQUEST__INIT;
    char *url = "http://10.9.9.9:2380";
    add.peerurls = &url;
    add.n_peerurls = 1;
    add.islearner = true;
    call(s, start(s, 20 * MS), "/etcdserverpb.Cluster/MemberAdd", &add.base);
}

/* The members of the surviving half are far enough apart for offers. */
static void test_witness_term(struct scenario_run *s)
{
    set_link(s, 0, 2, 20 * MS);
    start(s, 20 * MS);
    scenario_isolate(s, 1);
    scenario_isolate(s, 3);
    scenario_advance(s, PLACED_MS);
    scenario_put(s, 0, "key", "value");
}

/* Neither follower can sync what it was offered. */
static void test_stuck_offer(struct scenario_run *s)
{
    Holdfastpb__ClusterStateRequest request = HOLDFASTPB__CLUSTER_STATE_REQUEST__INIT;
    uint32_t leader = start(s, 20 * MS);
    scenario_stall_disk(s, (leader + 1) % 3, 2000);
    scenario_stall_disk(s, (leader + 2) % 3, 2000);
    struct scenario_op *put = begin(s, leader, PUT);
    scenario_advance(s, 20);
    call(s, leader, "/holdfastpb.Operations/ClusterState", &request.base);
    scenario_expect(s, !put->is_done, "the operator had to wait for a commit");
    scenario_await(s, put);
}

static struct scenario_op *large_put_begin(struct scenario_run *s, uint32_t node)
{
    static char value[16 << 10];
    for (size_t i = 0; i + 1 < sizeof value; i++)
        value[i] = (char)(1 + prng_below(&s->rng, 255));
    return scenario_begin_put(s, node, "bulk", value);
}

/* A steady load is offered while the links keep up with it, but not a burst that fills them. */
static void test_bulk_load(struct scenario_run *s)
{
    enum { RTT_US = 200 * MS };
    uint32_t leader = start(s, RTT_US);
    uint32_t writer = scenario_other(s, leader, leader);
    struct scenario_op *op = NULL;
    for (int i = 0; i < 100; i++) {
        op = large_put_begin(s, writer);
        scenario_advance(s, 25);
    }
    scenario_expect(s, scenario_await(s, op)->is_ok && op->ended_us - op->began_us < RTT_US * 3 / 2,
                    "a steady load took two round trips");
    scenario_advance(s, MEASURED_MS);
    for (uint32_t i = 0; i < node_count(s); i++)
        sim_net_link(&s->sim->net, leader, i)->flow_bytes_per_ms = 100;
    for (int i = 0; i < 24; i++)
        op = large_put_begin(s, leader);
    while (!op->is_done && !scenario_has_failed(s)) {
        uint64_t began_us = s->sim->now_us;
        scenario_get(s, leader, "key");
        scenario_expect(s, s->sim->now_us - began_us < 6 * RTT_US, "a read waited for the load");
    }
}

const struct scenario scenarios_of_round_trips[] = {
    { "round-trip", "every request takes one round trip in 1+1+1", test_sites, .nodes = 3 },
    { "round-trip-5", "the same in 2+2+1, wherever the first leader is", test_sites, .nodes = 5 },
    { "round-trip-triangle", "each member pays only for its own distance", test_triangle,
      .nodes = 3 },
    { "offer-acknowledged", "reads and renewals see a follower's commit", test_early_commit,
      .nodes = 3 },
    { "offer-stuck", "an offer that cannot commit blocks no leader RPC", test_stuck_offer,
      .nodes = 3 },
    { "offer-bulk", "reads at the leader do not wait for a bulk load", test_bulk_load, .nodes = 3 },
    { "offer-auth", "leader RPCs see the permissions that a follower committed", test_early_auth,
      .nodes = 3 },
    { "offer-unsynced", "an offer needs the disks of both members", test_unsynced, .nodes = 3 },
    { "offer-term", "offers lapse with the term, until its first commit", test_new_term,
      .nodes = 3 },
    { "offer-change", "a membership change is not offered", test_change, .nodes = 3 },
    { "offer-drain", "a stopping leader archives a follower's commit", test_early_drain, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "round-trip-2", "every request takes one round trip with two sites", test_sites, .nodes = 2,
      .has_witness = true },
    { "round-trip-4", "the same with two members per site", test_sites, .nodes = 4,
      .has_witness = true },
    { "offer-witness", "a term won with the witness has no offers", test_witness_term, .nodes = 4,
      .has_witness = true },
    { 0 },
};

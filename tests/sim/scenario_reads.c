/* Linearizable reads during leader changes (I11), and long reads that wait for a permit. */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "rpc.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

static void expect_new(struct scenario_run *s, const struct scenario_op *op)
{
    const struct scenario_response *a = &op->response;
    scenario_expect(s, !a->is_ok || !op->is_done || strcmp(a->value, "new") == 0,
                    "%s returned \"%s\" after \"new\" was acknowledged",
                    scenario_host(s, op->node)->name, a->value);
}

/* The successor is elected at once, so the old leader has no reason yet to step down. */
static void transfer_unnoticed(struct scenario_run *s, uint32_t old)
{
    uint32_t next = scenario_other(s, old, old);
    scenario_advance(s, SCENARIO_HEARTBEAT_MS); /* the leader learns that `next` has caught up */
    scenario_block(s, next, old);
    scenario_block(s, scenario_other(s, old, next), old);
    Etcdserverpb__MoveLeaderRequest request = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    request.targetid = scenario_host(s, next)->member_id;
    scenario_begin(s, old, "/etcdserverpb.Maintenance/MoveLeader", &request.base);
}

/* etcd 741: a deposed leader that did not know it yet served reads from its own state. Holdfast's
 * leader needs a quorum to confirm each round of reads. A partitioned leader never gets one, and a
 * paused leader learns of its successor when it tries. */
static void test_741(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t old = scenario_leader(s);
    scenario_put(s, old, "key", "old");
    enum { PAUSE, ISOLATE, TRANSFER, WAYS } way = prng_below(&s->rng, WAYS);
    if (scenario_has_failed(s))
        return;
    if (way == PAUSE)
        sim_host_pause(scenario_host(s, old));
    else if (way == ISOLATE)
        scenario_isolate(s, old);
    else
        transfer_unnoticed(s, old);
    scenario_advance(s, prng_below(&s->rng, SCENARIO_ELECTION_MS));
    struct scenario_op *early =
        scenario_begin_get(s, old, "key"); /* may return the earlier value */
    uint32_t leader = scenario_leader_except(s, old);
    scenario_put(s, leader, "key", "new");
    struct scenario_op *reads[20];
    for (int i = 0; i < 20; i++) {
        reads[i] = scenario_begin_get(s, old, "key");
        if (i == 10 && way == PAUSE && !scenario_has_failed(s))
            sim_host_resume(scenario_host(s, old));
        scenario_advance_us(s, prng_below(&s->rng, 2000));
    }
    scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
    scenario_heal(s);
    for (int i = 0; i < 20; i++) {
        scenario_await(s, reads[i]);
        expect_new(s, reads[i]);
    }
    scenario_await(s, early);
}

/* Waits until the followers have this entry, then blocks all further messages from the leader. */
static void cut_after_entry(struct scenario_run *s, uint32_t leader, uint64_t index)
{
    uint32_t n = s->sim->options.node_count;
    uint32_t have = 0;
    for (int i = 0; i < 10000 && have < n - 1 && !scenario_has_failed(s); i++) {
        scenario_advance_us(s, 10);
        have = 0;
        for (uint32_t k = 0; k < n; k++)
            have += k != leader &&
                    raft_last_pos(sim_host_inspect(scenario_host(s, k))->raft).index >= index;
    }
    scenario_expect(s, have == n - 1, "the entry did not arrive");
    for (uint32_t k = 0; k < n; k++)
        scenario_block(s, leader, k);
}

static uint32_t wait_for_any_leader(struct scenario_run *s)
{
    for (int i = 0; i < 100000 && !scenario_has_failed(s); i++) {
        for (uint32_t k = 0; k < s->sim->options.node_count; k++) {
            const struct node_debug_state *node = sim_host_inspect(scenario_host(s, k));
            if (node && node->status.role == RAFT_LEADER)
                return k;
        }
        scenario_advance_us(s, 20);
    }
    scenario_expect(s, false, "no new leader");
    return 0;
}

/* etcd 7331: a new leader served reads at its commit index before it had committed an entry of its
 * own term. That index may be older than what the previous leader acknowledged, so Holdfast's reads
 * wait for that entry. In this scenario the followers have "new" but do not know that it is
 * committed, and the new leader receives nothing for a while, so it really has to wait. */
static void test_7331(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t old = scenario_leader(s);
    scenario_put(s, old, "key", "old");
    scenario_heal(s);
    if (scenario_has_failed(s))
        return;
    uint64_t last = raft_last_pos(sim_host_inspect(scenario_host(s, old))->raft).index;
    struct scenario_op *put = scenario_begin_put(s, old, "key", "new");
    cut_after_entry(s, old, last + 1);
    scenario_expect(s, scenario_await(s, put)->is_ok, "the put failed although a majority has it");
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, old));
    uint32_t leader = wait_for_any_leader(s);
    uint32_t other = scenario_other(s, old, leader);
    if (scenario_has_failed(s))
        return;
    const struct node_debug_state *node = sim_host_inspect(scenario_host(s, leader));
    scenario_expect(s, raft_commit_index(node->raft) <= last,
                    "the new leader already knows of the commit");
    scenario_block(s, other, leader);
    struct scenario_op *first = scenario_begin_get(s, leader, "key");
    struct scenario_op *second = scenario_begin_get(s, other, "key");
    scenario_advance(s, prng_below(&s->rng, SCENARIO_ELECTION_MS / 2));
    expect_new(s, first);
    scenario_unblock_all(s);
    scenario_expect(s, scenario_await(s, first)->is_ok, "the new leader did not respond");
    scenario_await(s, second);
    expect_new(s, first);
    expect_new(s, second);
    struct scenario_response now = scenario_get(s, other, "key");
    scenario_expect(s, strcmp(now.value, "new") == 0, "an acknowledged write was lost");
}

/* etcd 20418: a member requested a read index, paused, and sent another request with the same ID.
 * The response to the first was mistaken for one to the second, and confirmed reads that had
 * started after it. In Holdfast each request has its own ID, and a response confirms only earlier
 * reads. */
static void test_20418(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t reader = scenario_other(s, leader, leader);
    uint32_t writer = scenario_other(s, leader, reader);
    scenario_put(s, writer, "key", "old");
    struct sim_link *back = sim_net_link(&s->sim->net, leader, reader);
    for (int round = 0; round < 5 && !scenario_has_failed(s); round++) {
        back->slow_us = (uint32_t)prng_below(&s->rng, 600000);
        struct scenario_op *first = scenario_begin_get(s, reader, "key");
        scenario_advance_us(s, prng_below(&s->rng, 1500));
        sim_host_pause(scenario_host(s, reader));
        scenario_advance(s, prng_below(&s->rng, 2 * SCENARIO_ELECTION_MS));
        int64_t written = scenario_put(s, writer, "key", "new");
        struct scenario_op *second = scenario_begin_get(s, reader, "key");
        scenario_advance_us(s, prng_below(&s->rng, 50000));
        if (scenario_has_failed(s))
            return;
        sim_host_resume(scenario_host(s, reader));
        scenario_advance_us(s, prng_below(&s->rng, 500000));
        struct scenario_op *third = scenario_begin_get(s, reader, "key");
        back->slow_us = 0;
        scenario_await(s, first);
        const struct scenario_response *a = scenario_await(s, second);
        const struct scenario_response *b = scenario_await(s, third);
        scenario_expect(s, !a->is_ok || a->revision >= written, "stale read at revision %" PRId64,
                        a->revision);
        scenario_expect(s, !b->is_ok || b->revision >= written, "stale read at revision %" PRId64,
                        b->revision);
    }
}

/* Lease queries take all read permits. A range that arrives after them waits for one to finish, and
 * nothing else happens on this member that could wake it. */
static void test_queued_reads(struct scenario_run *s)
{
    enum { KEYS = 400, JOBS = 8 }; /* the range is too long for the loop; read_jobs_max */
    struct scenario_op *puts[KEYS];
    struct scenario_op *queries[JOBS];
    scenario_start(s);
    uint32_t node = scenario_leader(s);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "%03d", i);
        puts[i] = scenario_begin_put(s, node, key, "value");
    }
    for (int i = 0; i < KEYS; i++)
        scenario_expect(s, scenario_await(s, puts[i])->is_ok, "a put failed");
    Etcdserverpb__LeaseLeasesRequest query = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;
    for (int i = 0; i < JOBS; i++)
        queries[i] = scenario_begin(s, node, "/etcdserverpb.Lease/LeaseLeases", &query.base);
    uint8_t zero = 0;
    Etcdserverpb__RangeRequest all = ETCDSERVERPB__RANGE_REQUEST__INIT;
    all.key = all.range_end = (ProtobufCBinaryData){ .len = 1, .data = &zero };
    struct scenario_op *range = scenario_begin(s, node, "/etcdserverpb.KV/Range", &all.base);
    for (int i = 0; i < JOBS; i++)
        scenario_expect(s, scenario_await(s, queries[i])->is_ok, "a lease query was rejected");
    const struct scenario_response *a = scenario_await(s, range);
    scenario_expect(s, a->is_ok && a->count == KEYS, "the range was never started: status %d, %s",
                    (int)a->status, a->text);
}

const struct scenario scenarios_of_reads[] = {
    { "etcd-741", "a deposed leader serves no stale reads", test_741, .nodes = 3 },
    { "etcd-7331", "a new leader serves no stale reads before its first commit", test_7331,
      .nodes = 3 },
    { "etcd-20418", "a member that pauses during ReadIndex serves no stale reads", test_20418,
      .nodes = 3 },
    { "queued-reads", "a queued long read starts when any other job finishes", test_queued_reads,
      .nodes = 3 },
    { 0 },
};

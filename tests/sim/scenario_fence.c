/* Clusters that must not serve clients: for a while (a suspension), or for good (a fence). */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "lock.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "proto/pb_value.h"
#include "server/node/inspect.h"
#include "server/node/suspend.h"
#include "server/services/methods.h"
#include "tests/sim/scenario.h"

enum { LEASE = 1000000, TTL_S = 3, NODES = 3, PROMPT_MS = 70 /* less than a heartbeat */ };

static void lock_take(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = LEASE;
    grant.ttl = TTL_S;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ 4, (uint8_t[]){ "lock" } };
    put.lease = LEASE;
    struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.Lease/LeaseGrant", &grant.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the grant failed");
    op = scenario_begin(s, node, "/etcdserverpb.KV/Put", &put.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the put failed");
}

static bool lock_is_held(struct scenario_run *s, uint32_t node)
{
    return scenario_get_serializable(s, node, "lock").count == 1;
}

/* Call when the cluster has just begun to serve again. */
static void expect_full_ttl(struct scenario_run *s, uint32_t node)
{
    scenario_advance(s, TTL_S * 1000 - 100);
    scenario_expect(s, lock_is_held(s, node), "the lease did not get its full TTL");
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_expect(s, !lock_is_held(s, node), "the lease does not expire any more");
}

static struct scenario_op *renewal_begin(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    request.id = LEASE;
    return scenario_begin(s, node, "/etcdserverpb.Lease/LeaseKeepAlive", &request.base);
}

/* ---- suspension ---- */

/* Static, because the nodes keep pointers to these until they close. */
static const char *suspension;
static uint64_t suspension_checks;

static const char *suspension_of(void *owner)
{
    (void)owner;
    suspension_checks++;
    return suspension;
}

static void suspend(struct scenario_run *s, const char *reason)
{
    suspension = reason;
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
        struct sim_host *h = scenario_host(s, i);
        node_suspend_when(sim_host_node(h), suspension_of, NULL);
        sim_proc_wake(h->proc, s->sim->now_us);
    }
}

static void on_internal_done(struct request *request)
{
    request->done = NULL;
}

/* Submits a command as the member itself, and waits for half a second. */
static void expect_internal_command(struct scenario_run *s, uint32_t node,
                                    const Holdfastpb__Command *command)
{
    static struct request request;
    static uint8_t bytes[32];
    if (scenario_has_failed(s))
        return;
    struct sim_host *h = scenario_host(s, node);
    request =
        (struct request){ .command = slice_of(bytes, holdfastpb__command__pack(command, bytes)),
                          .done = on_internal_done };
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_submit(sim_host_node(h), &request);
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    scenario_advance(s, 500);
    scenario_expect(s, !request.done && request.reply.error == ETCD_OK,
                    "the internal command of node %" PRIu32 " was held", node);
}

static void test_suspension(struct scenario_run *s)
{
    enum { OPS = 3 * NODES, IDLE_CHECKS_MAX = 1000 };
    struct scenario_op *ops[OPS];
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    lock_take(s, leader);
    suspend(s, "a test");
    for (uint32_t i = 0; i < NODES; i++) {
        ops[3 * i] = scenario_begin_put(s, i, "k", "v");
        ops[3 * i + 1] = scenario_begin_get(s, i, "k");
        ops[3 * i + 2] = renewal_begin(s, i);
    }
    Holdfastpb__LeaseCheckpoint checkpoint = HOLDFASTPB__LEASE_CHECKPOINT__INIT;
    checkpoint.term = 1;
    checkpoint.n_ids = checkpoint.n_remaining_s = 1;
    checkpoint.ids = checkpoint.remaining_s = (int64_t[]){ 1 };
    Holdfastpb__Command command = PB_COMMAND(LEASE_CHECKPOINT, lease_checkpoint, &checkpoint);
    for (uint32_t i = 0; i < NODES; i++)
        expect_internal_command(s, i, &command); /* it changes nothing */
    suspension_checks = 0;
    scenario_advance(s, 1000);
    scenario_expect(s, suspension_checks < IDLE_CHECKS_MAX, "the leader spins: %" PRIu64 " checks",
                    suspension_checks);
    scenario_advance(s, 1500); /* beyond the TTL by now */
    for (uint32_t i = 0; i < OPS; i++)
        scenario_expect(s, !ops[i]->is_done, "request %" PRIu32 " did not wait", i);
    scenario_expect(s, lock_is_held(s, leader), "a lease expired during the suspension");
    suspend(s, NULL);
    scenario_advance(s, PROMPT_MS);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_expect(s, ops[3 * i + 1]->is_done, "node %" PRIu32 " resumed its read late", i);
    for (uint32_t i = 0; i < OPS; i++)
        scenario_expect(s, scenario_await(s, ops[i])->is_ok, "request %" PRIu32 " failed: %s", i,
                        ops[i]->response.text);
    expect_full_ttl(s, leader);
}

static void expect_timeout(struct scenario_run *s, struct scenario_op *op)
{
    const struct scenario_response *response = scenario_await(s, op);
    scenario_expect(s, !response->is_ok && response->is_unknown,
                    "a request did not time out: \"%s\"", response->text);
}

/* The new leader inherits requests that were waiting for the old one. */
static void test_long_suspension(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t next = scenario_other(s, leader, leader);
    lock_take(s, leader);
    suspend(s, "a test");
    struct scenario_op *put = scenario_begin_put(s, next, "k", "v");
    struct scenario_op *get = scenario_begin_get(s, next, "k");
    if (scenario_has_failed(s))
        return;
    Etcdserverpb__MoveLeaderRequest move = ETCDSERVERPB__MOVE_LEADER_REQUEST__INIT;
    move.targetid = sim_host_inspect(scenario_host(s, next))->member_id;
    struct scenario_op *op =
        scenario_begin(s, leader, "/etcdserverpb.Maintenance/MoveLeader", &move.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the transfer failed: %s", op->response.text);
    expect_timeout(s, put);
    expect_timeout(s, get);
    expect_timeout(s, scenario_begin_get(s, leader, "k"));
    suspend(s, NULL);
    expect_full_ttl(s, next);
}

/* The lease expires while the disks stall, so its revocation is either queued or in the log when
 * the suspension begins. A renewal afterwards must not be followed by that revocation. */
static void test_suspension_during_expiry(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    lock_take(s, leader);
    scenario_advance(s, TTL_S * 1000 - 100);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_stall_disk(s, i, 900);
    if (prng_below(&s->rng, 2) == 0)
        scenario_begin_put(s, leader, "k", "its journal write delays the revocation");
    scenario_advance(s, 400);
    suspend(s, "a test");
    scenario_advance(s, 50);
    suspend(s, NULL);
    struct scenario_op *op = renewal_begin(s, leader);
    if (!scenario_expect(s, scenario_await(s, op)->is_ok, "the renewal failed"))
        return;
    Etcdserverpb__LeaseKeepAliveResponse *r = etcdserverpb__lease_keep_alive_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    scenario_advance(s, 1500);
    scenario_expect(s, r && lock_is_held(s, leader) == (r->ttl > 0), "a renewed lease expired");
    etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
}

/* ---- the fence ---- */

static struct scenario_op *fence_begin(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    return scenario_begin(s, node, "/etcdserverpb.Maintenance/Alarm", &alarm.base);
}

static void fence(struct scenario_run *s, uint32_t node)
{
    scenario_expect(s, scenario_await(s, fence_begin(s, node))->is_ok, "the alarm was refused");
}

static bool is_fenced(const struct scenario_response *response)
{
    return response->status == GRPC_UNAVAILABLE &&
           strstr(response->text, "this cluster is fenced; use another endpoint");
}

static void expect_fenced(struct scenario_run *s, struct scenario_op *op)
{
    scenario_expect(s, is_fenced(scenario_await(s, op)), "%s was not fenced: status %d, \"%s\"",
                    op->call.path, op->response.status, op->response.text);
}

/* Deliberately independent of the traits in the method table. */
static bool must_be_served(const char *path)
{
    static const char *const prefixes[] = {
        "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Auth/Authenticate",
        "/etcdserverpb.Cluster/",
        "/etcdserverpb.Maintenance/",
        "/grpc.",
        "/holdfastpb.Operations/",
    };
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (strncmp(path, prefixes[i], strlen(prefixes[i])) == 0)
            return strcmp(path, "/holdfastpb.Operations/Replay") != 0 &&
                   strcmp(path, "/holdfastpb.Operations/BaseBackup") != 0 &&
                   strcmp(path, "/holdfastpb.Operations/QuotaSet") != 0;
    }
    return false;
}

static void on_message(void *owner, struct slice message)
{
    (void)owner;
    (void)message;
}

/* The requests are empty, except that a transaction without operations would be serializable. A
 * method that is served may therefore fail, but not because of the fence. */
static void test_fenced_methods(struct scenario_run *s)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    const Etcdserverpb__StatusRequest empty = ETCDSERVERPB__STATUS_REQUEST__INIT;
    scenario_start(s);
    uint32_t node = (uint32_t)prng_below(&s->rng, NODES);
    scenario_put(s, node, "k", "v");
    fence(s, node);
    for (size_t i = 0; i < count; i++) {
        const char *path = methods[i].grpc_path;
        struct scenario_op *op = strcmp(path, "/etcdserverpb.KV/Txn") == 0
                                     ? scenario_begin_txn(s, node, "k", 0, "k", "w")
                                     : scenario_begin(s, node, path, &empty.base);
        op->call.message = on_message; /* the responses are not decoded */
        if (must_be_served(path))
            scenario_expect(s, !is_fenced(scenario_await(s, op)), "%s was fenced", path);
        else
            expect_fenced(s, op);
        if (strcmp(path, "/holdfastpb.Operations/Unfence") == 0)
            fence(s, node);
    }
}

static struct scenario_op *read_txn_begin(struct scenario_run *s, uint32_t node, bool serializable)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = (ProtobufCBinaryData){ 4, (uint8_t[]){ "lock" } };
    range.serializable = serializable;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op.request_range = &range;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.n_success = 1;
    txn.success = (Etcdserverpb__RequestOp *[]){ &op };
    return scenario_begin(s, node, "/etcdserverpb.KV/Txn", &txn.base);
}

/* A follower that has not applied the fence yet admits the requests. */
static void test_fenced_laggard(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t laggard = scenario_other(s, leader, leader);
    lock_take(s, leader);
    scenario_get(s, laggard, "lock");
    scenario_stall_disk(s, laggard, 800);
    fence(s, leader);
    struct scenario_op *ops[] = { scenario_begin_get(s, laggard, "lock"),
                                  read_txn_begin(s, laggard, false), renewal_begin(s, laggard),
                                  scenario_begin_put(s, laggard, "k", "v") };
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++)
        expect_fenced(s, ops[i]);
    scenario_expect(s, strstr(ops[3]->response.text, ETCD_REDIRECT_TEXT),
                    "a put that the fence has rejected was not redirected");
    scenario_expect(s, scenario_await(s, read_txn_begin(s, laggard, true))->is_ok,
                    "a serializable transaction was fenced");
}

static struct scenario_op *lock_begin(struct scenario_run *s, uint32_t node)
{
    V3lockpb__LockRequest lock = V3LOCKPB__LOCK_REQUEST__INIT;
    lock.name = (ProtobufCBinaryData){ 5, (uint8_t[]){ "mutex" } };
    return scenario_begin(s, node, "/v3lockpb.Lock/Lock", &lock.base);
}

/* check_fence.c compares the revisions. */
static void test_fenced_state(struct scenario_run *s)
{
    enum { RETENTION_MS = 10 * 1000 };
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->flags.compaction_retention = RETENTION_MS;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t other = scenario_other(s, leader, leader);
    lock_take(s, leader);
    scenario_expect(s, scenario_await(s, lock_begin(s, leader))->is_ok, "the lock was refused");
    struct scenario_op *waiter = lock_begin(s, other);
    scenario_advance(s, 500);
    fence(s, leader);
    expect_fenced(s, waiter);
    scenario_expect(s, !strstr(waiter->response.text, ETCD_REDIRECT_TEXT),
                    "a lock was redirected after it wrote its key");
    scenario_advance(s, 2 * RETENTION_MS);
    sim_host_kill(scenario_host(s, leader));
    scenario_heal(s);
    scenario_advance(s, 2 * RETENTION_MS);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        scenario_expect(s, node->state->compact_revision <= 1, "history was compacted");
        scenario_expect(s, node_counters(node->node).leases_expired == 0, "the lease clock runs");
        scenario_expect(s, lock_is_held(s, i), "a lease expired");
        expect_fenced(s, renewal_begin(s, i));
    }
}

/* A switchover promotes the standby at this position, so it must cover every write. */
static void expect_position(struct scenario_run *s, uint32_t leader, int64_t revision)
{
    const Holdfastpb__LogPositionRequest request = HOLDFASTPB__LOG_POSITION_REQUEST__INIT;
    struct scenario_op *op =
        scenario_begin(s, leader, "/holdfastpb.Operations/LogPosition", &request.base);
    if (!scenario_expect(s, scenario_await(s, op)->is_ok, "no position: %s", op->response.text))
        return;
    uint64_t fence_index = node_succession(sim_host_node(scenario_host(s, leader)))->fence.index;
    Holdfastpb__LogPositionResponse *r = holdfastpb__log_position_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    scenario_expect(s, r && r->index >= fence_index && r->header->revision == revision,
                    "the position precedes the fence");
    holdfastpb__log_position_response__free_unpacked(r, NULL);
}

/* A put and the fence overtake a background delete. Both writes count as before the fence. */
static void test_fence_during_delete(struct scenario_run *s)
{
    enum { KEYS = 40, PAUSE_MS = 50 };
    for (uint32_t i = 0; i < NODES; i++) {
        scenario_host(s, i)->memtable_bytes_max = 4 << 20; /* a full one would delay the fence */
        scenario_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 1,
                                                                .background_keys_min = 1,
                                                                .pause_ms = PAUSE_MS };
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%02d", i);
        scenario_put(s, leader, key, "v");
    }
    struct scenario_op *del = scenario_begin_delete(s, leader, "k", "l");
    scenario_advance(s, PAUSE_MS);
    int64_t revision = scenario_put(s, leader, "other", "v");
    const struct scenario_response *alarm = scenario_await(s, fence_begin(s, leader));
    scenario_expect(s, alarm->is_ok && !del->is_done, "the fence did not overtake the delete");
    scenario_expect(s, alarm->revision == revision, "the fence reports revision %" PRId64,
                    alarm->revision);
    expect_position(s, leader, revision);
    scenario_expect(s, scenario_await(s, del)->is_ok && del->response.revision == revision - 1,
                    "the delete is not ordered before the fence: %s", del->response.text);
}

static void test_fence_lifted(struct scenario_run *s)
{
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    for (uint32_t i = 0; i < NODES; i++) /* a lease with a checkpoint resumes from there */
        scenario_host(s, i)->lease_checkpoint_ms = 60 * 1000;
    scenario_start(s);
    uint32_t node = (uint32_t)prng_below(&s->rng, NODES);
    lock_take(s, node);
    scenario_advance(s, TTL_S * 1000 - 500);
    fence(s, node);
    scenario_advance(s, 2 * TTL_S * 1000);
    expect_internal_command(s, node, &command);
    scenario_get(s, node, "lock");
    expect_full_ttl(s, node);
}

const struct scenario scenarios_of_fences[] = {
    { "suspension", "clients wait for a suspended leader, and internal commands do not",
      test_suspension, .nodes = 3 },
    { "long-suspension", "requests time out during a suspension, across a leadership transfer",
      test_long_suspension, .nodes = 3 },
    { "suspension-expiry", "an expiry from before a suspension does not undo a later renewal",
      test_suspension_during_expiry, .nodes = 3 },
    { "fenced-methods", "a fenced cluster serves only the methods that its operator needs",
      test_fenced_methods, .nodes = 3 },
    { "fenced-laggard", "a member that has not applied the fence confirms nothing either",
      test_fenced_laggard, .nodes = 3 },
    { "fenced-state", "a fence ends waiting locks, stops expiry and compaction, and is durable",
      test_fenced_state, .nodes = 3 },
    { "fence-during-delete", "a fence that overtakes a background delete covers it",
      test_fence_during_delete, .nodes = 3 },
    { "fence-lifted", "leases get their full TTL when the fence is lifted", test_fence_lifted,
      .nodes = 3 },
    { 0 },
};

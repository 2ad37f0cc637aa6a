/* Clusters that must not serve clients: for a while (a suspension), or for good (a fence). */
#include <inttypes.h>

#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "proto/pb_value.h"
#include "server/node/inspect.h"
#include "server/node/suspend.h"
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
    scenario_advance(s, TTL_S * 1000 - 200);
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

/* Submits a command that changes nothing, as the member itself. */
static void expect_internal_command(struct scenario_run *s, uint32_t node)
{
    static struct request request;
    static uint8_t bytes[32];
    if (scenario_has_failed(s))
        return;
    struct sim_host *h = scenario_host(s, node);
    Holdfastpb__LeaseCheckpoint checkpoint = HOLDFASTPB__LEASE_CHECKPOINT__INIT;
    checkpoint.term = 1;
    checkpoint.n_ids = checkpoint.n_remaining_s = 1;
    checkpoint.ids = checkpoint.remaining_s = (int64_t[]){ 1 };
    Holdfastpb__Command command = PB_COMMAND(LEASE_CHECKPOINT, lease_checkpoint, &checkpoint);
    request =
        (struct request){ .command = slice_of(bytes, holdfastpb__command__pack(&command, bytes)),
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
    for (uint32_t i = 0; i < NODES; i++)
        expect_internal_command(s, i);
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

const struct scenario scenarios_of_fences[] = {
    { "suspension", "clients wait for a suspended leader, and internal commands do not",
      test_suspension, 0 },
    { "long-suspension", "requests time out during a suspension, across a leadership transfer",
      test_long_suspension, 0 },
    { "suspension-expiry", "an expiry from before a suspension does not undo a later renewal",
      test_suspension_during_expiry, 0 },
    { 0 },
};

/* A member that is far behind sends clients elsewhere, but only with requests that had no effect.
 * In all other runs, the workload retries a redirected write, so an effect would fail its check. */
#include <inttypes.h>

#include "election.pb-c.h"
#include "health.pb-c.h"
#include "lease.pb-c.h"
#include "lock.pb-c.h"
#include "maintenance.pb-c.h"
#include "proto/pb_arena.h"
#include "tests/sim/scenario.h"

constexpr uint64_t SLOW_BYTES_PER_S = 1 << 20; /* a snapshot then takes about six seconds */
constexpr uint64_t REDIRECT_US_MAX = 3 * SCENARIO_ELECTION_MS * 1000ULL;

static bool is_redirected(struct scenario_run *s, struct scenario_op *op)
{
    return strstr(scenario_await(s, op)->text, "there is no connection available") ==
               op->response.text &&
           op->response.status == GRPC_UNAVAILABLE;
}

static void expect_redirect(struct scenario_run *s, struct scenario_op *op)
{
    bool is_in_time = is_redirected(s, op) && op->ended_us - op->began_us <= REDIRECT_US_MAX;
    scenario_expect(s, is_in_time, "%s got \"%s\" after %" PRIu64 " ms", op->call.path,
                    op->response.text, (op->ended_us - op->began_us) / 1000);
}

static struct scenario_op *lock_begin(struct scenario_run *s, uint32_t node, const char *name)
{
    V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;
    request.name = pb_of_slice(slice_of_text(name));
    request.lease = 1;
    return scenario_begin(s, node, "/v3lockpb.Lock/Lock", &request.base);
}

/* Returns a follower. The cluster has lease 1. */
static uint32_t start(struct scenario_run *s)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = 1;
    grant.ttl = 1000;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->snapshot_bytes_per_s = SLOW_BYTES_PER_S;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_await(s, scenario_begin(s, leader, "/etcdserverpb.Lease/LeaseGrant", &grant.base));
    scenario_put(s, leader, "old", "v");
    scenario_advance(s, 1000);
    s->patience_ms = 10000;
    return scenario_other(s, leader, leader);
}

static void expect_no_effect(struct scenario_run *s, uint32_t node)
{
    scenario_wait_caught_up(s, node);
    scenario_wait_serving(s, node);
    scenario_put(s, node, "served", "v");
    scenario_expect(s, scenario_get(s, node, "redirected").count == 0, "the put was applied");
    scenario_expect(s, scenario_get(s, node, "redirected/1").count == 0, "the lock was taken");
}

static void test_restarted(struct scenario_run *s)
{
    uint32_t late = start(s);
    sim_host_kill(scenario_host(s, late));
    scenario_write_bulk(s, scenario_leader(s));
    scenario_start_node(s, late);
    scenario_reconnect(s);
    for (int round = 0; round < 2; round++) { /* those of the first round have to wait */
        struct scenario_op *put = scenario_begin_put(s, late, "redirected", "v");
        struct scenario_op *lock = lock_begin(s, late, "redirected");
        expect_redirect(s, scenario_begin_get(s, late, "old"));
        expect_redirect(s, put);
        expect_redirect(s, lock);
    }
    expect_no_effect(s, late);
}

static void on_health(void *, struct slice)
{
}

static void expect_local_service(struct scenario_run *s, uint32_t node)
{
    const Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Grpc__Health__V1__HealthCheckRequest probe = GRPC__HEALTH__V1__HEALTH_CHECK_REQUEST__INIT;
    struct scenario_op *op = scenario_begin(s, node, "/grpc.health.v1.Health/Check", &probe.base);
    op->call.message = on_health;
    scenario_expect(s, scenario_await(s, op)->is_ok, "a probe failed: %s", op->response.text);
    op = scenario_begin(s, node, "/etcdserverpb.Maintenance/Status", &status.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "Status failed: %s", op->response.text);
    scenario_expect(s, scenario_get_serializable(s, node, "old").count == 1, "a key is missing");
}

/* The requests that arrive before the member knows how far behind it is are forwarded. */
static void test_reconnected(struct scenario_run *s)
{
    uint32_t late = start(s);
    uint32_t leader = scenario_leader(s);
    scenario_isolate(s, late);
    scenario_write_bulk(s, leader);
    scenario_unblock_all(s);
    struct scenario_op *put = scenario_begin_put(s, late, "forwarded", "v");
    struct scenario_op *lock = lock_begin(s, late, "forwarded");
    /* Its nested read waits, like that of a lock whose predecessor has just left. */
    V3electionpb__LeaderRequest election = V3ELECTIONPB__LEADER_REQUEST__INIT;
    election.name = pb_of_slice(slice_of_text("forwarded"));
    struct scenario_op *nested =
        scenario_begin(s, late, "/v3electionpb.Election/Leader", &election.base);
    expect_redirect(s, scenario_begin_get(s, late, "old"));
    expect_redirect(s, scenario_begin_put(s, late, "redirected", "v"));
    expect_redirect(s, lock_begin(s, late, "redirected"));
    expect_local_service(s, late);
    scenario_expect(s, !nested->is_done, "a nested read has ended: %s", nested->response.text);
    scenario_expect(s, scenario_get(s, leader, "forwarded").count == 1, "no put was forwarded");
    scenario_expect(s, scenario_get(s, leader, "forwarded/1").count == 1, "the lock has no key");
    scenario_expect(s, !is_redirected(s, put), "a put was redirected after it was applied");
    scenario_expect(s, !is_redirected(s, lock), "a lock was redirected after it wrote its key");
    expect_no_effect(s, late);
}

/* No leader sends heartbeats to a disk that it has not admitted. */
static void test_blank(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->flags.if_empty = IF_EMPTY_WAIT;
    uint32_t blank = start(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, blank));
    sim_host_wipe(scenario_host(s, blank));
    scenario_start_node(s, blank);
    scenario_reconnect(s);
    for (int round = 0; round < 2; round++) {
        expect_redirect(s, scenario_begin_put(s, blank, "redirected", "v"));
        expect_redirect(s, scenario_begin_get(s, blank, "old"));
        scenario_advance(s, 10 * SCENARIO_ELECTION_MS);
    }
}

static void test_all_restarted(struct scenario_run *s)
{
    uint32_t first = start(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_kill(scenario_host(s, i));
    scenario_start_node(s, first);
    scenario_advance(s, 100);
    struct scenario_op *put = scenario_begin_put(s, first, "k", "v");
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_heal(s);
    scenario_expect(s, scenario_await(s, put)->is_ok, "the put failed: %s", put->response.text);
}

const struct scenario scenarios_of_redirects[] = {
    { "redirect-restarted", "a member that restarts far behind sends clients to the others",
      test_restarted, .nodes = 3 },
    { "redirect-reconnected", "a request that may have had an effect is never redirected",
      test_reconnected, .nodes = 3 },
    { "redirect-blank", "a blank member that awaits its replacement sends clients to the others",
      test_blank, .nodes = 3 },
    { "redirect-nowhere", "requests wait while no other member is known to serve",
      test_all_restarted, .nodes = 3 },
    {},
};

/* Slow loads, deletes and revocations must not make a lease expire early, or stall its renewals. */
#include <stdio.h>

#include "lease.pb-c.h"
#include "server/lease/expiry.h"
#include "server/lease/rpc.h"
#include "tests/sim/lease_clients.h"
#include "tests/sim/scenario.h"

enum { LEASE = 1000000, LOAD_MS = 90 * 1000 };

static struct scenario_op *grant_begin(struct scenario_run *s, uint32_t node, int64_t id,
                                       int64_t ttl_s)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = id;
    grant.ttl = ttl_s;
    return scenario_begin(s, node, "/etcdserverpb.Lease/LeaseGrant", &grant.base);
}

static void lock_take(struct scenario_run *s, uint32_t node, int64_t id, int64_t ttl_s,
                      const char *key)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ strlen(key), (uint8_t *)(uintptr_t)key };
    put.lease = id;
    scenario_expect(s, scenario_await(s, grant_begin(s, node, id, ttl_s))->is_ok,
                    "the grant failed");
    struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.KV/Put", &put.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the put failed");
}

static struct scenario_op *renewal_begin(struct scenario_run *s, uint32_t node, int64_t id)
{
    Etcdserverpb__LeaseKeepAliveRequest request = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    request.id = id;
    return scenario_begin(s, node, "/etcdserverpb.Lease/LeaseKeepAlive", &request.base);
}

static void renewal_expect(struct scenario_run *s, struct scenario_op *op, int64_t ttl_s)
{
    if (!scenario_expect(s, scenario_await(s, op)->is_ok, "the renewal failed: %s",
                         op->response.text))
        return;
    Etcdserverpb__LeaseKeepAliveResponse *r = etcdserverpb__lease_keep_alive_response__unpack(
        NULL, op->call.response.size, op->call.response.data);
    scenario_expect(s, r && r->ttl == ttl_s, "the renewal returned the wrong TTL");
    etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
}

/* Makes the job that loads the leases as slow as millions of leases would. Returns false if the
 * host is not loading. */
static bool load_delay(struct scenario_run *s, struct sim_host *h)
{
    if (!h->proc || node_lease_clock_state(sim_host_node(h)) != LEASE_CLOCK_LOADING)
        return false;
    for (size_t i = 0; i < PROC_JOBS; i++) {
        struct sim_job *j = &h->proc->jobs[i];
        if (j->job && j->job->pool == IO_POOL_DISK)
            event_set(&s->sim->events, &j->due, s->sim->now_us + LOAD_MS * UINT64_C(1000));
    }
    return true;
}

/* Kills the leader, and returns its successor once that has started a slow load. */
static uint32_t fail_over_slowly(struct scenario_run *s)
{
    uint32_t old = scenario_leader(s);
    sim_host_kill(scenario_host(s, old));
    for (int i = 0; i < 2000000 && !scenario_has_failed(s); i++) {
        scenario_advance_us(s, 10);
        for (uint32_t node = 0; node < s->sim->options.node_count; node++)
            if (node != old && load_delay(s, scenario_host(s, node)))
                return node;
    }
    scenario_expect(s, false, "no member loads the leases");
    return 0;
}

/* The long lease has a checkpoint, which its renewal must clear during the load. */
static void test_slow_load(struct scenario_run *s)
{
    enum { SHORT_S = 3, LONG_S = 100, AGE_MS = 70 * 1000 };
    scenario_start(s);
    lock_take(s, scenario_leader(s), LEASE, LONG_S, "long");
    scenario_advance(s, AGE_MS);
    lock_take(s, scenario_leader(s), LEASE + 1, SHORT_S, "short");
    uint32_t leader = fail_over_slowly(s);
    uint64_t loaded_us = s->sim->now_us + LOAD_MS * UINT64_C(1000);
    renewal_expect(s, renewal_begin(s, leader, LEASE + 2), 0);
    while (!scenario_has_failed(s) && s->sim->now_us + 2000000 < loaded_us) {
        renewal_expect(s, renewal_begin(s, leader, LEASE + 1), SHORT_S);
        scenario_advance(s, 1000);
    }
    renewal_expect(s, renewal_begin(s, leader, LEASE), LONG_S);
    for (int i = 0; i < 10; i++) {
        renewal_expect(s, renewal_begin(s, leader, LEASE + 1), SHORT_S);
        scenario_advance(s, 1000);
    }
    scenario_expect(s, scenario_get(s, leader, "short").count == 1, "a renewed lease expired");
    scenario_advance(s, AGE_MS);
    scenario_expect(s, scenario_get(s, leader, "short").count == 0, "the lease did not expire");
    scenario_expect(s, scenario_get(s, leader, "long").count == 1,
                    "the old checkpoint was not cleared");
    scenario_heal(s);
}

/* The renewal reaches the leader in time, but is confirmed only after the lease's deadline. */
static void test_slow_renewal(struct scenario_run *s)
{
    enum { TTL_S = 3 };
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    lock_take(s, leader, LEASE, TTL_S, "lock");
    renewal_expect(s, renewal_begin(s, leader, LEASE), TTL_S);
    scenario_advance(s, TTL_S * 1000 - 200);
    scenario_isolate(s, leader);
    struct scenario_op *op = renewal_begin(s, leader, LEASE);
    scenario_advance(s, 400);
    scenario_unblock_all(s);
    renewal_expect(s, op, TTL_S);
    scenario_expect(s, scenario_get(s, leader, "lock").count == 1, "a renewed lease expired");
    scenario_heal(s);
}

/* The leader's clock counts whole milliseconds, so the renewals arrive at different fractions. */
static void test_whole_ttl(struct scenario_run *s)
{
    enum { TTL_S = 3, RENEWALS = 8, APART_US = 130 };
    scenario_start(s);
    const struct node *node = sim_host_node(scenario_host(s, 0));
    for (int i = 0; i < RENEWALS && !scenario_has_failed(s); i++) {
        scenario_await(s, grant_begin(s, 0, LEASE + i, TTL_S));
        scenario_advance_us(s, APART_US);
        struct scenario_op *op = renewal_begin(s, 0, LEASE + i);
        renewal_expect(s, op, TTL_S);
        scenario_advance_us(s, op->began_us + TTL_S * 1000000 - 1 - s->sim->now_us);
        const struct lease_entry *e = node_lease_find(node, LEASE + i);
        scenario_expect(s, e && node_lease_left_ms(node, e) > 0, "the lease expired early");
    }
}

/* A put waits for a background delete, and blocks apply for longer than a lease's TTL. Queued after
 * it are root's revocation of one lease and the guest's revocation of the other, which will be
 * denied. */
static void test_slow_apply(struct scenario_run *s)
{
    enum { TTL_S = 3, KEYS = 44, APART_MS = 100 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = 4 << 20;
        scenario_host(s, i)->lease_checkpoint_ms =
            60 * 1000; /* a renewal would wait to clear one */
        scenario_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 1,
                                                                .background_keys_min = 10,
                                                                .pause_ms = APART_MS };
    }
    scenario_start(s);
    scenario_enable_auth(s);
    uint32_t leader = scenario_leader(s);
    char guest_token[512];
    scenario_login(s, leader, false);
    snprintf(guest_token, sizeof guest_token, "%s", s->token ? s->token : "");
    scenario_login(s, leader, true);
    const char *root_token = s->token;
    for (int i = 0; i < KEYS; i++)
        scenario_put(s, leader, (char[]){ 'k', (char)('0' + i), '\0' }, "value");
    lock_take(s, leader, LEASE, TTL_S, "lock");
    lock_take(s, leader, LEASE + 1, 100 * TTL_S, "revoked");
    struct scenario_op *background_delete = scenario_begin_delete(s, leader, "k", "l");
    scenario_advance(s, 3 * APART_MS);
    struct scenario_op *held = scenario_begin_put(s, leader, "kP", "value");
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    revoke.id = LEASE + 1;
    scenario_advance(s, APART_MS);
    scenario_begin(s, leader, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
    revoke.id = LEASE;
    s->token = guest_token;
    struct scenario_op *denied =
        scenario_begin(s, leader, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
    s->token = root_token;
    scenario_advance(s, 10 * APART_MS);
    renewal_expect(s, renewal_begin(s, leader, LEASE), TTL_S);
    scenario_advance(s, 10 * APART_MS);
    struct scenario_op *too_late = renewal_begin(s, leader, LEASE + 1);
    scenario_expect(s, !held->is_done, "the renewal waited for apply");
    while (!background_delete->is_done && !scenario_has_failed(s)) {
        renewal_expect(s, renewal_begin(s, leader, LEASE), TTL_S);
        scenario_advance(s, 5 * APART_MS);
    }
    renewal_expect(s, too_late, 0);
    scenario_expect(s, scenario_await(s, denied)->status == GRPC_PERMISSION_DENIED,
                    "the guest's revocation was not denied: %s", denied->response.text);
    scenario_expect(s, scenario_get(s, leader, "lock").count == 1, "a renewed lease expired");
    scenario_heal(s);
}

static struct scenario_op *attach_begin(struct scenario_run *s, uint32_t node, int number)
{
    char key[16];
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key.len = (size_t)snprintf(key, sizeof key, "k%04d", number);
    put.key.data = (uint8_t *)key;
    put.lease = LEASE;
    return scenario_begin(s, node, "/etcdserverpb.KV/Put", &put.base);
}

/* A large lease expires, and the leader dies once the expiry has spilled. Its successor loads the
 * leases while keys are still being deleted, and must not find that one among them. */
static void test_background_expiry(struct scenario_run *s)
{
    enum { TTL_S = 10, KEYS = 2000, EXPIRY_MS = 10 * 1000 };
    static struct scenario_op *puts[KEYS];
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = 64 << 10;
        scenario_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 10,
                                                                .background_keys_min = 100,
                                                                .pause_ms = EXPIRY_MS * 10 / KEYS };
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = (leader + 1) % s->sim->options.node_count;
    lock_take(s, leader, LEASE, TTL_S, "k");
    for (int i = 0; i < KEYS && !scenario_has_failed(s); i++)
        puts[i] = attach_begin(s, leader, 2 * i);
    for (int i = 0; i < KEYS && !scenario_has_failed(s); i++)
        scenario_expect(s, scenario_await(s, puts[i])->is_ok, "put: %s", puts[i]->response.text);
    const struct node *node = sim_host_node(scenario_host(s, follower));
    for (int ms = 0; ms < 2 * TTL_S * 1000 && node_counters(node).background_deletes == 0; ms++)
        scenario_advance(s, 1);
    scenario_advance(s, EXPIRY_MS / 3);
    struct scenario_op *get = scenario_begin_get(s, follower, "k3998"); /* deleted last */
    sim_host_kill(scenario_host(s, leader));
    int64_t revision = scenario_put(s, follower, "k0001", "between the keys of the lease");
    scenario_expect(s, scenario_get(s, follower, "k0001").mod_revision == revision,
                    "the put was lost");
    renewal_expect(s, renewal_begin(s, follower, LEASE), 0);
    scenario_expect(s, scenario_await(s, attach_begin(s, follower, 3))->status == GRPC_NOT_FOUND,
                    "a key was attached to the expired lease");
    scenario_expect(s, node_machine_state(node)->revision < revision,
                    "the requests waited for the expiry");
    scenario_expect(s, !scenario_await(s, get)->is_ok || get->response.count == 0,
                    "a key of the expired lease was read");
    scenario_start_node(s, leader);
    scenario_advance(s, 2 * EXPIRY_MS); /* it starts the expiry over */
    scenario_heal(s);
    scenario_reconnect(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_expect(
            s, scenario_get(s, i, "k3998").count == 0 && scenario_get(s, i, "k0001").count == 1,
            "node %u has the wrong keys", i);
}

/* Starts a read that finds the store cold, and delays its job. */
static struct scenario_op *cold_get_begin(struct scenario_run *s, const char *key, uint64_t job_ms)
{
    scenario_host(s, 0)->proc->page_faults++;
    scenario_advance(s, 2 * SCENARIO_HEARTBEAT_MS);
    struct scenario_op *get = scenario_begin_get(s, 0, key);
    scenario_expect(s, scenario_delay_job(s, 0, IO_POOL_DISK, job_ms),
                    "the event loop looked %s up in a cold store", key);
    return get;
}

/* Only the store knows whether a revocation deletes a key. If it is cold, a job reads it first. */
static void test_cold_revoke(struct scenario_run *s)
{
    enum { KEYS = 200, PAUSE_MS = 50, LATE_MS = 4000 };
    scenario_host(s, 0)->memtable_bytes_max = 1 << 20; /* no spill uses the disk pool */
    scenario_host(s, 0)->slices = (struct keyspace_slices){ .delete_keys = 10,
                                                            .background_keys_min = 100,
                                                            .pause_ms = PAUSE_MS };
    scenario_start(s);
    lock_take(s, 0, LEASE, 600, "k");
    for (int i = 0; i < KEYS; i++)
        scenario_await(s, attach_begin(s, 0, 2 * i));
    scenario_put(s, 0, "k0001", "between the keys of the lease");
    if (scenario_has_failed(s))
        return;
    Etcdserverpb__LeaseRevokeRequest r = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    r.id = LEASE;
    struct scenario_op *revoke = scenario_begin(s, 0, "/etcdserverpb.Lease/LeaseRevoke", &r.base);
    scenario_expect(s, scenario_await(s, cold_get_begin(s, "k0001", 1))->count == 1,
                    "the other key is missing");
    struct scenario_op *gets[2];
    gets[0] = cold_get_begin(s, "k0398", 1); /* deleted last */
    gets[1] = cold_get_begin(s, "k0398", LATE_MS);
    scenario_expect(s, !revoke->is_done, "the reads waited for the revocation");
    for (int i = 0; i < 2; i++)
        scenario_expect(s, scenario_await(s, gets[i])->is_ok && gets[i]->response.count == 0,
                        "read %d returned a revoked key", i);
    scenario_expect(s, revoke->is_done && revoke->ended_us < gets[1]->began_us + LATE_MS * 1000,
                    "the job did not outlast the revocation");
}

/* The lease clients' grants overtake one background delete after another, so the checker sees them
 * only after the clients have moved on to their next requests. */
static void test_overtaking_grants(struct scenario_run *s)
{
    enum { DELETES = 40, KEYS = 20, PAUSE_MS = 100 };
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = 4 << 20;
        scenario_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 1,
                                                                .background_keys_min = KEYS / 2,
                                                                .pause_ms = PAUSE_MS };
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    s->sim->lease_clients = lease_clients_new(s->sim);
    lease_clients_attach_keys(s->sim->lease_clients);
    for (int round = 0; round < DELETES && !scenario_has_failed(s); round++) {
        for (int i = 0; i < KEYS; i++)
            scenario_await(
                s, scenario_begin_put(s, leader, (char[]){ 'k', (char)('a' + i), '\0' }, "value"));
        scenario_await(s, scenario_begin_delete(s, leader, "k", "l"));
    }
    lease_clients_stop(s->sim->lease_clients);
    struct node_counters counters = node_counters(sim_host_node(scenario_host(s, leader)));
    scenario_expect(s, counters.background_deletes >= DELETES / 2, "too few background deletes");
    scenario_expect(s, counters.leases_expired > 0, "no lease expired");
}

/* ---- renewals at a follower ---- */

enum { FORWARDED_TTL_S = 60, CHECKPOINT_MS = 10 * 1000, THIN_BYTES_PER_MS = 150 };

/* Takes a lock, and returns a follower. */
static uint32_t forwarding_start(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        sim_host_use_real_limits(scenario_host(s, i));
        scenario_host(s, i)->lease_checkpoint_ms = CHECKPOINT_MS;
    }
    scenario_start(s);
    scenario_advance(s, 1000 + prng_below(&s->rng, 1000));
    uint32_t leader = scenario_leader(s);
    lock_take(s, leader, LEASE, FORWARDED_TTL_S, "lock");
    return scenario_other(s, leader, leader);
}

static void renewal_expect_within(struct scenario_run *s, struct scenario_op *op, uint64_t ms)
{
    renewal_expect(s, op, FORWARDED_TTL_S);
    scenario_expect(s, op->ended_us - op->began_us <= ms * 1000, "the renewal took %lu us",
                    (unsigned long)(op->ended_us - op->began_us));
}

/* Entries fill the link in one direction, or forwarded writes in the other. */
static void test_full_link(struct scenario_run *s)
{
    static char value[16 << 10];
    for (size_t i = 0; i + 1 < sizeof value; i++)
        value[i] = (char)(1 + prng_below(&s->rng, 255));
    uint32_t follower = forwarding_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t from = s->sim->options.seed % 2 ? leader : follower;
    sim_net_link(&s->sim->net, from, leader + follower - from)->flow_bytes_per_ms =
        THIN_BYTES_PER_MS;
    for (int i = 0; i < 24; i++)
        scenario_begin_put(s, from, "key", value);
    scenario_advance(s, 200);
    renewal_expect_within(s, renewal_begin(s, follower, LEASE), 200);
    scenario_advance(s, 4000);
}

/* The follower's own connections stay up, so it cannot tell that the response is lost. */
static void test_lost_response(struct scenario_run *s)
{
    uint32_t follower = forwarding_start(s);
    uint32_t leader = scenario_leader(s);
    sim_net_link(&s->sim->net, leader, follower)->base_us = 30 * 1000;
    struct scenario_op *op = renewal_begin(s, follower, LEASE);
    scenario_advance(s, 15);
    sim_net_reset_dialled(&s->sim->net, leader, follower);
    renewal_expect_within(s, op, 1000);
}

static void on_flood_renewed(struct lease_rpc *rpc, enum etcd_error error)
{
    rpc->result.found &= error == ETCD_OK;
}

/* All these requests at once would occupy the link for several election timeouts. So would
 * their responses, after they have waited `held_ms` for the leader to clear a checkpoint. */
static void flood(struct scenario_run *s, uint64_t held_ms)
{
    enum { COUNT = 7 * LEASE_RPC_WINDOW };
    static struct lease_rpc rpcs[COUNT];
    uint32_t follower = forwarding_start(s);
    uint32_t leader = scenario_leader(s);
    uint64_t term = scenario_term(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, scenario_other(s, leader, follower)));
    if (held_ms > 0) {
        scenario_advance(s, CHECKPOINT_MS + 1000);
        scenario_stall_disk(s, follower, held_ms + 10);
    }
    struct sim_host *h = scenario_host(s, follower);
    struct sim_proc *before = sim_proc_enter(h->proc);
    for (struct lease_rpc *rpc = rpcs; rpc < rpcs + COUNT; rpc++) {
        *rpc = (struct lease_rpc){ .id = LEASE, .renews = true, .done = on_flood_renewed };
        node_lease_rpc(sim_host_node(h), rpc);
    }
    sim_proc_enter(before);
    scenario_advance(s, held_ms);
    sim_net_link(&s->sim->net, leader, follower)->bytes_per_ms = THIN_BYTES_PER_MS;
    sim_net_link(&s->sim->net, follower, leader)->bytes_per_ms = THIN_BYTES_PER_MS;
    scenario_advance(s, 8000);
    scenario_expect(s, scenario_term(s) == term, "renewals caused an election");
    for (int i = 0; i < COUNT; i++)
        scenario_expect(s, rpcs[i].result.found, "renewal %d failed", i);
    scenario_heal(s);
}

static void test_flood(struct scenario_run *s)
{
    flood(s, 0);
}

static void test_held_flood(struct scenario_run *s)
{
    flood(s, 2000);
}

const struct scenario scenarios_of_leases[] = {
    { "lease-slow-load", "leases are renewed, and do not age, while a leader loads them",
      test_slow_load, .nodes = 3 },
    { "lease-whole-ttl", "a lease lasts its TTL to the microsecond", test_whole_ttl, .nodes = 1 },
    { "lease-slow-renewal", "a lease does not expire while its renewal waits", test_slow_renewal,
      .nodes = 3 },
    { "lease-slow-apply", "leases are renewed while apply lags, unless they are revoked",
      test_slow_apply, .nodes = 3 },
    { "lease-background-expiry", "a large lease stays expired while its keys are deleted",
      test_background_expiry, .nodes = 3 },
    { "lease-cold-revoke", "reads of a cold store stay off the event loop during a revocation",
      test_cold_revoke, .nodes = 1 },
    { "lease-overtaking-grants", "a lease granted during a background delete lasts for its TTL",
      test_overtaking_grants, .nodes = 3 },
    { "lease-full-link", "a renewal overtakes entries and forwarded writes", test_full_link,
      .nodes = 3 },
    { "lease-lost-response", "a renewal is retransmitted after a one-way reset", test_lost_response,
      .nodes = 3 },
    { "lease-flood", "renewals do not crowd out heartbeats on a thin link", test_flood,
      .nodes = 3 },
    { "lease-held-flood", "nor do they after waiting at the leader", test_held_flood, .nodes = 3 },
    { 0 },
};

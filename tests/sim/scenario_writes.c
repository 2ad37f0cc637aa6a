/* Durability of acknowledged writes, large deletes, and overload. */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

static uint32_t any_node(struct scenario_run *s)
{
    return (uint32_t)prng_below(&s->rng, s->sim->options.node_count);
}

static void run_a_while(struct scenario_run *s, uint64_t min_ms, uint64_t max_ms)
{
    scenario_advance_us(s, min_ms * 1000 + prng_below(&s->rng, (max_ms - min_ms) * 1000));
}

/* ---- kill -9 ---- */

/* etcd 13766: the applied index could reach the disk in one commit and the entry's effect in the
 * next. A member that was killed in between considered the entry applied, and skipped it. Holdfast
 * writes both in one transaction (I3). Members are killed within blocking calls and commits, and
 * the state hash at each index reveals any skipped entry. */
static void test_13766(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int i = 0; i < 8; i++) {
        uint32_t node = any_node(s);
        sim_host_kill_within(scenario_host(s, node), 1 + prng_below(&s->rng, 30), false);
        run_a_while(s, 300, 900);
        if (!scenario_host(s, node)->proc)
            scenario_start_node(s, node);
    }
    scenario_heal(s);
    scenario_load_end(s);
    scenario_heal(s);
}

/* etcd 15548: members that were restored one at a time compared hashes from different histories,
 * and raised an alarm on intact data. In Holdfast a hash is tied to an index, and is sent only in
 * the heartbeats of one cluster. Rolling restarts, clean or not, must raise no alarm. */
static void test_15548(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (uint32_t i = 0; i < 2 * s->sim->options.node_count && !scenario_has_failed(s); i++) {
        struct sim_host *h = scenario_host(s, i % s->sim->options.node_count);
        if (prng_below(&s->rng, 2))
            sim_host_terminate(h);
        else
            sim_host_kill(h);
        run_a_while(s, 100, 1500);
        scenario_heal(s);
    }
    scenario_load_end(s);
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        scenario_expect(s, !node->has_differed, "%s raised a false alarm",
                        scenario_host(s, i)->name);
    }
}

/* All members are killed simultaneously under load, so every acknowledged write must be recovered
 * from their disks. */
static void test_kill_all(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 300, 900);
        for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++)
            sim_host_kill(scenario_host(s, i));
        scenario_heal(s);
    }
    scenario_load_end(s);
}

/* ---- power loss ---- */

static void cut_all(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
}

/* The whole site loses power. Each disk keeps its synced data and an arbitrary part of the rest. */
static void test_site_power(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 300, 900);
        cut_all(s);
        scenario_heal(s);
    }
    scenario_load_end(s);
}

/* etcd 14370: a single-member cluster acknowledged a write once it was applied, before its log
 * entry had reached the disk. In Holdfast only durable copies count towards a commit, including the
 * leader's own (I1). */
static void test_14370(struct scenario_run *s)
{
    test_site_power(s);
}

/* After a process crash, the data that a member reads back may be only in the page cache. It is
 * synced again before the member acknowledges anything on top of it (I6), so a subsequent power
 * loss loses nothing. */
static void test_power_after_kill(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 200, 600);
        for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++)
            sim_host_kill(scenario_host(s, i));
        scenario_heal(s);
        run_a_while(s, 0, 100);
        cut_all(s);
        scenario_heal(s);
    }
    scenario_load_end(s);
}

/* ---- compaction ---- */

/* etcd 17780: at startup the revision was derived from the newest one in the tree. If that was a
 * tombstone that a compaction had just removed, a crash lowered the revision, and one revision was
 * used twice. Holdfast stores the revision separately. */
static void test_17780(struct scenario_run *s)
{
    scenario_start(s);
    for (int round = 0; round < 6 && !scenario_has_failed(s); round++) {
        for (int i = 0; i < 5; i++)
            scenario_put(s, 0, "key", "value");
        int64_t deleted = scenario_delete(s, 0, "key");
        struct scenario_op *op = scenario_begin_compact(s, 0, deleted, true);
        sim_host_kill_within(scenario_host(s, 0), 1 + prng_below(&s->rng, 4), round % 2);
        run_a_while(s, 100, 400);
        if (scenario_host(s, 0)->proc)
            sim_host_kill(scenario_host(s, 0));
        scenario_start_node(s, 0);
        scenario_wait_serving(s, 0);
        scenario_await(s, op);
        scenario_reconnect(s);
        struct scenario_response a = scenario_get(s, 0, "key");
        scenario_expect(s, a.revision == deleted && a.count == 0,
                        "the revision changed from %" PRId64 " to %" PRId64, deleted, a.revision);
        scenario_expect(s, scenario_put(s, 0, "other", "value") == deleted + 1,
                        "the put did not get the next revision");
    }
}

/* etcd 18089, 19179: a compaction at exactly the revision of a delete dropped the tombstone, so
 * clients that started from that revision missed it. This scenario checks reads; watches are tested
 * separately. Even after a crash, the key must be absent at that revision, and earlier revisions
 * must be compacted. */
static void test_18089(struct scenario_run *s)
{
    scenario_start(s);
    for (int round = 0; round < 3; round++) {
        int64_t put = scenario_put(s, any_node(s), "key", "value");
        scenario_put(s, any_node(s), "other", "value");
        int64_t deleted = scenario_delete(s, any_node(s), "key");
        scenario_compact(s, any_node(s), deleted);
        for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
            scenario_expect(s, scenario_get_at(s, i, "key", deleted).count == 0,
                            "a deleted key reappeared");
            const struct scenario_response *a =
                scenario_await(s, scenario_begin_txn(s, i, "key", put, "never", "value"));
            scenario_expect(s, a->status == GRPC_OUT_OF_RANGE, "a compacted revision was readable");
        }
        cut_all(s);
        scenario_heal(s);
        scenario_reconnect(s);
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            scenario_expect(s, scenario_get_at(s, i, "key", deleted).count == 0,
                            "a deleted key reappeared");
    }
}

/* etcd 18667: only the member that the client was connected to checked the revision of a
 * transaction's reads, and failed the transaction. The others skipped the reads and applied the
 * writes. In Holdfast every member executes the same steps (I5), so none has the write. A
 * concurrent compaction is ordered before or after the transaction by the log, for all members
 * alike. */
static void test_18667(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t n = s->sim->options.node_count;
    int64_t old = scenario_put(s, any_node(s), "read", "1");
    scenario_compact(s, any_node(s), scenario_put(s, any_node(s), "read", "2"));
    for (uint32_t i = 0; i < n; i++) {
        const struct scenario_response *a =
            scenario_await(s, scenario_begin_txn(s, i, "read", old, "written", "value"));
        scenario_expect(s, a->status == GRPC_OUT_OF_RANGE, "status %d: %s", (int)a->status,
                        a->text);
    }
    scenario_heal(s);
    for (uint32_t i = 0; i < n; i++)
        scenario_expect(s, scenario_get_serializable(s, i, "written").count == 0,
                        "a failed transaction took effect on %s", scenario_host(s, i)->name);
    for (int i = 0; i < 10; i++) {
        int64_t at = scenario_put(s, any_node(s), "read", "3");
        int64_t newer = scenario_put(s, any_node(s), "read", "4");
        struct scenario_op *txn = scenario_begin_txn(s, any_node(s), "read", at, "raced", "value");
        scenario_advance_us(s, prng_below(&s->rng, 300));
        struct scenario_op *compact = scenario_begin_compact(s, any_node(s), newer, false);
        scenario_await(s, txn);
        scenario_await(s, compact);
    }
    scenario_heal(s); /* compares the state hashes */
}

/* ---- deleting everything, then putting ---- */

static struct scenario_op *begin_replace(struct scenario_run *s, uint32_t node, uint8_t key)
{
    Etcdserverpb__DeleteRangeRequest del = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    del.key = del.range_end = (ProtobufCBinaryData){ 1, (uint8_t[]){ 0 } };
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = (ProtobufCBinaryData){ 1, &key };
    Etcdserverpb__RequestOp first = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__RequestOp second = ETCDSERVERPB__REQUEST_OP__INIT;
    first.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    first.request_delete_range = &del;
    second.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    second.request_put = &put;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = (Etcdserverpb__RequestOp *[]){ &first, &second };
    txn.n_success = 2;
    return scenario_begin(s, node, "/etcdserverpb.KV/Txn", &txn.base);
}

/* Whether it is accepted depends on the state, so members that replay it must agree (I5). */
static void test_replace_all(struct scenario_run *s)
{
    char live[] = "a";
    scenario_start(s);
    int64_t revision = scenario_put(s, 0, live, "");
    for (int i = 1; i <= 18 && !scenario_has_failed(s); i++) {
        char key = (char)('a' + prng_below(&s->rng, 3));
        bool is_new = key != live[0];
        const struct scenario_response *a =
            scenario_await(s, begin_replace(s, any_node(s), (uint8_t)key));
        scenario_expect(s, is_new ? a->is_ok : strstr(a->text, "duplicate key") != NULL,
                        "replacing %s with %c: \"%s\"", live, key, a->text);
        scenario_expect(s, scenario_get(s, any_node(s), live).count == !is_new, "wrong old key");
        live[0] = key;
        revision += is_new;
        if (i % 6 == 0) {
            sim_host_kill(scenario_host(s, any_node(s)));
            scenario_heal(s); /* compares the state hashes */
            scenario_reconnect(s);
        }
        struct scenario_response seen = scenario_get(s, any_node(s), live);
        scenario_expect(s, seen.version == 1 && seen.mod_revision == revision, "wrong new key");
    }
}

/* ---- at-most-once execution ---- */

enum { RETRIED = 60 };

/* Injects a fault after which a forwarding member might repeat a request that was already
 * executed. */
static void inject_fault(struct scenario_run *s, uint32_t leader)
{
    switch (prng_below(&s->rng, 4)) {
    case 0:
        sim_host_kill(scenario_host(s, leader));
        break;
    case 1:
        scenario_isolate(s, leader);
        break;
    case 2: /* requests arrive, but responses are lost */
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            scenario_block(s, leader, i);
        break;
    default:
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            sim_net_reset(&s->sim->net, leader, i);
        break;
    }
}

/* The two directions of a link reconnect independently, so the leader may be unable to respond when
 * the follower asks about its lost writes. */
static void test_lost_forward(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = scenario_other(s, leader, leader);
    for (int version = 1; version <= RETRIED; version++) {
        scenario_block(s, follower, leader);
        struct scenario_op *put = scenario_begin_put(s, follower, "key", "value");
        scenario_advance(s, 10);
        sim_net_reset(&s->sim->net, leader, follower);
        scenario_unblock_all(s);
        const struct scenario_response *response = scenario_await(s, put);
        scenario_expect(s, response->is_ok, "put %d failed: %s", version, response->text);
        scenario_expect(s, scenario_get(s, leader, "key").version == version,
                        "put %d was not applied exactly once", version);
    }
}

/* etcd 14890, 18424: client libraries retried a transaction after its response was lost, and it ran
 * twice. Clients are responsible for their own retries, but members that forward and retry on their
 * behalf must not do the same: a request takes effect at most once, and exactly once if it was
 * acknowledged. */
static void test_14890(struct scenario_run *s)
{
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    struct scenario_op *ops[RETRIED];
    uint64_t fault_at = prng_below(&s->rng, RETRIED);
    for (uint64_t i = 0; i < RETRIED; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%02u", (unsigned)i);
        uint32_t follower = scenario_other(s, leader, leader);
        ops[i] = i % 2 ? scenario_begin_put(s, follower, key, "value")
                       : scenario_begin_txn(s, follower, "k", 0, key, "value");
        scenario_advance_us(s, prng_below(&s->rng, 300));
        if (i == fault_at && !scenario_has_failed(s))
            inject_fault(s, leader);
    }
    scenario_advance(s, 3 * SCENARIO_ELECTION_MS);
    scenario_heal(s);
    for (uint64_t i = 0; i < RETRIED; i++)
        scenario_await(s, ops[i]);
    scenario_reconnect(s);
    for (uint64_t i = 0; i < RETRIED && !scenario_has_failed(s); i++) {
        char key[16];
        snprintf(key, sizeof key, "k%02u", (unsigned)i);
        const struct scenario_response *a = &ops[i]->response;
        struct scenario_response seen = scenario_get(s, any_node(s), key);
        scenario_expect(s, seen.version <= 1, "%s ran %" PRId64 " times", key, seen.version);
        scenario_expect(s, !a->is_ok || seen.version == 1, "%s was acknowledged but lost", key);
    }
}

/* ---- a snapshot that outlasts log retention ---- */

enum { STEADY_MS = 10, STEADY_PUTS = 8 };

/* Writes at a fixed rate, without waiting for responses. */
static void write_steadily(struct scenario_run *s, uint32_t node, uint64_t for_ms)
{
    for (uint64_t at = 0; at < for_ms && !scenario_has_failed(s); at += STEADY_MS) {
        for (int i = 0; i < STEADY_PUTS; i++) {
            char key[16];
            snprintf(key, sizeof key, "k%u", (unsigned)prng_below(&s->rng, 5000));
            scenario_begin_put(s, node, key, "a value of some length, as most are");
        }
        scenario_advance(s, STEADY_MS);
    }
}

/* While a member receives a snapshot, more entries are written than the log normally retains, and
 * the link fails while it catches up. The member must get all of them from the log, rather than one
 * snapshot after another for as long as writes continue. */
static void test_snapshot_during_writes(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = 32 << 10;
        scenario_host(s, i)->snapshot_bytes_per_s = 25 << 10;
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t lost = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    const struct node *node = sim_host_node(scenario_host(s, leader));
    scenario_isolate(s, lost);
    write_steadily(s, leader, 12000); /* more than any leader keeps in memory */
    scenario_unblock_all(s);
    for (int i = 0; i < 2000 && !scenario_has_failed(s) && node_counters(node).snapshots_sent == 0;
         i++)
        write_steadily(s, leader, STEADY_MS);
    scenario_isolate(s, lost);
    write_steadily(s, leader, 3000);
    scenario_unblock_all(s);
    write_steadily(s, leader, 5000);
    if (scenario_has_failed(s) ||
        !scenario_expect(s, scenario_leader(s) == leader, "unexpected election"))
        return;
    uint64_t ahead = node_status(node).applied_index;
    uint64_t behind = node_status(sim_host_node(scenario_host(s, lost))).applied_index;
    scenario_expect(s, node_counters(node).snapshots_sent == 1, "%lu snapshots were sent",
                    (unsigned long)node_counters(node).snapshots_sent);
    scenario_expect(s, behind + 500 > ahead, "the member has only %lu of %lu entries",
                    (unsigned long)behind, (unsigned long)ahead);
    scenario_wait_caught_up(s, lost);
}

/* ---- deletes larger than the memtables ---- */

enum { MANY = 2000 };

/* Writes the keys in reverse order, so that the most recent ones are deleted first. */
static void fill_many(struct scenario_run *s, int64_t lease)
{
    static struct scenario_op *puts[MANY];
    uint32_t node = scenario_leader(s);
    for (int i = 0; i < MANY && !scenario_has_failed(s); i++) {
        char key[16];
        Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
        put.key.len = (size_t)snprintf(key, sizeof key, "k%04d", MANY - 1 - i);
        put.key.data = (uint8_t *)key;
        put.lease = lease;
        puts[i] = scenario_begin(s, node, "/etcdserverpb.KV/Put", &put.base);
    }
    for (int i = 0; i < MANY && !scenario_has_failed(s); i++)
        scenario_expect(s, scenario_await(s, puts[i])->is_ok, "put %d: %s", i,
                        puts[i]->response.text);
}

static void lease_begin(struct scenario_run *s, int64_t id)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = id;
    grant.ttl = 3600;
    struct scenario_op *op =
        scenario_begin(s, scenario_leader(s), "/etcdserverpb.Lease/LeaseGrant", &grant.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "lease: %s", op->response.text);
}

/* Starts deleting all keys, by revoking their lease if they have one. */
static struct scenario_op *begin_huge(struct scenario_run *s, uint32_t node, int64_t lease)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    revoke.id = lease;
    return lease == 0 ? scenario_begin_delete(s, node, "k", "l")
                      : scenario_begin(s, node, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
}

static void wait_for_flushes(struct scenario_run *s, uint32_t node, uint64_t count)
{
    const struct node *n = sim_host_node(scenario_host(s, node));
    uint64_t last = node_counters(n).flushes + count;
    for (int i = 0; i < 10000 && !scenario_has_failed(s) && node_counters(n).flushes < last; i++)
        scenario_advance_us(s, 100);
}

/* The tombstones of one entry fill the memtables several times over, so some are flushed while the
 * entry is still pending. Members are killed meanwhile, and reapply the entry on top of what they
 * had flushed. No client may see it partly applied, and all members must end with the same
 * state. */
static void test_huge(struct scenario_run *s, size_t memtable_bytes_max, bool has_leases)
{
    struct keyspace_slices defaults = KEYSPACE_SLICES_DEFAULT;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = memtable_bytes_max;
        scenario_host(s, i)->slices = defaults;
    }
    scenario_start(s);
    for (int round = 0; round < 3 && !scenario_has_failed(s); round++) {
        int64_t lease = has_leases ? 1 + round : 0;
        if (has_leases)
            lease_begin(s, lease);
        fill_many(s, lease);
        uint32_t node = any_node(s);
        struct scenario_op *op = begin_huge(s, scenario_leader(s), lease);
        wait_for_flushes(s, node, prng_below(&s->rng, 4));
        sim_host_kill_within(scenario_host(s, node), 1 + prng_below(&s->rng, 10), false);
        scenario_await(s, op);
        if (!scenario_host(s, node)->proc)
            scenario_start_node(s, node);
        scenario_heal(s);
        scenario_reconnect(s);
        if (!op->response.is_ok) {
            op = begin_huge(s, any_node(s), lease);
            scenario_expect(s,
                            scenario_await(s, op)->is_ok || op->response.status == GRPC_NOT_FOUND,
                            "the delete failed");
        }
        scenario_expect(s, scenario_get(s, any_node(s), "k0000").count == 0,
                        "the first key still exists");
        scenario_expect(s, scenario_get(s, any_node(s), "k1999").count == 0,
                        "the last key still exists");
    }
    scenario_heal(s); /* compares the state hashes */
}

static void test_huge_delete(struct scenario_run *s)
{
    test_huge(s, 32 << 10, false);
}

/* Some of the keys are still in a memtable when their lease is revoked. */
static void test_huge_revoke(struct scenario_run *s)
{
    test_huge(s, 128 << 10, true);
}

/* ---- background deletes ---- */

static struct scenario_op *begin_background_delete(struct scenario_run *s, uint32_t node,
                                                   int64_t lease)
{
    const struct node *n = sim_host_node(scenario_host(s, node));
    uint64_t before = node_counters(n).background_deletes;
    struct scenario_op *op = begin_huge(s, node, lease);
    for (int i = 0;
         i < 10000 && !scenario_has_failed(s) && node_counters(n).background_deletes == before; i++)
        scenario_advance_us(s, 100);
    scenario_expect(s, node_counters(n).background_deletes > before,
                    "the delete did not run in the background");
    return op;
}

/* Requests for other keys overtake the delete. Requests for its keys get the same result as if it
 * had been instantaneous. */
static void overtake_delete(struct scenario_run *s, uint32_t node, int64_t lease)
{
    struct scenario_op *del = begin_background_delete(s, node, lease);
    int64_t revision = scenario_put(s, node, "other", "value");
    scenario_expect(s, !del->is_done, "the put waited for the delete");
    struct scenario_response a = scenario_get(s, node, "other");
    scenario_expect(s, a.count == 1 && a.revision == revision && !del->is_done,
                    "the get waited for the delete");
    a = scenario_get_streamed(s, node, "other");
    scenario_expect(s, a.count == 1 && a.revision == revision && !del->is_done,
                    "the stream waited for the delete");
    scenario_expect(s, scenario_get_serializable(s, node, "other").revision == revision,
                    "the revision decreased");
    struct scenario_op *get = scenario_begin_get(s, node, "k1999"); /* deleted last */
    scenario_advance(s, 1);
    struct scenario_op *put = scenario_begin_put(s, node, "k1998", "new");
    scenario_expect(s, scenario_await(s, del)->is_ok, "the delete failed: %s", del->response.text);
    scenario_expect(s, del->response.revision < revision,
                    "the delete is not ordered before the put");
    scenario_expect(s, scenario_await(s, get)->is_ok && get->response.count == 0,
                    "a deleted key was read");
    scenario_expect(s, scenario_await(s, put)->is_ok && put->response.revision == revision + 1,
                    "the put to a deleted key failed: %s", put->response.text);
    scenario_expect(s, scenario_get(s, node, "k1998").version == 1,
                    "the key was not deleted before the put");
}

/* Kills a member while writes overtake the delete, so that it has to reapply both. */
static void overtake_and_kill(struct scenario_run *s, uint32_t node, int64_t lease)
{
    struct scenario_op *del = begin_background_delete(s, node, lease);
    int64_t revision = scenario_put(s, node, "other", "again");
    uint32_t victim = any_node(s);
    sim_host_kill_within(scenario_host(s, victim), 1 + prng_below(&s->rng, 10), false);
    scenario_await(s, del);
    if (!scenario_host(s, victim)->proc)
        scenario_start_node(s, victim);
    scenario_heal(s);
    scenario_reconnect(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct scenario_response a = scenario_get(s, i, "other");
        scenario_expect(s, a.mod_revision == revision, "an acknowledged put was lost");
        scenario_expect(s, scenario_get(s, i, "k1999").count == 0, "the last key still exists");
    }
}

/* Starts a cluster in which deletes of 100 keys or more run in the background, and take `apart_ms`
 * per 50 keys. */
static void start_with_background_deletes(struct scenario_run *s, uint32_t apart_ms)
{
    bool is_flushed_in_parts = prng_below(&s->rng, 2) == 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 50,
                                                                .background_keys_min = 100,
                                                                .pause_ms = apart_ms };
        scenario_host(s, i)->memtable_bytes_max = is_flushed_in_parts ? 64 << 10 : 4 << 20;
    }
    scenario_start(s);
}

static void test_background(struct scenario_run *s, bool has_leases)
{
    start_with_background_deletes(s, 5);
    for (int round = 0; round < 6 && !scenario_has_failed(s); round++) {
        int64_t lease = has_leases ? 1 + round : 0;
        if (has_leases)
            lease_begin(s, lease);
        fill_many(s, lease);
        uint32_t leader = scenario_leader(s);
        if (!scenario_has_failed(s))
            (round % 2 == 0 ? overtake_delete : overtake_and_kill)(s, leader, lease);
    }
    scenario_heal(s); /* compares the state hashes */
}

static void test_background_delete(struct scenario_run *s)
{
    test_background(s, false);
}

static void test_background_revoke(struct scenario_run *s)
{
    test_background(s, true);
}

/* The leader dies while its followers are also busy with a delete. The next leader must serve
 * immediately, and no member may execute the delete twice. */
static void test_background_delete_failover(struct scenario_run *s)
{
    enum { DELETE_MS = 4000, OUTAGE_MS = 1000 };
    start_with_background_deletes(s, DELETE_MS * 50 / 2000);
    fill_many(s, 0);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = (leader + 1) % s->sim->options.node_count;
    if (scenario_has_failed(s))
        return;
    struct scenario_op *del = begin_background_delete(s, follower, 0);
    sim_host_kill(scenario_host(s, leader));
    uint64_t died_ms = s->sim->now_us / 1000;
    int64_t revision = scenario_put(s, follower, "other", "value");
    uint64_t outage_ms = s->sim->now_us / 1000 - died_ms;
    scenario_expect(s, outage_ms < OUTAGE_MS, "no write for %d ms", (int)outage_ms);
    scenario_expect(s, scenario_get(s, follower, "other").mod_revision == revision && !del->is_done,
                    "the get waited for the delete");
    scenario_expect(s, scenario_await(s, del)->is_ok && del->response.revision < revision,
                    "the delete was restarted: %s", del->response.text);
    scenario_start_node(s, leader);
    scenario_heal(s);
}

/* ---- overload ---- */

/* Without a quorum, requests queue up: in the node up to half of its limit, and the rest in the
 * client. None may be rejected, and all must eventually succeed. */
static void test_backpressure(struct scenario_run *s)
{
    enum { PUTS = 3000, PUTS_PER_MS = 10, MORE_MAX = 256 /* calls in the last read buffer */ };
    static struct scenario_op *puts[PUTS];
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    if (scenario_has_failed(s))
        return;
    scenario_isolate(s, leader);
    for (int i = 0; i < PUTS && !scenario_has_failed(s); i++) {
        puts[i] = scenario_begin_put(s, leader, "key", "value");
        if (i % PUTS_PER_MS == 0)
            scenario_advance(s, 1);
    }
    if (scenario_has_failed(s))
        return;
    struct node_pending waiting = node_pending(sim_host_node(scenario_host(s, leader)));
    scenario_expect(
        s, waiting.writes >= waiting.max / 2 && waiting.writes < waiting.max / 2 + MORE_MAX,
        "%u writes are waiting, with a limit of %u", waiting.writes, waiting.max);
    scenario_unblock_all(s);
    for (int i = 0; i < PUTS && !scenario_has_failed(s); i++)
        scenario_expect(s, scenario_await(s, puts[i])->is_ok, "put %d: %s", i,
                        puts[i]->response.text);
}

/* The transaction takes about 60 slices. */
static void test_busy_loop(struct scenario_run *s)
{
    enum { SCANS = 15, TURN_US = 20000, TURNS_MAX = 25 };
    Etcdserverpb__Compare scan = ETCDSERVERPB__COMPARE__INIT;
    Etcdserverpb__Compare *scans[SCANS];
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    scan.key = put.key = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'k' } };
    scan.range_end = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'l' } };
    scan.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    for (int i = 0; i < SCANS; i++)
        scans[i] = &scan;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    txn.n_compare = SCANS;
    txn.compare = scans;
    txn.n_success = 1;
    txn.success = (Etcdserverpb__RequestOp *[]){ &op };
    scenario_start(s);
    fill_many(s, 0);
    scenario_advance(s, 1000);
    scenario_host(s, 0)->busy_us = TURN_US;
    struct scenario_op *call = scenario_begin(s, 0, "/etcdserverpb.KV/Txn", &txn.base);
    if (!scenario_expect(s, scenario_await(s, call)->is_ok, "the transaction failed"))
        return;
    int turns = (int)((call->ended_us - call->began_us) / TURN_US);
    scenario_expect(s, turns < TURNS_MAX, "the transaction took %d turns", turns);
    scenario_host(s, 0)->busy_us = 0;
}

const struct scenario scenarios_of_writes[] = {
    { "etcd-13766", "no member skips an entry, wherever it is killed", test_13766, .nodes = 3 },
    { "etcd-14370", "a single member acknowledges only durable writes", test_14370, .nodes = 1 },
    { "etcd-15548", "rolling restarts raise no false alarm", test_15548, .nodes = 3 },
    { "etcd-17780", "a crash during compaction does not lower the revision", test_17780,
      .nodes = 1 },
    { "etcd-18089", "compaction at the revision of a delete keeps the key deleted", test_18089,
      .nodes = 3 },
    { "etcd-18667", "a transaction that reads a compacted revision fails on all members",
      test_18667, .nodes = 3 },
    { "etcd-14890", "no request takes effect twice", test_14890, .nodes = 3 },
    { "replace-all", "a transaction may delete everything and put a new key", test_replace_all,
      .nodes = 3 },
    { "lost-forward", "a write that is lost with a link is sent again", test_lost_forward,
      .nodes = 3 },
    { "snapshot-during-writes", "one snapshot suffices while writes continue",
      test_snapshot_during_writes, .nodes = 3 },
    { "huge-delete", "a delete may be larger than memory", test_huge_delete, .nodes = 3 },
    { "huge-revoke", "the keys of a revoked lease may be larger than memory", test_huge_revoke,
      .nodes = 3 },
    { "background-delete", "writes and reads continue during a background delete",
      test_background_delete, .nodes = 3 },
    { "background-delete-failover", "a new leader does not wait for a background delete",
      test_background_delete_failover, .nodes = 3 },
    { "background-revoke", "writes and reads continue while a large lease is revoked",
      test_background_revoke, .nodes = 3 },
    { "backpressure", "excess requests wait in the client", test_backpressure, .nodes = 3 },
    { "busy-loop", "long turns do not starve apply", test_busy_loop, .nodes = 1 },
    { "kill-all", "kill -9 of all members loses nothing", test_kill_all, .nodes = 3 },
    { "site-power", "a power loss of all members loses nothing", test_site_power, .nodes = 3 },
    { "power-after-kill", "a power loss right after kill -9 and a restart loses nothing",
      test_power_after_kill, .nodes = 3 },
    { 0 },
};

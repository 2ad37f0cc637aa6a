/* Acknowledged writes, and what a crash may do to them. */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/scenario.h"

static uint32_t any_node(struct scenario_run *s)
{
    return (uint32_t)prng_below(&s->chance, s->sim->options.node_count);
}

static void run_a_while(struct scenario_run *s, uint64_t min_ms, uint64_t max_ms)
{
    scenario_run_run_us(s, min_ms * 1000 + prng_below(&s->chance, (max_ms - min_ms) * 1000));
}

/* ---- kill -9 ---- */

/* etcd 13766: the index of the last applied entry could reach the disk in one commit and the
 * entry's effect in the next. A member that was killed in between took the entry for applied and
 * never applied it. Here both are in one transaction (I3). Members die within their blocking calls
 * and commits, and the state's hash at each index shows whether one has skipped something. */
static void play_13766(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (int i = 0; i < 8; i++) {
        uint32_t node = any_node(s);
        sim_host_kill_within(scenario_run_host(s, node), 1 + prng_below(&s->chance, 30), false);
        run_a_while(s, 300, 900);
        if (!scenario_run_host(s, node)->proc)
            scenario_run_start_node(s, node);
    }
    scenario_run_heal(s);
    scenario_run_load_end(s);
    scenario_run_heal(s);
}

/* etcd 15548: members that were restored one by one compared hashes with those of another history,
 * and raised the alarm over intact data. Here a hash belongs to an index and is sent in heartbeats
 * of one cluster. Members that start again one by one, in order or not, raise no alarm. */
static void play_15548(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (uint32_t i = 0; i < 2 * s->sim->options.node_count && !scenario_run_has_failed(s); i++) {
        struct sim_host *h = scenario_run_host(s, i % s->sim->options.node_count);
        if (prng_below(&s->chance, 2))
            sim_host_terminate(h);
        else
            sim_host_kill(h);
        run_a_while(s, 100, 1500);
        scenario_run_heal(s);
    }
    scenario_run_load_end(s);
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++) {
        const struct node_window *node = sim_host_window(scenario_run_host(s, i));
        scenario_run_expect(s, !node->is_corrupt, "%s raises a false alarm",
                            scenario_run_host(s, i)->name);
    }
}

/* All members are killed at once, under load. No member is left to ask, and everything acknowledged
 * is on the disks. */
static void play_kill_all(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 300, 900);
        for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++)
            sim_host_kill(scenario_run_host(s, i));
        scenario_run_heal(s);
    }
    scenario_run_load_end(s);
}

/* ---- power ---- */

static void cut_all(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
}

/* The whole site loses power: each disk keeps the synced data and any part of the rest. */
static void play_site_power(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 300, 900);
        cut_all(s);
        scenario_run_heal(s);
    }
    scenario_run_load_end(s);
}

/* etcd 14370: a cluster of one member acknowledged a write when it was applied, while its log entry
 * was still on the way to the disk. Here an entry counts as committed only by members that have it
 * durable, and the leader's own vote is no exception (I1). */
static void play_14370(struct scenario_run *s)
{
    play_site_power(s);
}

/* After a crash of the process, the data that a member reads back may be only in the page cache. It
 * is synced again before the member acknowledges anything on top of it (I6), so after the power
 * loss that follows nothing is missing. */
static void play_power_after_kill(struct scenario_run *s)
{
    scenario_run_start(s);
    scenario_run_load(s);
    for (int round = 0; round < 3; round++) {
        run_a_while(s, 200, 600);
        for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_run_has_failed(s); i++)
            sim_host_kill(scenario_run_host(s, i));
        scenario_run_heal(s);
        run_a_while(s, 0, 100);
        cut_all(s);
        scenario_run_heal(s);
    }
    scenario_run_load_end(s);
}

/* ---- compaction ---- */

/* etcd 17780: at start the revision was taken from the newest one in the tree. If that was a
 * deletion which a compaction had just removed, a crash at that moment lowered the revision, and
 * one revision was used twice. Here the revision is stored as a separate number. */
static void play_17780(struct scenario_run *s)
{
    scenario_run_start(s);
    for (int round = 0; round < 6 && !scenario_run_has_failed(s); round++) {
        for (int i = 0; i < 5; i++)
            scenario_run_put(s, 0, "key", "value");
        int64_t deleted = scenario_run_delete(s, 0, "key");
        struct scenario_run_op *op = scenario_run_begin_compact(s, 0, deleted, true);
        sim_host_kill_within(scenario_run_host(s, 0), 1 + prng_below(&s->chance, 4), round % 2);
        run_a_while(s, 100, 400);
        if (scenario_run_host(s, 0)->proc)
            sim_host_kill(scenario_run_host(s, 0));
        scenario_run_start_node(s, 0);
        scenario_run_wait_serving(s, 0);
        scenario_run_end(s, op);
        scenario_run_reconnect(s);
        struct scenario_run_answer a = scenario_run_get(s, 0, "key");
        scenario_run_expect(s, a.revision == deleted && a.count == 0,
                            "the revision was %" PRId64 " and is %" PRId64, deleted, a.revision);
        scenario_run_expect(s, scenario_run_put(s, 0, "other", "value") == deleted + 1,
                            "not the next revision");
    }
}

/* etcd 18089, 19179: a compaction at exactly the revision of a deletion forgot the deletion, so
 * clients that asked from that revision on missed it. This story checks reads; watches have their
 * own tests. At that revision the key is gone, and before it the history is compacted, whichever
 * process dies. */
static void play_18089(struct scenario_run *s)
{
    scenario_run_start(s);
    for (int round = 0; round < 3; round++) {
        int64_t put = scenario_run_put(s, any_node(s), "key", "value");
        scenario_run_put(s, any_node(s), "other", "value");
        int64_t deleted = scenario_run_delete(s, any_node(s), "key");
        scenario_run_compact(s, any_node(s), deleted);
        for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
            scenario_run_expect(s, scenario_run_get_at(s, i, "key", deleted).count == 0,
                                "what is deleted is back");
            const struct scenario_run_answer *a =
                scenario_run_end(s, scenario_run_begin_txn(s, i, "key", put, "never", "value"));
            scenario_run_expect(s, a->status == GRPC_OUT_OF_RANGE, "what is compacted is read");
        }
        cut_all(s);
        scenario_run_heal(s);
        scenario_run_reconnect(s);
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            scenario_run_expect(s, scenario_run_get_at(s, i, "key", deleted).count == 0,
                                "what is deleted is back");
    }
}

/* etcd 18667: the member that a client was connected to checked the revision that a transaction
 * reads at, and failed the transaction. All others skipped its reads and applied its writes. Here
 * every member applies the same steps (I5), so no member has the write. A compaction at the same
 * time is either before or after the transaction in the log, for all members. */
static void play_18667(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t n = s->sim->options.node_count;
    int64_t old = scenario_run_put(s, any_node(s), "read", "1");
    scenario_run_compact(s, any_node(s), scenario_run_put(s, any_node(s), "read", "2"));
    for (uint32_t i = 0; i < n; i++) {
        const struct scenario_run_answer *a =
            scenario_run_end(s, scenario_run_begin_txn(s, i, "read", old, "written", "value"));
        scenario_run_expect(s, a->status == GRPC_OUT_OF_RANGE, "status %d: %s", (int)a->status,
                            a->text);
    }
    scenario_run_heal(s);
    for (uint32_t i = 0; i < n; i++)
        scenario_run_expect(s, scenario_run_get_serializable(s, i, "written").count == 0,
                            "a failed transaction has written at %s",
                            scenario_run_host(s, i)->name);
    for (int i = 0; i < 10; i++) {
        int64_t at = scenario_run_put(s, any_node(s), "read", "3");
        int64_t newer = scenario_run_put(s, any_node(s), "read", "4");
        struct scenario_run_op *txn =
            scenario_run_begin_txn(s, any_node(s), "read", at, "raced", "value");
        scenario_run_run_us(s, prng_below(&s->chance, 300));
        struct scenario_run_op *compact = scenario_run_begin_compact(s, any_node(s), newer, false);
        scenario_run_end(s, txn);
        scenario_run_end(s, compact);
    }
    scenario_run_heal(s); /* equal, which their hashes show */
}

/* ---- once, not twice ---- */

enum { RETRIED = 60 };

/* Requests go to members that must forward them. Then something happens after which a library may
 * repeat a request that was already carried out. */
static void trouble(struct scenario_run *s, uint32_t leader)
{
    switch (prng_below(&s->chance, 4)) {
    case 0:
        sim_host_kill(scenario_run_host(s, leader));
        break;
    case 1:
        scenario_run_isolate(s, leader);
        break;
    case 2: /* requests arrive, answers do not */
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            scenario_run_block(s, leader, i);
        break;
    default:
        for (uint32_t i = 0; i < s->sim->options.node_count; i++)
            sim_net_reset(&s->sim->net, leader, i);
        break;
    }
}

/* etcd 14890, 18424: libraries repeated a transaction after an answer was lost, and it ran twice.
 * What a client does is its own responsibility. Here the members forward and retry on behalf of
 * clients, and must not do the same: a request takes effect at most once, and exactly once if it
 * was acknowledged. */
static void play_14890(struct scenario_run *s)
{
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    struct scenario_run_op *ops[RETRIED];
    uint64_t trouble_at = prng_below(&s->chance, RETRIED);
    for (uint64_t i = 0; i < RETRIED; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%02u", (unsigned)i);
        uint32_t follower = scenario_run_other(s, leader, leader);
        ops[i] = i % 2 ? scenario_run_begin_put(s, follower, key, "value")
                       : scenario_run_begin_txn(s, follower, "k", 0, key, "value");
        scenario_run_run_us(s, prng_below(&s->chance, 300));
        if (i == trouble_at && !scenario_run_has_failed(s))
            trouble(s, leader);
    }
    scenario_run_run(s, 3 * SCENE_ELECTION_MS);
    scenario_run_heal(s);
    for (uint64_t i = 0; i < RETRIED; i++)
        scenario_run_end(s, ops[i]);
    scenario_run_reconnect(s);
    for (uint64_t i = 0; i < RETRIED && !scenario_run_has_failed(s); i++) {
        char key[16];
        snprintf(key, sizeof key, "k%02u", (unsigned)i);
        const struct scenario_run_answer *a = &ops[i]->answer;
        struct scenario_run_answer seen = scenario_run_get(s, any_node(s), key);
        scenario_run_expect(s, seen.version <= 1, "%s ran %" PRId64 " times", key, seen.version);
        scenario_run_expect(s, !a->is_ok || seen.version == 1, "%s was acknowledged and is gone",
                            key);
    }
}

/* ---- a snapshot that takes longer than the log is retained for ---- */

enum { BESIDE_MS = 10, BESIDE_PUTS = 8 };

/* Writes at this rate, whether or not the writes succeed. */
static void write_beside(struct scenario_run *s, uint32_t node, uint64_t for_ms)
{
    for (uint64_t at = 0; at < for_ms && !scenario_run_has_failed(s); at += BESIDE_MS) {
        for (int i = 0; i < BESIDE_PUTS; i++) {
            char key[16];
            snprintf(key, sizeof key, "k%u", (unsigned)prng_below(&s->chance, 5000));
            scenario_run_begin_put(s, node, key, "a value of some length, as most are");
        }
        scenario_run_run(s, BESIDE_MS);
    }
}

/* While a member gets a snapshot, more is written than the log is retained for. Catching up with
 * that takes a while, and here the link is lost in the meantime. The member gets all of it as
 * entries, and not one snapshot after another for as long as writes go on. */
static void play_snapshot_beside_writes(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_run_host(s, i)->memtable_bytes_max = 32 << 10;
        scenario_run_host(s, i)->snapshot_bytes_per_s = 150 << 10;
    }
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    uint32_t lost = scenario_run_other(s, leader, leader);
    if (scenario_run_has_failed(s))
        return;
    const struct node *node = sim_host_node(scenario_run_host(s, leader));
    scenario_run_isolate(s, lost);
    write_beside(s, leader, 12000); /* more than any leader keeps in memory */
    scenario_run_join(s);
    for (int i = 0;
         i < 2000 && !scenario_run_has_failed(s) && node_counters(node).snapshots_sent == 0; i++)
        write_beside(s, leader, BESIDE_MS);
    scenario_run_isolate(s, lost);
    write_beside(s, leader, 3000);
    scenario_run_join(s);
    write_beside(s, leader, 5000);
    if (scenario_run_has_failed(s) ||
        !scenario_run_expect(s, scenario_run_leader(s) == leader, "there was an election"))
        return;
    uint64_t ahead = node_status(node).applied_index;
    uint64_t behind = node_status(sim_host_node(scenario_run_host(s, lost))).applied_index;
    scenario_run_expect(s, node_counters(node).snapshots_sent == 1, "%lu snapshots were sent",
                        (unsigned long)node_counters(node).snapshots_sent);
    scenario_run_expect(s, behind + 500 > ahead, "it has %lu of %lu entries", (unsigned long)behind,
                        (unsigned long)ahead);
    scenario_run_wait_caught_up(s, lost);
}

/* ---- more than memory holds ---- */

enum { MANY = 2000 };

/* The first keys come last, and are deleted first. */
static void fill_many(struct scenario_run *s, int64_t lease)
{
    static struct scenario_run_op *puts[MANY];
    uint32_t node = scenario_run_leader(s);
    for (int i = 0; i < MANY && !scenario_run_has_failed(s); i++) {
        char key[16];
        Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
        put.key.len = (size_t)snprintf(key, sizeof key, "k%04d", MANY - 1 - i);
        put.key.data = (uint8_t *)key;
        put.lease = lease;
        puts[i] = scenario_run_begin(s, node, "/etcdserverpb.KV/Put", &put.base);
    }
    for (int i = 0; i < MANY && !scenario_run_has_failed(s); i++)
        scenario_run_expect(s, scenario_run_end(s, puts[i])->is_ok, "put %d: %s", i,
                            puts[i]->answer.text);
}

static void lease_begin(struct scenario_run *s, int64_t id)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = id;
    grant.ttl = 3600;
    struct scenario_run_op *op = scenario_run_begin(s, scenario_run_leader(s),
                                                    "/etcdserverpb.Lease/LeaseGrant", &grant.base);
    scenario_run_expect(s, scenario_run_end(s, op)->is_ok, "lease: %s", op->answer.text);
}

/* Deletes all of them: by their lease, if they have one. */
static struct scenario_run_op *begin_huge(struct scenario_run *s, uint32_t node, int64_t lease)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    revoke.id = lease;
    return lease == 0
               ? scenario_run_begin_delete(s, node, "k", "l")
               : scenario_run_begin(s, node, "/etcdserverpb.Lease/LeaseRevoke", &revoke.base);
}

static void wait_for_flushes(struct scenario_run *s, uint32_t node, uint64_t count)
{
    const struct node *n = sim_host_node(scenario_run_host(s, node));
    uint64_t last = node_counters(n).flushes + count;
    for (int i = 0; i < 10000 && !scenario_run_has_failed(s) && node_counters(n).flushes < last;
         i++)
        scenario_run_run_us(s, 100);
}

/* The tombstones of one entry fill every member's memory several times over. So parts of them are
 * flushed before the entry is complete. Members are killed meanwhile, and apply the entry again
 * over what they had flushed. Nobody sees half of it, and all members end with the same state. */
static void play_huge(struct scenario_run *s, size_t memtable_bytes_max, bool has_leases)
{
    struct keyspace_slices usual = KEYSPACE_SLICES_DEFAULT;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_run_host(s, i)->memtable_bytes_max = memtable_bytes_max;
        scenario_run_host(s, i)->slices = usual;
    }
    scenario_run_start(s);
    for (int round = 0; round < 3 && !scenario_run_has_failed(s); round++) {
        int64_t lease = has_leases ? 1 + round : 0;
        if (has_leases)
            lease_begin(s, lease);
        fill_many(s, lease);
        uint32_t node = any_node(s);
        struct scenario_run_op *op = begin_huge(s, scenario_run_leader(s), lease);
        wait_for_flushes(s, node, prng_below(&s->chance, 4));
        sim_host_kill_within(scenario_run_host(s, node), 1 + prng_below(&s->chance, 10), false);
        scenario_run_end(s, op);
        if (!scenario_run_host(s, node)->proc)
            scenario_run_start_node(s, node);
        scenario_run_heal(s);
        scenario_run_reconnect(s);
        if (!op->answer.is_ok) {
            op = begin_huge(s, any_node(s), lease);
            scenario_run_expect(
                s, scenario_run_end(s, op)->is_ok || op->answer.status == GRPC_NOT_FOUND,
                "the delete fails");
        }
        scenario_run_expect(s, scenario_run_get(s, any_node(s), "k0000").count == 0,
                            "the first key is there");
        scenario_run_expect(s, scenario_run_get(s, any_node(s), "k1999").count == 0,
                            "the last key is there");
    }
    scenario_run_heal(s); /* equal, which their hashes show */
}

static void play_huge_delete(struct scenario_run *s)
{
    play_huge(s, 32 << 10, false);
}

/* Some of the keys are still in memory when their lease ends. */
static void play_huge_revoke(struct scenario_run *s)
{
    play_huge(s, 128 << 10, true);
}

/* ---- a delete that takes long ---- */

static struct scenario_run_op *begin_long(struct scenario_run *s, uint32_t node)
{
    const struct node *n = sim_host_node(scenario_run_host(s, node));
    uint64_t before = node_counters(n).background_deletes;
    struct scenario_run_op *op = scenario_run_begin_delete(s, node, "k", "l");
    for (int i = 0;
         i < 10000 && !scenario_run_has_failed(s) && node_counters(n).background_deletes == before;
         i++)
        scenario_run_run_us(s, 100);
    scenario_run_expect(s, node_counters(n).background_deletes > before,
                        "nothing may pass the delete");
    return op;
}

/* What needs none of the keys is answered first, and what needs them is answered as if the delete
 * had taken no time. */
static void pass_delete(struct scenario_run *s, uint32_t node)
{
    struct scenario_run_op *del = begin_long(s, node);
    int64_t revision = scenario_run_put(s, node, "other", "value");
    scenario_run_expect(s, !del->is_done, "the put has waited");
    struct scenario_run_answer a = scenario_run_get(s, node, "other");
    scenario_run_expect(s, a.count == 1 && a.revision == revision && !del->is_done,
                        "the get has waited");
    a = scenario_run_get_streamed(s, node, "other");
    scenario_run_expect(s, a.count == 1 && a.revision == revision && !del->is_done,
                        "the stream has waited");
    scenario_run_expect(s, scenario_run_get_serializable(s, node, "other").revision == revision,
                        "the revision fell");
    struct scenario_run_op *get = scenario_run_begin_get(s, node, "k1999"); /* deleted last */
    scenario_run_run(s, 1);
    struct scenario_run_op *put = scenario_run_begin_put(s, node, "k0001", "new");
    scenario_run_expect(s, scenario_run_end(s, del)->is_ok, "the delete fails: %s",
                        del->answer.text);
    scenario_run_expect(s, del->answer.revision < revision, "the delete is not before the put");
    scenario_run_expect(s, scenario_run_end(s, get)->is_ok && get->answer.count == 0,
                        "a deleted key is read");
    scenario_run_expect(s, scenario_run_end(s, put)->is_ok && put->answer.revision == revision + 1,
                        "the put to a deleted key fails: %s", put->answer.text);
    scenario_run_expect(s, scenario_run_get(s, node, "k0001").version == 1,
                        "the key was not deleted before");
}

/* Members die while writes pass the delete, and do all of it again. */
static void pass_and_kill(struct scenario_run *s, uint32_t node)
{
    struct scenario_run_op *del = begin_long(s, node);
    int64_t revision = scenario_run_put(s, node, "other", "again");
    uint32_t victim = any_node(s);
    sim_host_kill_within(scenario_run_host(s, victim), 1 + prng_below(&s->chance, 10), false);
    scenario_run_end(s, del);
    if (!scenario_run_host(s, victim)->proc)
        scenario_run_start_node(s, victim);
    scenario_run_heal(s);
    scenario_run_reconnect(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct scenario_run_answer a = scenario_run_get(s, i, "other");
        scenario_run_expect(s, a.mod_revision == revision, "an acknowledged put is lost");
        scenario_run_expect(s, scenario_run_get(s, i, "k1999").count == 0, "the last key is there");
    }
}

/* Deletes are long from 100 keys on, and take `apart_ms` for each 50 of them. */
static void start_for_long(struct scenario_run *s, uint32_t apart_ms)
{
    bool is_flushed_in_parts = prng_below(&s->chance, 2) == 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_run_host(s, i)->slices = (struct keyspace_slices){ .delete_keys = 50,
                                                                    .background_keys_min = 100,
                                                                    .pause_ms = apart_ms };
        scenario_run_host(s, i)->memtable_bytes_max = is_flushed_in_parts ? 64 << 10 : 4 << 20;
    }
    scenario_run_start(s);
}

static void play_long_delete(struct scenario_run *s)
{
    start_for_long(s, 5);
    for (int round = 0; round < 3 && !scenario_run_has_failed(s); round++) {
        fill_many(s, 0);
        uint32_t leader = scenario_run_leader(s);
        if (!scenario_run_has_failed(s))
            pass_delete(s, leader);
        fill_many(s, 0);
        if (!scenario_run_has_failed(s))
            pass_and_kill(s, leader);
    }
    scenario_run_heal(s); /* equal, which their hashes show */
}

/* The leader dies while its followers are busy with a delete, too. The next one leads at once, and
 * nobody carries out the delete a second time. */
static void play_long_delete_fail_over(struct scenario_run *s)
{
    enum { DELETE_MS = 4000, OUTAGE_MS = 1000 };
    start_for_long(s, DELETE_MS * 50 / 2000);
    fill_many(s, 0);
    uint32_t leader = scenario_run_leader(s);
    uint32_t follower = (leader + 1) % s->sim->options.node_count;
    if (scenario_run_has_failed(s))
        return;
    struct scenario_run_op *del = begin_long(s, follower);
    sim_host_kill(scenario_run_host(s, leader));
    uint64_t died_ms = s->sim->now_us / 1000;
    int64_t revision = scenario_run_put(s, follower, "other", "value");
    uint64_t outage_ms = s->sim->now_us / 1000 - died_ms;
    scenario_run_expect(s, outage_ms < OUTAGE_MS, "no write for %d ms", (int)outage_ms);
    scenario_run_expect(
        s, scenario_run_get(s, follower, "other").mod_revision == revision && !del->is_done,
        "the get has waited");
    scenario_run_expect(s, scenario_run_end(s, del)->is_ok && del->answer.revision < revision,
                        "the delete was begun anew: %s", del->answer.text);
    scenario_run_start_node(s, leader);
    scenario_run_heal(s);
}

/* ---- more than can be done ---- */

/* Without a quorum nothing is carried out, and requests wait: as many in the node as half of its
 * limit allows, the rest with the client. No request is refused, and in the end all are carried
 * out. */
static void play_too_fast(struct scenario_run *s)
{
    enum { PUTS = 3000, A_STEP = 10, MORE_MAX = 256 /* calls that came with the last bytes */ };
    static struct scenario_run_op *puts[PUTS];
    scenario_run_start(s);
    uint32_t leader = scenario_run_leader(s);
    if (scenario_run_has_failed(s))
        return;
    scenario_run_isolate(s, leader);
    for (int i = 0; i < PUTS && !scenario_run_has_failed(s); i++) {
        puts[i] = scenario_run_begin_put(s, leader, "key", "value");
        if (i % A_STEP == 0)
            scenario_run_run(s, 1);
    }
    if (scenario_run_has_failed(s))
        return;
    struct node_waiting waiting = node_waiting(sim_host_node(scenario_run_host(s, leader)));
    scenario_run_expect(
        s, waiting.writes >= waiting.max / 2 && waiting.writes < waiting.max / 2 + MORE_MAX,
        "%u writes wait, of %u", waiting.writes, waiting.max);
    scenario_run_join(s);
    for (int i = 0; i < PUTS && !scenario_run_has_failed(s); i++)
        scenario_run_expect(s, scenario_run_end(s, puts[i])->is_ok, "put %d: %s", i,
                            puts[i]->answer.text);
}

/* The transaction takes about 60 slices. */
static void play_busy_loop(struct scenario_run *s)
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
    scenario_run_start(s);
    fill_many(s, 0);
    scenario_run_run(s, 1000);
    scenario_run_host(s, 0)->busy_us = TURN_US;
    struct scenario_run_op *call = scenario_run_begin(s, 0, "/etcdserverpb.KV/Txn", &txn.base);
    if (!scenario_run_expect(s, scenario_run_end(s, call)->is_ok, "the transaction has failed"))
        return;
    int turns = (int)((call->ended_us - call->began_us) / TURN_US);
    scenario_run_expect(s, turns < TURNS_MAX, "it took %d turns", turns);
    scenario_run_host(s, 0)->busy_us = 0;
}

const struct scenario scenarios_of_writes[] = {
    { "etcd-13766", "killed within any call, no member skips an entry", play_13766, 0 },
    { "etcd-14370", "one member alone acknowledges what is durable", play_14370, 1 },
    { "etcd-15548", "members that start again raise no false alarm", play_15548, 0 },
    { "etcd-17780", "killed in a compaction, the revision does not fall", play_17780, 1 },
    { "etcd-18089", "compaction at a deletion keeps it deleted", play_18089, 0 },
    { "etcd-18667", "a transaction that reads what is compacted fails everywhere", play_18667, 0 },
    { "etcd-14890", "no request takes effect twice", play_14890, 0 },
    { "snapshot-beside-writes", "writes go on, and one snapshot is enough",
      play_snapshot_beside_writes, 0 },
    { "huge-delete", "a delete may be larger than memory", play_huge_delete, 0 },
    { "huge-revoke", "and so may the keys of a lease", play_huge_revoke, 0 },
    { "long-delete", "writes and reads go on beside a delete of many keys", play_long_delete, 0 },
    { "long-delete-fail-over", "a new leader does not wait for the end of a long delete",
      play_long_delete_fail_over, 0 },
    { "too-fast", "what comes too fast waits with its client", play_too_fast, 0 },
    { "busy-loop", "long turns do not starve apply", play_busy_loop, 1 },
    { "kill-all", "kill -9 of all at once loses nothing", play_kill_all, 0 },
    { "site-power", "a power cut of all at once loses nothing", play_site_power, 0 },
    { "power-after-kill", "nor does one right after a kill -9 and a start", play_power_after_kill,
      0 },
    { 0 },
};

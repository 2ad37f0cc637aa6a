/* Locks during crashes and partitions. */
#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "tests/sim/lockers.h"
#include "tests/sim/scenario.h"

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* etcd 11457: a client kept working under a lock whose lease had expired, and nothing distinguished
 * its writes from the next owner's. The response contains a fencing token: the key and the
 * revision. Each owner must have the oldest key at that revision, whichever member leads. */
static void test_11457(struct scenario_run *s)
{
    enum { LOCKERS = 5, ROUNDS = 4, LEAST = 2 };
    scenario_start(s);
    struct lockers *lockers = lockers_open(s->sim, LOCKERS);
    for (int round = 0; round < ROUNDS && !scenario_has_failed(s); round++) {
        scenario_advance(s, 500 + prng_below(&s->rng, 2000));
        uint32_t node = round % 2 ? scenario_leader(s) : (uint32_t)prng_below(&s->rng, 3);
        if (scenario_has_failed(s))
            return;
        if (prng_below(&s->rng, 2))
            sim_host_kill(scenario_host(s, node));
        else
            scenario_isolate(s, node);
        scenario_advance(s, 1000 + prng_below(&s->rng, 3000));
        scenario_heal(s);
    }
    /* A client whose response was lost keeps its place in the queue until its lease expires. */
    for (int i = 0; i < 200 && !scenario_has_failed(s) && lockers_min_acquisitions(lockers) < LEAST;
         i++)
        scenario_advance(s, 1000);
    scenario_expect(s, lockers_min_acquisitions(lockers) >= LEAST,
                    "a client was starved of the lock");
    bool is_closed = false;
    if (scenario_has_failed(s))
        return;
    lockers_close(lockers, on_closed, &is_closed);
    while (!is_closed)
        scenario_advance(s, 10);
}

enum { MIGRATION_ID = 5 };

static bool step_succeeds(struct scenario_run *s, Holdfastpb__Replay *step)
{
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    step->migration_id = MIGRATION_ID;
    request.changes = &step;
    request.n_changes = 1;
    const char *path = "/holdfastpb.Operations/Replay";
    return scenario_await(s, scenario_begin(s, scenario_leader(s), path, &request.base))->is_ok;
}

/* Begins a migration and replays a put with this lease, as `holdfastctl migrate` would. */
static void migration_start(struct scenario_run *s, const char *key, int64_t lease)
{
    Holdfastpb__MigrationBegin begin = HOLDFASTPB__MIGRATION_BEGIN__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Holdfastpb__Replay change = HOLDFASTPB__REPLAY__INIT;
    change.step_case = HOLDFASTPB__REPLAY__STEP_BEGIN;
    change.begin = &begin;
    scenario_expect(s, step_succeeds(s, &change), "the migration did not begin");
    put.key.data = (uint8_t *)(uintptr_t)key;
    put.key.len = strlen(key);
    put.lease = lease;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    txn.success = (Etcdserverpb__RequestOp *[]){ &op };
    txn.n_success = 1;
    change.revision = scenario_get(s, scenario_leader(s), key).revision + 1;
    change.step_case = HOLDFASTPB__REPLAY__STEP_TXN;
    change.txn = &txn;
    scenario_expect(s, step_succeeds(s, &change), "the replay failed");
}

/* `holdfastctl migrate` was killed. The copy must not lose keys that the source cluster still has.
 * Once clients write to it, leases expire normally. */
static void test_copy(struct scenario_run *s)
{
    enum { LEASE = 7, TTL_S = 3, PAUSE_MS = 60 * 1000 };
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = LEASE;
    grant.ttl = TTL_S;
    scenario_start(s);
    scenario_await(
        s, scenario_begin(s, scenario_leader(s), "/etcdserverpb.Lease/LeaseGrant", &grant.base));
    migration_start(s, "leased", LEASE);
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 1,
                    "the copy lost a key");
    sim_host_kill(scenario_host(s, scenario_leader(s)));
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 1,
                    "the copy lost a key under another leader");
    scenario_put(s, scenario_leader(s), "other", "x");
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 0,
                    "the lease did not expire");
    scenario_heal(s);
}

/* A `holdfastctl migrate` that outlives the cutover tries to revoke a lease under the next leader.
 * The lease's client then needs time to find the new cluster. */
static void test_cutover(struct scenario_run *s)
{
    enum { LEASE = 7, TTL_S = 10, PAUSE_MS = 60 * 1000 };
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Holdfastpb__MigrationCutover cutover = HOLDFASTPB__MIGRATION_CUTOVER__INIT;
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    grant.id = LEASE;
    grant.ttl = TTL_S;
    scenario_start(s);
    scenario_await(
        s, scenario_begin(s, scenario_leader(s), "/etcdserverpb.Lease/LeaseGrant", &grant.base));
    migration_start(s, "leased", LEASE);
    step.revision = scenario_get(s, scenario_leader(s), "leased").revision;
    step.step_case = HOLDFASTPB__REPLAY__STEP_CUTOVER;
    step.cutover = &cutover;
    scenario_expect(s, step_succeeds(s, &step), "the cutover failed");
    sim_host_kill(scenario_host(s, scenario_leader(s)));
    scenario_advance(s, PAUSE_MS + TTL_S * 1000 / 2);
    revoke.ids = &grant.id;
    revoke.n_ids = 1;
    step.step_case = HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE;
    step.lease_revoke = &revoke;
    scenario_expect(s, !step_succeeds(s, &step), "a lease was revoked after the cutover");
    scenario_put(s, scenario_leader(s), "other", "x");
    scenario_advance(s, (TTL_S - 1) * 1000);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 1,
                    "the lease did not get its full TTL after the first write");
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 0,
                    "the lease did not expire");
    scenario_heal(s);
}

/* The source of a migration must not delete keys after its last revision has been copied. */
static void test_read_only(struct scenario_run *s)
{
    enum { LEASE = 7, TTL_S = 3, PAUSE_MS = 60 * 1000 };
    const char *path = "/etcdserverpb.Maintenance/Alarm";
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    grant.id = LEASE;
    grant.ttl = TTL_S;
    alarm.memberid = 5;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__READONLY;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    scenario_start(s);
    scenario_await(
        s, scenario_begin(s, scenario_leader(s), "/etcdserverpb.Lease/LeaseGrant", &grant.base));
    migration_start(s, "leased", LEASE);
    scenario_put(s, scenario_leader(s), "other", "x");
    scenario_await(s, scenario_begin(s, scenario_leader(s), path, &alarm.base));
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 1,
                    "the lease expired");
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    scenario_await(s, scenario_begin(s, scenario_leader(s), path, &alarm.base));
    scenario_advance(s, (TTL_S - 1) * 1000);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 1,
                    "the lease did not get its full TTL after the alarm");
    scenario_advance(s, PAUSE_MS);
    scenario_expect(s, scenario_get(s, scenario_leader(s), "leased").count == 0,
                    "the lease did not expire");
    scenario_heal(s);
}

const struct scenario scenarios_of_locks[] = {
    { "etcd-11457", "a client that is granted a lock holds it at the revision of the response",
      test_11457, .nodes = 3 },
    { "copy", "leases do not expire while a migration is interrupted", test_copy, .nodes = 3 },
    { "cutover", "a migration cannot revoke a lease after its cutover", test_cutover, .nodes = 3 },
    { "read-only", "leases do not expire under the READONLY alarm", test_read_only, .nodes = 3 },
    { 0 },
};

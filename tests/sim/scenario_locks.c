/* Locks while members die and are cut off. */
#include "lease.pb-c.h"
#include "operations.pb-c.h"
#include "tests/sim/lockers.h"
#include "tests/sim/scenario.h"

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* etcd 11457: a client went on under a lock whose lease had ended, and nothing told its writes from
 * those of the next owner. The answer contains what does: the key and the revision. Here each owner
 * has the oldest key at the revision in its answer, whichever member leads. */
static void play_11457(struct scenario_run *s)
{
    enum { LOCKERS = 5, ROUNDS = 4, LEAST = 2 };
    scenario_run_start(s);
    struct lockers *lockers = lockers_open(s->sim, LOCKERS);
    for (int round = 0; round < ROUNDS && !scenario_run_has_failed(s); round++) {
        scenario_run_run(s, 500 + prng_below(&s->chance, 2000));
        uint32_t node = round % 2 ? scenario_run_leader(s) : (uint32_t)prng_below(&s->chance, 3);
        if (scenario_run_has_failed(s))
            return;
        if (prng_below(&s->chance, 2))
            sim_host_kill(scenario_run_host(s, node));
        else
            scenario_run_isolate(s, node);
        scenario_run_run(s, 1000 + prng_below(&s->chance, 3000));
        scenario_run_heal(s);
    }
    /* A client whose answer was lost keeps its place in the queue for as long as its lease
     * lives. */
    for (int i = 0; i < 200 && !scenario_run_has_failed(s) && lockers_least(lockers) < LEAST; i++)
        scenario_run_run(s, 1000);
    scenario_run_expect(s, lockers_least(lockers) >= LEAST, "somebody does not get the lock");
    bool is_closed = false;
    if (scenario_run_has_failed(s))
        return;
    lockers_close(lockers, on_closed, &is_closed);
    while (!is_closed)
        scenario_run_run(s, 10);
}

/* Makes a change of another cluster: it puts the key, with this lease. */
static void copy_put(struct scenario_run *s, const char *key, int64_t lease)
{
    uint32_t leader = scenario_run_leader(s);
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Holdfastpb__Replay change = HOLDFASTPB__REPLAY__INIT;
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    put.key.data = (uint8_t *)(uintptr_t)key;
    put.key.len = strlen(key);
    put.lease = lease;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &put;
    txn.success = (Etcdserverpb__RequestOp *[]){ &op };
    txn.n_success = 1;
    change.revision = scenario_run_get(s, leader, key).revision + 1;
    change.txn = &txn;
    request.changes = (Holdfastpb__Replay *[]){ &change };
    request.n_changes = 1;
    struct scenario_run_op *done =
        scenario_run_begin(s, leader, "/holdfastpb.Operations/Replay", &request.base);
    scenario_run_expect(s, scenario_run_end(s, done)->is_ok, "the copy: %s", done->answer.text);
}

/* `holdfastctl migrate` was killed. The copy must not lose keys that the other cluster still has.
 * Once clients write here, leases end as always. */
static void play_copy(struct scenario_run *s)
{
    enum { LEASE = 7, TTL_S = 3, PAUSE_MS = 60 * 1000 };
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.id = LEASE;
    grant.ttl = TTL_S;
    scenario_run_start(s);
    scenario_run_end(s, scenario_run_begin(s, scenario_run_leader(s),
                                           "/etcdserverpb.Lease/LeaseGrant", &grant.base));
    copy_put(s, "leased", LEASE);
    scenario_run_run(s, PAUSE_MS);
    scenario_run_expect(s, scenario_run_get(s, scenario_run_leader(s), "leased").count == 1,
                        "the copy lost a key");
    sim_host_kill(scenario_run_host(s, scenario_run_leader(s)));
    scenario_run_run(s, PAUSE_MS);
    scenario_run_expect(s, scenario_run_get(s, scenario_run_leader(s), "leased").count == 1,
                        "the copy lost a key under another leader");
    scenario_run_put(s, scenario_run_leader(s), "other", "x");
    scenario_run_run(s, PAUSE_MS);
    scenario_run_expect(s, scenario_run_get(s, scenario_run_leader(s), "leased").count == 0,
                        "the lease does not end");
    scenario_run_heal(s);
}

const struct scenario scenarios_of_locks[] = {
    { "etcd-11457", "who is told that it has a lock has it, by a growing revision", play_11457, 0 },
    { "copy", "the leases of a copied cluster wait for a copier that pauses", play_copy, 0 },
    { 0 },
};

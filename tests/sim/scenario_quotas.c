/* Quotas and scoped NOSPACE, checked against a model through leader changes and snapshots. */
#include <inttypes.h>
#include <stdio.h>

#include "lease.pb-c.h"
#include "proto/pb_value.h"
#include "state/keyspace/quota.h"
#include "tests/sim/scenario.h"

constexpr uint32_t NODES = 3;
constexpr size_t KEY_BYTES = 48;
constexpr size_t VALUE_BYTES_MAX = 16 << 10;
constexpr uint64_t VERDICT_MS = 300; /* ample for a verdict to be applied everywhere */

static const char NO_SPACE[] = "etcdserver: mvcc: database space exceeded";

static uint32_t any_node(struct scenario_run *s)
{
    return (uint32_t)prng_below(&s->rng, NODES);
}

static struct quotas *quotas_of(struct scenario_run *s, uint32_t node)
{
    return keyspace_quotas(node_keyspace(sim_host_node(scenario_host(s, node))));
}

/* ---- requests ---- */

struct put {
    const char *key;
    size_t bytes;
};

/* Several puts make a transaction. The values cannot be compressed. */
static struct scenario_op *puts_begin(struct scenario_run *s, uint32_t node, const struct put *puts,
                                      size_t count)
{
    static uint8_t value[VALUE_BYTES_MAX];
    Etcdserverpb__PutRequest requests[2];
    Etcdserverpb__RequestOp ops[2];
    for (size_t i = 0; i < count; i++) {
        for (size_t at = 0; at < puts[i].bytes; at++)
            value[at] = (uint8_t)prng_next(&s->rng);
        etcdserverpb__put_request__init(&requests[i]);
        requests[i].key = pb_of_slice(slice_of_text(puts[i].key));
        requests[i].value = pb_of_slice(slice_of(value, puts[i].bytes));
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &requests[i];
    }
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    txn.success = (Etcdserverpb__RequestOp *[]){ &ops[0], &ops[1] };
    txn.n_success = count;
    return count == 1 ? scenario_begin(s, node, "/etcdserverpb.KV/Put", &requests[0].base)
                      : scenario_begin(s, node, "/etcdserverpb.KV/Txn", &txn.base);
}

static const struct scenario_response *put(struct scenario_run *s, uint32_t node, const char *key,
                                           size_t bytes)
{
    return scenario_await(s, puts_begin(s, node, &(struct put){ key, bytes }, 1));
}

/* `refusal` is the expected error, or NULL. */
static void expect_outcome(struct scenario_run *s, const struct scenario_response *r,
                           const char *refusal, const char *what)
{
    scenario_expect(s,
                    refusal ? r->status == GRPC_RESOURCE_EXHAUSTED && strcmp(r->text, refusal) == 0
                            : r->is_ok,
                    "%s: the response is \"%s\" instead of \"%s\"", what, r->is_ok ? "OK" : r->text,
                    refusal ? refusal : "OK");
}

static void quota_set(struct scenario_run *s, uint32_t node, const char *prefix, uint64_t bytes_max,
                      uint64_t keys_max)
{
    Holdfastpb__QuotaSetRequest r = HOLDFASTPB__QUOTA_SET_REQUEST__INIT;
    r.prefix = pb_of_slice(slice_of_text(prefix));
    r.bytes_max = bytes_max;
    r.keys_max = keys_max;
    struct scenario_op *op = scenario_begin(s, node, "/holdfastpb.Operations/QuotaSet", &r.base);
    expect_outcome(s, scenario_await(s, op), nullptr, "setting a quota");
}

static int64_t prefix_delete(struct scenario_run *s, const char *prefix)
{
    char end[KEY_BYTES];
    end[snprintf(end, sizeof end, "%s", prefix) - 1]++;
    const struct scenario_response *r =
        scenario_await(s, scenario_begin_delete(s, any_node(s), prefix, end));
    expect_outcome(s, r, nullptr, "a deletion");
    return r->revision;
}

/* ---- faults ---- */

static bool all_have_measured(struct scenario_run *s)
{
    for (uint32_t node = 0; node < NODES; node++) {
        const struct quotas *quotas = quotas_of(s, node);
        for (const struct quota *q = quotas->items; q < quotas->items + quotas->count; q++)
            if (q->kind == QUOTA_LIMIT && q->meter.state != QUOTA_MEASURED)
                return false;
    }
    return true;
}

static void settle(struct scenario_run *s)
{
    for (int round = 0; round < 2 && !scenario_has_failed(s); round++) {
        for (uint32_t node = 0; node < NODES; node++)
            scenario_wait_caught_up(s, node);
        scenario_step_until(s, 1000, all_have_measured, "a member has not measured its quotas");
        scenario_advance(s, round == 0 ? VERDICT_MS : 0);
    }
}

static void leader_replace(struct scenario_run *s)
{
    uint32_t leader = scenario_leader(s);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, leader));
    scenario_leader_except(s, leader);
    scenario_heal(s);
    scenario_reconnect(s);
}

static void expect_snapshot(struct scenario_run *s, uint32_t node)
{
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_expect(s, scenario_snapshots_received(s, node) > 0, "no snapshot was needed");
}

/* ---- the model of quotas ---- */

/* Sorted, so that a later match is the inner one. */
static const char *const PREFIXES[] = { "a", "a/", "a/x/", "b/" };
static const char *const DIRECTORIES[] = { "a/x/", "a/y/", "ab", "b/", "c/" };
constexpr size_t PREFIX_COUNT = sizeof PREFIXES / sizeof *PREFIXES;
constexpr size_t DIRECTORY_COUNT = sizeof DIRECTORIES / sizeof *DIRECTORIES;
constexpr size_t KEY_COUNT = 24 * DIRECTORY_COUNT;

struct model_key {
    char name[KEY_BYTES];
    bool exists;
    size_t bytes;
};

struct model {
    struct model_key keys[KEY_COUNT];
    struct quota_usage limits[PREFIX_COUNT];
    size_t refusals, cleanups;
};

static bool is_under(const char *key, const char *prefix)
{
    return strncmp(key, prefix, strlen(prefix)) == 0;
}

static struct quota_usage model_usage(const struct model *m, size_t p)
{
    struct quota_usage usage = {};
    for (const struct model_key *k = m->keys; k < m->keys + KEY_COUNT; k++) {
        if (k->exists && is_under(k->name, PREFIXES[p])) {
            usage.keys++;
            usage.bytes += (int64_t)(strlen(k->name) + k->bytes);
        }
    }
    return usage;
}

static bool model_lacks_bytes(const struct model *m, size_t p)
{
    return m->limits[p].bytes != 0 && model_usage(m, p).bytes >= m->limits[p].bytes;
}

static bool model_is_full(const struct model *m, size_t p)
{
    return model_lacks_bytes(m, p) ||
           (m->limits[p].keys != 0 && model_usage(m, p).keys >= m->limits[p].keys);
}

/* Returns the innermost prefix that refuses the put, or NULL. */
static const char *model_refuser(struct model *m, const struct model_key *k, size_t bytes)
{
    for (size_t p = PREFIX_COUNT; p-- > 0;) {
        if (!is_under(k->name, PREFIXES[p]))
            continue;
        if (k->exists ? model_lacks_bytes(m, p) && bytes > k->bytes + 1024 : model_is_full(m, p))
            return PREFIXES[p];
        m->cleanups += model_lacks_bytes(m, p) && bytes > k->bytes;
    }
    return nullptr;
}

static void model_compare(struct scenario_run *s, const struct model *m)
{
    settle(s);
    for (size_t i = 0; i < NODES * PREFIX_COUNT && !scenario_has_failed(s); i++) {
        size_t p = i % PREFIX_COUNT;
        uint32_t node = (uint32_t)(i / PREFIX_COUNT);
        const struct quota *q =
            quota_find(quotas_of(s, node), slice_of_text(PREFIXES[p]), QUOTA_LIMIT);
        struct quota_usage usage = model_usage(m, p), limit = m->limits[p];
        scenario_expect(
            s,
            q ? q->meter.usage.keys == usage.keys && q->meter.usage.bytes == usage.bytes &&
                    q->keys_max == (uint64_t)limit.keys && q->bytes_max == (uint64_t)limit.bytes &&
                    q->verdict.refuses_keys == model_is_full(m, p)
              : limit.keys == 0 && limit.bytes == 0,
            "node %" PRIu32 " differs from the model on \"%s\", which has %" PRId64
            " keys and %" PRId64 " bytes",
            node, PREFIXES[p], usage.keys, usage.bytes);
    }
}

static void step_write(struct scenario_run *s, struct model *m)
{
    static const size_t growths[] = { 0, 1, 200, 1024, 1025, 3000 };
    size_t count = 1 + prng_below(&s->rng, 2), first = prng_below(&s->rng, KEY_COUNT);
    size_t cleanups = m->cleanups;
    struct model_key *keys[2] = { &m->keys[first], &m->keys[(first + 7) % KEY_COUNT] };
    struct put puts[2] = {};
    const char *refuser = nullptr;
    for (size_t i = 0; i < count; i++) {
        size_t base = keys[i]->exists && keys[i]->bytes < 8000 && prng_below(&s->rng, 4) > 0
                          ? keys[i]->bytes
                          : 0;
        puts[i] = (struct put){ keys[i]->name, base + growths[prng_below(&s->rng, 6)] };
        refuser = refuser ? refuser : model_refuser(m, keys[i], puts[i].bytes);
    }
    char refusal[2 * KEY_BYTES];
    snprintf(refusal, sizeof refusal, "holdfast: prefix quota exceeded: %s",
             refuser ? refuser : "");
    expect_outcome(s, scenario_await(s, puts_begin(s, any_node(s), puts, count)),
                   refuser ? refusal : nullptr, puts[0].key);
    m->refusals += refuser != nullptr;
    for (size_t i = 0; i < count && !refuser; i++) {
        keys[i]->exists = true;
        keys[i]->bytes = puts[i].bytes;
    }
    if (m->cleanups > cleanups) /* stay within the rate, which has unit tests */
        scenario_advance(s, 2000);
}

static void step_delete(struct scenario_run *s, struct model *m)
{
    const char *prefix = prng_below(&s->rng, 6) == 0
                             ? DIRECTORIES[prng_below(&s->rng, DIRECTORY_COUNT)]
                             : m->keys[prng_below(&s->rng, KEY_COUNT)].name;
    prefix_delete(s, prefix);
    for (struct model_key *k = m->keys; k < m->keys + KEY_COUNT; k++)
        k->exists = k->exists && !is_under(k->name, prefix);
}

/* The limits are near the usage, on either side, or absent. */
static void step_limit(struct scenario_run *s, struct model *m, uint32_t node, size_t p)
{
    struct quota_usage usage = model_usage(m, p), *limit = &m->limits[p];
    uint64_t which = prng_below(&s->rng, 6);
    limit->keys = which % 2 ? usage.keys * 3 / 4 + 1 + (int64_t)prng_below(&s->rng, 6) : 0;
    limit->bytes = which >= 2 ? usage.bytes * 3 / 4 + 1 + (int64_t)prng_below(&s->rng, 8000) : 0;
    quota_set(s, node, PREFIXES[p], (uint64_t)limit->bytes, (uint64_t)limit->keys);
}

/* A follower learns of a change to every quota only from a snapshot. */
static void step_snapshot(struct scenario_run *s, struct model *m)
{
    uint32_t leader = scenario_leader(s), behind = scenario_other(s, leader, leader);
    scenario_isolate(s, behind);
    for (size_t p = 0; p < PREFIX_COUNT; p++)
        step_limit(s, m, leader, p);
    scenario_write_bulk(s, leader);
    expect_snapshot(s, behind);
}

static void test_model(struct scenario_run *s)
{
    constexpr int STEPS = 160;
    static struct model m;
    for (size_t i = 0; i < KEY_COUNT; i++)
        snprintf(m.keys[i].name, KEY_BYTES, "%s%02zu", DIRECTORIES[i % DIRECTORY_COUNT],
                 i / DIRECTORY_COUNT);
    scenario_start(s);
    for (size_t i = 0; i < KEY_COUNT; i++)
        step_write(s, &m);
    for (int step = 0; step < STEPS && !scenario_has_failed(s); step++) {
        uint64_t choice = prng_below(&s->rng, 10);
        if (step == STEPS / 4)
            step_snapshot(s, &m);
        else if (choice == 0)
            step_limit(s, &m, any_node(s), prng_below(&s->rng, PREFIX_COUNT));
        else if (choice == 1)
            step_delete(s, &m);
        else
            step_write(s, &m);
        if (step % 25 == 24) /* before the leader has replicated its verdict on that step */
            leader_replace(s);
        model_compare(s, &m);
    }
    scenario_expect(s, m.refusals > 0, "no quota has refused anything");
}

/* ---- concurrency ---- */

static void test_overshoot(struct scenario_run *s)
{
    constexpr size_t LIMIT = 100;
    constexpr size_t CLIENTS = 8;
    struct scenario_op *ops[CLIENTS] = {};
    size_t accepted = 0;
    scenario_start(s);
    quota_set(s, any_node(s), "t/", 0, LIMIT);
    settle(s);
    for (size_t i = 0; i < 3 * LIMIT && !scenario_has_failed(s); i++) {
        char key[KEY_BYTES];
        struct scenario_op **op = &ops[i % CLIENTS];
        accepted += *op && scenario_await(s, *op)->is_ok;
        snprintf(key, sizeof key, "t/%zu", i);
        *op = puts_begin(s, any_node(s), &(struct put){ key, 10 }, 1);
    }
    for (size_t i = 0; i < CLIENTS && !scenario_has_failed(s); i++)
        accepted += scenario_await(s, ops[i])->is_ok;
    /* A follower may respond before the leader has applied the entry, hence the factor. */
    scenario_expect(s, accepted >= LIMIT && accepted <= LIMIT + 2 * CLIENTS,
                    "%zu keys were created under a quota of %zu", accepted, LIMIT);
}

static struct quota_usage usage_scan(struct scenario_run *s, uint32_t node, struct slice prefix)
{
    struct quota_usage usage = {};
    struct arena arena = { .bytes_max = 1 << 20 };
    struct keyspace_read read;
    struct kv_cursor *cursor;
    struct kv_record r;
    const struct keyspace *ks = node_keyspace(sim_host_node(scenario_host(s, node)));
    ASSERT(keyspace_read_begin(ks, nullptr, &read) == KEYSPACE_READ_OK);
    struct kv_range range = { .start = prefix, .end_is_open = true, .revision = read.revision };
    ASSERT(kv_cursor_open(read.view, &range, &arena, &cursor) == KV_OK);
    for (bool found; kv_cursor_next(cursor, &r, &found) == KV_OK && found;) {
        usage.keys += slice_has_prefix(r.key, prefix);
        usage.bytes += slice_has_prefix(r.key, prefix) ? (int64_t)(r.key.size + r.value_bytes) : 0;
    }
    kv_cursor_close(cursor);
    kv_view_close(read.view);
    arena_done(&arena);
    return usage;
}

/* Scans run in many steps while clients write, delete ranges and compact. */
static void test_meters(struct scenario_run *s)
{
    static const char *const prefixes[] = { "k", "k0", "k00", "k01" };
    for (uint32_t node = 0; node < NODES; node++)
        scenario_host(s, node)->slices =
            (struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 2 };
    scenario_start(s);
    scenario_load(s);
    for (size_t i = 0; i < 4; i++) {
        scenario_advance(s, 300);
        quota_set(s, any_node(s), prefixes[i], 1 << 30, 0);
        if (i == 1)
            leader_replace(s);
    }
    scenario_advance(s, 1000);
    scenario_load_end(s);
    settle(s);
    for (uint32_t i = 0; i < 4 * NODES && !scenario_has_failed(s); i++) {
        struct slice prefix = slice_of_text(prefixes[i % 4]);
        const struct quota *q = quota_find(quotas_of(s, i / 4), prefix, QUOTA_LIMIT);
        struct quota_usage usage = usage_scan(s, i / 4, prefix);
        scenario_expect(
            s, q && q->meter.usage.keys == usage.keys && q->meter.usage.bytes == usage.bytes,
            "node %" PRIu32 " has miscounted \"%s\"", i / 4, prefixes[i % 4]);
    }
}

/* ---- the model of NOSPACE ---- */

constexpr uint64_t STORE_QUOTA_BYTES = 20 << 20;
constexpr size_t OBJECT_BYTES = 12 << 10;
constexpr int OBJECTS_MAX = 2 * STORE_QUOTA_BYTES / OBJECT_BYTES;
constexpr uint64_t ALARM_ENDS_MS = 90 * 1000;

enum alarm_state { CLEAR, SCOPED, EVERYTHING };

/* Tries each kind of write through each member. The first runaway's object exists. */
static void alarm_compare(struct scenario_run *s, enum alarm_state state)
{
    static int serial;
    const char *inside = state == CLEAR ? nullptr : NO_SPACE;
    const char *outside = state == EVERYTHING ? NO_SPACE : nullptr;
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    grant.ttl = 5;
    settle(s);
    for (uint32_t node = 0; node < NODES && !scenario_has_failed(s); node++) {
        char fresh[KEY_BYTES], other[KEY_BYTES];
        snprintf(fresh, sizeof fresh, "/r/pods/bad/0-%d", ++serial);
        snprintf(other, sizeof other, "/r/pods/good/new-%d", serial);
        const struct put both[] = { { other, 10 }, { fresh, 10 } };
        const struct node *n = sim_host_node(scenario_host(s, node));
        scenario_expect(s, machine_alarm_is_full(node_alarms(n), 0) == (state != CLEAR),
                        "node %" PRIu32 " shows the wrong alarms", node);
        expect_outcome(s, scenario_await(s, puts_begin(s, node, both, 2)), inside, "a transaction");
        scenario_expect(s, scenario_get(s, node, other).count == (state == CLEAR),
                        "a transaction took effect in part");
        expect_outcome(s, put(s, node, fresh, 10), inside, "a new key of the runaway");
        expect_outcome(s, put(s, node, "/r/pods/bad/0", OBJECT_BYTES + 2000), inside, "growth");
        expect_outcome(s, put(s, node, "/r/pods/bad/0", OBJECT_BYTES + 100), outside,
                       "cleaning up");
        expect_outcome(s, put(s, node, other, 10), outside, "a new key elsewhere");
        struct scenario_op *op =
            scenario_begin(s, node, "/etcdserverpb.Lease/LeaseGrant", &grant.base);
        expect_outcome(s, scenario_await(s, op), outside, "a lease");
        expect_outcome(s, put(s, node, "compact_rev_key", 8), nullptr, "the compactor");
        scenario_advance(s, 1000);
    }
}

static void store_start(struct scenario_run *s)
{
    for (uint32_t node = 0; node < NODES; node++) {
        scenario_host(s, node)->flags.quota_bytes = STORE_QUOTA_BYTES;
        /* The summaries of the smallest blocks would take most of the margin. */
        scenario_host(s, node)->dirty_bytes_max = 8 << 20;
        /* With the pauses that a seed may choose, deleting the runaway's keys takes minutes. */
        scenario_host(s, node)->slices = (struct keyspace_slices)KEYSPACE_SLICES_DEFAULT;
    }
    scenario_start(s);
    for (int i = 0; i < 300; i++) {
        char key[KEY_BYTES];
        snprintf(key, sizeof key, "/r/pods/good/%d", i);
        expect_outcome(s, put(s, any_node(s), key, OBJECT_BYTES), nullptr, key);
    }
    put(s, any_node(s), "/r/pods/bad/0", OBJECT_BYTES);
}

/* Writes under ever new prefixes until that is refused. */
static void spread_fill(struct scenario_run *s)
{
    const struct scenario_response *r = nullptr;
    for (int i = 0; i < OBJECTS_MAX && (!r || r->is_ok); i++) {
        char key[KEY_BYTES];
        snprintf(key, sizeof key, "/x%d/k", i);
        r = put(s, any_node(s), key, OBJECT_BYTES);
    }
    expect_outcome(s, r, NO_SPACE, "filling the store");
}

static void runaway_contain(struct scenario_run *s, bool rewrites)
{
    const char *scope = rewrites ? "/r/pods/bad/0" : "/r/pods/bad/";
    store_start(s);
    uint32_t leader = scenario_leader(s), behind = scenario_other(s, leader, leader);
    uint32_t node = prng_below(&s->rng, 2) ? leader : scenario_other(s, leader, behind);
    scenario_isolate(s, behind);
    const struct scenario_response *r = nullptr;
    for (int i = 0; i < OBJECTS_MAX && (!r || r->is_ok); i++) {
        char key[KEY_BYTES];
        snprintf(key, sizeof key, "/r/pods/bad/%d", rewrites ? 0 : i);
        r = put(s, node, key, OBJECT_BYTES);
        if (i % 4 == 0)
            expect_outcome(s, put(s, node, "/r/leases/node", 200), nullptr, "a bystander");
    }
    expect_outcome(s, r, NO_SPACE, "the runaway");
    expect_snapshot(s, behind);
    scenario_advance(s, 10'000); /* the allowance recovers */
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        scenario_expect(s,
                        quotas_of(s, i)->scope_count == 1 &&
                            quota_find(quotas_of(s, i), slice_of_text(scope), QUOTA_SCOPE),
                        "node %" PRIu32 " has the wrong scope", i);
    alarm_compare(s, SCOPED);
    leader_replace(s);
    alarm_compare(s, SCOPED);
    spread_fill(s);
    alarm_compare(s, EVERYTHING);
    leader_replace(s);
    alarm_compare(s, EVERYTHING);
    scenario_compact(s, any_node(s), prefix_delete(s, "/r/pods/bad/"));
    scenario_advance(s, ALARM_ENDS_MS);
    alarm_compare(s, CLEAR);
}

static void test_creator(struct scenario_run *s)
{
    runaway_contain(s, false);
}

static void test_rewriter(struct scenario_run *s)
{
    runaway_contain(s, true);
}

static void test_no_culprit(struct scenario_run *s)
{
    store_start(s);
    spread_fill(s);
    alarm_compare(s, EVERYTHING);
    if (scenario_has_failed(s))
        return;
    uint64_t used = node_used_bytes(sim_host_node(scenario_host(s, scenario_leader(s))));
    scenario_expect(s, used < STORE_QUOTA_BYTES / 100 * 105,
                    "the alarm waited for the margin to fill");
}

const struct scenario scenarios_of_quotas[] = {
    { "quota-model", "nested quotas behave like a model, through leader changes and a snapshot",
      test_model, .nodes = NODES },
    { "quota-overshoot", "a prefix exceeds its quota only by the writes in flight", test_overshoot,
      .nodes = NODES },
    { "quota-meters", "usage that is counted while clients write is exact", test_meters,
      .nodes = NODES },
    { "nospace-creator", "NOSPACE stops only the runaway's prefix, until the margin is full too",
      test_creator, .nodes = NODES, .is_long = true },
    { "nospace-rewriter", "likewise for a single key that is rewritten without pause",
      test_rewriter, .nodes = NODES, .is_long = true },
    { "nospace-no-culprit", "NOSPACE covers everything if no prefix stands out", test_no_culprit,
      .nodes = NODES, .is_long = true },
    {},
};

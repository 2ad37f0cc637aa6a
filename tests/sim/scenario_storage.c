/* Large values: their compression, the space that they leave behind, and ranges that are streamed.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "maintenance.pb-c.h"
#include "rpc.pb-c.h"
#include "rpc/http/grpc_codec.h"
#include "server/node/inspect.h"
#include "storage/store/access.h"
#include "storage/tree/key_internal.h"
#include "tests/sim/scenario.h"

enum { KEY_BYTES = 16, VALUE_BYTES_MAX = 60000, IN_FLIGHT = 8 };

/* Writes the keys "k0000" and so on. Their values have 16 different letters, and so shrink to
 * about half. Returns the last revision. */
static int64_t values_write(struct scenario_run *s, uint32_t node, int count, size_t value_bytes)
{
    static char value[VALUE_BYTES_MAX + 1];
    struct scenario_op *puts[IN_FLIGHT] = { NULL };
    int64_t revision = 0;
    for (int i = 0; i < count + IN_FLIGHT && !scenario_has_failed(s); i++) {
        struct scenario_op **put = &puts[i % IN_FLIGHT];
        if (*put && scenario_expect(s, scenario_await(s, *put)->is_ok, "a put failed"))
            revision = (*put)->response.revision;
        for (size_t at = 0; at < value_bytes && i < count; at++)
            value[at] = (char)('a' + prng_below(&s->rng, 16));
        value[value_bytes] = '\0';
        char key[KEY_BYTES];
        snprintf(key, sizeof key, "k%04d", i);
        *put = i < count ? scenario_begin_put(s, node, key, value) : NULL;
    }
    return revision;
}

static struct store *store_of(struct scenario_run *s, uint32_t node)
{
    return sim_host_inspect(scenario_host(s, node))->store;
}

/* Also flushes everything. */
static void defragment(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__DefragmentRequest r = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
    struct scenario_op *op =
        scenario_begin(s, node, "/etcdserverpb.Maintenance/Defragment", &r.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "defragment: %s", op->response.text);
}

/* ---- streamed ranges ---- */

/* The response is larger than the member's memory for responses, so it has to be streamed. */
enum { RANGE_KEYS = 200, RANGE_VALUE_BYTES = 20000, RESPONSES_BYTES_MAX = 3 << 20 };

static int64_t range_fill(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        scenario_host(s, i)->responses_bytes_max = RESPONSES_BYTES_MAX;
    scenario_start(s);
    return values_write(s, 0, RANGE_KEYS, RANGE_VALUE_BYTES);
}

/* Returns once the client has received the beginning of the response. */
static struct scenario_op *range_begin(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
    r.key = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'k' } };
    r.range_end = (ProtobufCBinaryData){ 1, (uint8_t[]){ 'l' } };
    struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.KV/Range", &r.base);
    while (!op->is_done && op->call.reply_size == 0 && !scenario_has_failed(s))
        scenario_advance_us(s, 10);
    scenario_expect(s, !op->is_done, "the range ended at once: %s", op->response.text);
    return op;
}

static void range_expect_whole(struct scenario_run *s, struct scenario_op *op)
{
    const struct scenario_response *a = scenario_await(s, op);
    scenario_expect(s, a->is_ok && a->count == RANGE_KEYS, "the range has %" PRId64 " keys: %s",
                    a->count, a->text);
}

static void range_expect_reset(struct scenario_run *s, struct scenario_op *op)
{
    const struct scenario_response *a = scenario_await(s, op);
    scenario_expect(s, op->call.outcome == SIM_NOT_SENT, "the range ended with \"%s\"", a->text);
    if (!scenario_has_failed(s))
        scenario_expect(s, op->call.reply_size - GRPC_PREFIX_BYTES < get_be32(op->call.reply + 1),
                        "the message is complete despite the error");
}

/* Deletes the last key and compacts through the leader, while a follower streams the range over a
 * slow link. */
static struct scenario_op *range_overtake(struct scenario_run *s, bool compacts_past_it)
{
    enum { SLOW_US = 200 * 1000 };
    uint32_t leader = scenario_leader(s);
    uint32_t reader = scenario_other(s, leader, leader);
    struct sim_link *link = sim_net_link(&s->sim->net, reader, s->sim->options.node_count);
    int64_t revision = scenario_put(s, leader, "k0199", "the last key");
    link->slow_us = SLOW_US;
    struct scenario_op *op = range_begin(s, reader);
    int64_t deleted = scenario_delete(s, leader, "k0199");
    int64_t compacted = compacts_past_it ? deleted : revision;
    scenario_compact(s, leader, compacted);
    while (!op->is_done && !scenario_has_failed(s) &&
           store_published(store_of(s, reader))->compacted_revision < revision)
        scenario_advance(s, 1);
    scenario_expect(s, !op->is_done, "the range ended before the compaction");
    link->slow_us = 0;
    return op;
}

static void test_range_compacted(struct scenario_run *s)
{
    range_fill(s);
    range_expect_whole(s, range_overtake(s, false));
    range_expect_whole(s, range_overtake(s, true));
    scenario_advance(s, SCENARIO_ELECTION_MS);
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++) {
        const struct store_state *state = store_published(store_of(s, i));
        scenario_expect(s, state->compacted_revision == state->revision, "a pin was not released");
    }
}

/* Puts a tombstone in the delta of the key index, or takes it out. */
static void tombstone_set(struct store *store, MDB_txn *txn, struct slice key, bool is_there)
{
    const struct kv_record record = { .key = key,
                                      .mod.main = store_published(store)->revision,
                                      .tombstone = true };
    struct key_tree_row_key row_key;
    uint8_t row[KEY_TREE_RECORD_ROW_BYTES_MAX];
    key_tree_row_key_encode(
        &(struct key_tree_fields){ .segment = key, .revision = record.mod.main }, &row_key);
    MDB_val k = key_tree_row_key_val(&row_key);
    MDB_val v = { key_tree_record_encode(key_tree_slice(&k), &record, row), row };
    MDB_dbi delta = store_handles(store).key.delta;
    int rc = is_there ? mdb_put(txn, delta, &k, &v, 0) : mdb_del(txn, delta, &k, NULL);
    ASSERT(rc == MDB_SUCCESS || rc == MDB_NOTFOUND);
}

/* Makes the keys of the latest revision change: exactly the last `count` of them are hidden. That
 * revision must have written none of them. */
static void keys_hide(struct scenario_run *s, size_t count)
{
    if (scenario_has_failed(s))
        return;
    struct store *store = store_of(s, 0);
    MDB_txn *txn;
    ASSERT(mdb_txn_begin(store_handles(store).env, NULL, 0, &txn) == MDB_SUCCESS);
    for (size_t i = 0; i < RANGE_KEYS; i++) {
        char key[KEY_BYTES];
        snprintf(key, sizeof key, "k%04zu", i);
        tombstone_set(store, txn, slice_of_text(key), i >= RANGE_KEYS - count);
    }
    ASSERT(mdb_txn_commit(txn) == MDB_SUCCESS);
}

/* The message's size has been sent, so a range that then shrinks or grows must not complete it. */
static void test_range_changed(struct scenario_run *s)
{
    static const struct {
        size_t hidden_before;
        size_t hidden_after;
    } changes[] = {
        { 0, 1 },              /* the last chunk is too short */
        { 1, 0 },              /* it is too long */
        { RANGE_KEYS / 4, 0 }, /* an earlier chunk is too long */
    };
    range_fill(s);
    scenario_put(s, 0, "another", "key");
    defragment(s, 0);
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        keys_hide(s, changes[i].hidden_before);
        struct scenario_op *op = range_begin(s, 0);
        keys_hide(s, changes[i].hidden_after);
        range_expect_reset(s, op);
    }
    range_expect_whole(s, range_begin(s, 0));
}

/* ---- space ---- */

/* Compressed values of several rows survive a power failure, and reach a member in a snapshot. */
static void test_compressed(struct scenario_run *s)
{
    enum { RAW_BYTES = RANGE_KEYS * RANGE_VALUE_BYTES };
    range_fill(s);
    uint32_t leader = scenario_leader(s);
    uint32_t absent = scenario_other(s, leader, leader);
    if (scenario_has_failed(s))
        return;
    sim_host_cut_power(scenario_host(s, absent));
    int64_t revision = 0;
    for (int round = 0; round < 3; round++)
        revision = values_write(s, leader, RANGE_KEYS, RANGE_VALUE_BYTES);
    scenario_compact(s, leader, revision);
    scenario_heal(s); /* compares the states */
    scenario_reconnect(s);
    scenario_expect(s, scenario_snapshots_received(s, absent) > 0, "no snapshot was sent");
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        defragment(s, i);
        range_expect_whole(s, range_begin(s, i));
        if (scenario_has_failed(s))
            return;
        uint64_t bytes = store_usage(store_of(s, i)).in_use_bytes;
        scenario_expect(s, bytes < RAW_BYTES, "node %" PRIu32 " uses %" PRIu64 " bytes", i, bytes);
    }
}

/* Nothing but time makes an idle member return the pages that a compaction has freed. */
static void test_auto_reclaim(struct scenario_run *s)
{
    enum { KEYS = 1200, SPARSE_BYTES = 32 << 20, SPARSE_MS = STORE_SPARSE_US / 1000 };
    scenario_host(s, 0)->memtable_bytes_max = 1 << 20;
    /* With the tiny slices of some seeds, the delete would outlast the client's timeout. */
    scenario_host(s, 0)->slices = (struct keyspace_slices)KEYSPACE_SLICES_DEFAULT;
    scenario_start(s);
    values_write(s, 0, KEYS, VALUE_BYTES_MAX);
    scenario_await(s, scenario_begin_delete(s, 0, "k0001", "l"));
    scenario_compact(s, 0, scenario_put(s, 0, "other", "value"));
    for (int half = 1; half <= 2 && !scenario_has_failed(s); half++) {
        scenario_advance(s, SPARSE_MS / 2 + 10 * 1000);
        uint64_t bytes = store_usage(store_of(s, 0)).file_bytes;
        scenario_expect(s, half == 1 ? bytes > SPARSE_BYTES : bytes < SPARSE_BYTES / 8,
                        "the file has %" PRIu64 " bytes after %d/2 of the delay", bytes, half);
    }
    sim_host_cut_power(scenario_host(s, 0));
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_expect(s, scenario_get(s, 0, "k0000").count == 1, "the remaining key is missing");
}

/* The documented way out of NOSPACE is a script that defragments and disarms without a pause. */
static void test_disarm(struct scenario_run *s)
{
    enum { LOW_BYTES = 50 << 20, MUCH_BYTES = 200 << 20 };
    struct sim_host *h = scenario_host(s, 0);
    h->disk_space_bytes = LOW_BYTES;
    scenario_start(s);
    scenario_advance(s, 2000 + prng_below(&s->rng, 1000));
    defragment(s, 0); /* it ends although the disk stays low */
    scenario_expect(s, !scenario_await(s, scenario_begin_put(s, 0, "k", "v"))->is_ok,
                    "no alarm was raised");
    if (scenario_has_failed(s))
        return;
    h->disk_space_bytes = MUCH_BYTES; /* as if the defragmentation had freed it */
    defragment(s, 0);
    Etcdserverpb__AlarmRequest disarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    disarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    disarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    disarm.memberid = node_status(sim_host_node(h)).member_id;
    scenario_await(s, scenario_begin(s, 0, "/etcdserverpb.Maintenance/Alarm", &disarm.base));
    scenario_advance(s, 1000);
    scenario_put(s, 0, "k", "v");
}

/* The writers could fill a memtable many times over while compaction removes as many rows. */
static void test_compaction_under_load(struct scenario_run *s)
{
    enum { NODES = 3, ROUNDS = 80, WRITERS = 200, BACKLOG_MAX = 4000 };
    for (uint32_t i = 0; i < NODES; i++) {
        scenario_host(s, i)->compact_rows_max = 20;
        scenario_host(s, i)->memtable_bytes_max = 32 << 10;
    }
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    for (int round = 0; round < ROUNDS && !scenario_has_failed(s); round++) {
        struct scenario_op *ops[WRITERS];
        for (int i = 0; i < WRITERS; i++) {
            char key[KEY_BYTES];
            snprintf(key, sizeof key, "k%04d", i);
            ops[i] = scenario_begin_put(s, leader, key, "value");
        }
        for (int i = 0; i < WRITERS; i++)
            scenario_expect(s, scenario_await(s, ops[i])->is_ok, "a paced write has failed");
        scenario_await(
            s, scenario_begin_compact(s, leader, scenario_await(s, ops[0])->revision, false));
        for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
            uint64_t backlog = node_counters(sim_host_node(scenario_host(s, i))).compaction_backlog;
            scenario_expect(s, backlog < BACKLOG_MAX,
                            "node %u has yet to remove %" PRIu64 " revisions", i, backlog);
        }
    }
}

static void test_memtable_grows(struct scenario_run *s)
{
    enum { KEYS = 3000, VALUE_BYTES = 50 };
    s->sim->options.segment_bytes = 4 << 20; /* or the journal would cause the flushes */
    for (uint32_t i = 0; i < 3; i++) {
        scenario_host(s, i)->memtable_bytes_max = 32 << 10;
        scenario_host(s, i)->memtable_growth_bytes = i == 0 ? 1 << 20 : 0;
    }
    scenario_start(s);
    for (int round = 0; round < 2; round++)
        values_write(s, scenario_leader(s), KEYS, VALUE_BYTES);
    if (scenario_has_failed(s))
        return;
    uint64_t grown = node_counters(sim_host_node(scenario_host(s, 0))).flushes;
    uint64_t fixed = node_counters(sim_host_node(scenario_host(s, 1))).flushes;
    scenario_expect(s, 2 * grown < fixed, "%" PRIu64 " flushes instead of %" PRIu64, grown, fixed);
}

static void test_window_shrinks(struct scenario_run *s)
{
    enum { KEYS = 9000 };
    struct sim_host *h = scenario_host(s, 0);
    s->sim->options.segment_bytes = 16 << 20;
    h->memtable_bytes_max = 32 << 20;
    h->window_entries_max = 1 << 16;
    scenario_start(s);
    values_write(s, 0, KEYS, 1);
    sim_host_cut_power(h);
    h->window_entries_max = 1 << 13;
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_expect(s, scenario_get(s, 0, "k8999").count == 1, "the last key is missing");
}

const struct scenario scenarios_of_storage[] = {
    { "window-shrinks", "a member replays a journal that it wrote with more memory",
      test_window_shrinks, .nodes = 1 },
    { "memtable-grows", "a member with a large key tree flushes less often", test_memtable_grows,
      .nodes = 3 },
    { "compaction-under-load", "the backlog of compaction stays bounded under saturating writes",
      test_compaction_under_load, .nodes = 3 },
    { "range-compacted", "a streamed range survives a compaction", test_range_compacted,
      .nodes = 3 },
    { "range-changed", "a streamed range that changes is never completed", test_range_changed,
      .nodes = 1 },
    { "compressed-values", "compressed values survive a power failure and a snapshot",
      test_compressed, .nodes = 3 },
    { "auto-reclaim", "free pages are returned to the filesystem after a delay", test_auto_reclaim,
      .nodes = 1 },
    { "defrag-disarm", "NOSPACE stays off if it is disarmed right after a defragmentation",
      test_disarm, .nodes = 1 },
    { 0 },
};

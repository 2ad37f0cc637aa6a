/* A delete that later entries overtake must produce the same state as one that they wait for. This
 * must hold at every index, regardless of the delete's progress, concurrent flushes and crashes. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/assert.h"
#include "maintenance.pb-c.h"
#include "tests/support/command_maker.h"
#include "tests/support/counts_check.h"
#include "tests/support/machine_rig.h"

enum { KEYS = 24, ENTRIES = 400, LEASES = 3 };

static struct machine_rig rig;   /* runs deletes in the background */
static struct machine_rig plain; /* applies entries strictly in order */

static void setup(void)
{
    machine_rig_init(&rig);
    machine_rig_init(&plain);
    machine_rig_flush(&rig); /* so that a crash does not roll back the feature level */
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1 });
}

static void done(void)
{
    machine_rig_done(&rig);
    machine_rig_done(&plain);
}

TestSuite(background_delete, .init = setup, .fini = done);

/* ---- commands ---- */

static Holdfastpb__Command *alarm_of(struct arena *a)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    c->alarm = arena_alloc(a, sizeof *c->alarm);
    holdfastpb__alarm_change__init(c->alarm);
    c->alarm->member_id = 1;
    c->alarm->type = MACHINE_ALARM_CORRUPT;
    c->alarm->is_on = true;
    return c;
}

static const char *key_of(struct arena *a, uint64_t number)
{
    char *text = arena_alloc(a, 8);
    cr_assert_not_null(text);
    snprintf(text, 8, "k%02u", (unsigned)(number % 100));
    return text;
}

/* Attaches every other key, so that the keys of different leases interleave. */
static Holdfastpb__Command *attach_of(struct arena *a, uint64_t first, int64_t lease)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    c->txn = make_txn_empty(a);
    for (uint64_t i = first; i < KEYS + first; i += 2) {
        make_op *put = make_op_put(a, key_of(a, i), "v");
        put->request_put->lease = lease;
        make_then(a, c->txn, put);
    }
    return c;
}

static Holdfastpb__Command *any_command(struct arena *a, struct prng *prng, int64_t revision)
{
    uint64_t first = prng_below(prng, KEYS);
    uint64_t end = first + 1 + prng_below(prng, KEYS / 2);
    const char *key = key_of(a, first);
    int64_t lease = 1 + (int64_t)prng_below(prng, LEASES);
    switch (prng_below(prng, 21)) {
    case 0:
    case 1:
        return delete_of(a, key, key_of(a, end));
    case 2:
        return delete_of(a, key, NULL);
    case 3:
        return txn_of(a, make_op_delete(a, key, key_of(a, end)), make_op_put(a, key, "no"));
    case 4:
        return txn_of(a, make_op_range(a, key, key_of(a, end)), make_op_put(a, key, "no"));
    case 5:
        return grant_of(a, lease);
    case 6:
        return revoke_of(a, lease);
    case 7:
    case 8:
        return put_of(a, key, lease);
    case 9:
        return compaction_of(a, revision - (int64_t)prng_below(prng, 8));
    case 10:
    case 11:
        return grant_of(a, lease);
    case 12:
    case 13:
        return attach_of(a, first, lease);
    case 14:
        return revoke_also(revoke_of(a, lease), 1 + lease % LEASES);
    default:
        return put_of(a, key, 0);
    }
}

/* ---- execution ---- */

static enum machine_err continue_delete(struct command_reply *reply)
{
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    enum machine_err err = machine_continue_background_delete(rig.machine, reply);
    machine_batch_end(rig.machine);
    return err;
}

static void finish_delete(void)
{
    enum machine_err err = MACHINE_MORE;
    while (err == MACHINE_MORE)
        err = continue_delete(NULL);
    if (err == MACHINE_FLUSH)
        machine_rig_flush(&rig);
    else
        cr_assert_eq(err, MACHINE_OK);
}

static void start_delete(const char *key, const char *end)
{
    cr_assert_eq(machine_rig_slice(&rig, delete_of(&rig.arena, key, end), NULL), MACHINE_MORE);
    cr_assert(machine_start_background_delete(rig.machine));
    cr_assert(machine_has_background_delete(rig.machine));
}

static uint64_t keys_hash(struct machine_rig *r, const struct machine_state *at)
{
    struct kv_view *view;
    uint64_t hash;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    cr_assert_eq(kv_view_hash(view, at->compact_revision, at->revision, NULL, &hash), KV_OK);
    kv_view_close(view);
    return hash;
}

static void fill(struct machine_rig *r, int count)
{
    for (int i = 0; i < count; i++)
        cr_assert_eq(machine_rig_put(r, make_put(&r->arena, key_of(&r->arena, (uint64_t)i), "v")),
                     ETCD_OK);
}

/* ---- a single delete ---- */

Test(background_delete, becomes_visible_when_it_completes)
{
    fill(&rig, 5);
    int64_t before = machine_state(rig.machine)->revision;
    start_delete("k00", "k05");
    cr_assert_eq(machine_rig_apply(&rig, put_of(&rig.arena, "other", 0), NULL), MACHINE_OK);
    cr_assert_eq(machine_newest(rig.machine)->revision, before + 2);
    cr_assert_eq(machine_state(rig.machine)->revision, before);
    cr_assert_eq(keyspace_state(rig.keyspace)->revision, before + 2);
    cr_assert_eq(keyspace_gapless(rig.keyspace)->revision, before);
    cr_assert_str_eq(machine_rig_value(&rig, "k00"), "v");
    struct command_reply reply = { .arena = &rig.arena };
    while (continue_delete(&reply) == MACHINE_MORE)
        cr_assert_eq(machine_state(rig.machine)->revision, before);
    cr_assert_eq(reply.delete_range->deleted, 5);
    cr_assert_eq(reply.delete_range->header->revision, before + 1);
    cr_assert_eq(machine_state(rig.machine)->revision, before + 2);
    cr_assert_null(machine_rig_value(&rig, "k00"));
    cr_assert_str_eq(machine_rig_value(&rig, "other"), "v");
}

Test(background_delete, becomes_visible_after_a_flush_if_it_spilled)
{
    fill(&rig, 5);
    int64_t before = machine_state(rig.machine)->revision;
    start_delete("k00", "k05");
    machine_rig_flush(&rig);
    cr_assert_eq(machine_rig_apply(&rig, put_of(&rig.arena, "other", 0), NULL), MACHINE_OK);
    enum machine_err err;
    while ((err = continue_delete(NULL)) == MACHINE_MORE)
        machine_rig_flush(&rig);
    cr_assert_eq(err, MACHINE_FLUSH);
    cr_assert_eq(machine_state(rig.machine)->revision, before);
    cr_assert(machine_wants_flush(rig.machine));
    machine_rig_flush(&rig);
    cr_assert_eq(machine_state(rig.machine)->revision, before + 2);
    cr_assert_eq(store_published(rig.store.store)->revision, before + 1,
                 "entries that overtook the delete are not flushed with it");
}

Test(background_delete, is_not_started_for_a_short_delete)
{
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 5 });
    fill(&rig, 5);
    cr_assert_eq(machine_rig_slice(&rig, delete_of(&rig.arena, "k00", "k05"), NULL), MACHINE_MORE);
    cr_assert_not(machine_start_background_delete(rig.machine));
}

/* Skipping many tombstones also takes time. */
Test(background_delete, is_started_after_many_slices)
{
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1000 });
    fill(&rig, 24);
    const Holdfastpb__Command *command = delete_of(&rig.arena, "k00", "k24");
    int slices = 1;
    cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
    for (; !machine_start_background_delete(rig.machine); slices++)
        cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
    cr_assert_eq(slices, 16);
    finish_delete();
    cr_assert_null(machine_rig_value(&rig, "k23"));
}

/* Only one background delete runs at a time. The next can start as soon as the first finishes. */
Test(background_delete, is_started_once_the_previous_one_finishes)
{
    fill(&rig, 40);
    start_delete("k00", "k05");
    const Holdfastpb__Command *next = delete_of(&rig.arena, "k05", "k40");
    for (int slices = 0; slices < 20; slices++) {
        cr_assert_eq(machine_rig_slice(&rig, next, NULL), MACHINE_MORE);
        cr_assert_not(machine_start_background_delete(rig.machine));
    }
    finish_delete();
    machine_rig_flush(&rig);
    cr_assert_eq(machine_rig_slice(&rig, next, NULL), MACHINE_MORE);
    cr_assert(machine_start_background_delete(rig.machine));
    finish_delete();
    cr_assert_null(machine_rig_value(&rig, "k39"));
}

Test(background_delete, finishes_when_only_tombstones_remain)
{
    enum { KEYS_EACH = 100 };
    for (int i = 0; i < KEYS_EACH; i++)
        cr_assert_eq(
            machine_rig_put(&rig, make_put(&rig.arena, key_of(&rig.arena, (uint64_t)i), "v")),
            ETCD_OK);
    int64_t deleted;
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1000 });
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, "k01", "l"), &deleted), ETCD_OK);
    const Holdfastpb__Command *command = delete_of(&rig.arena, "k", "l");
    cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
    cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_OK);
}

/* The member does not abort. The cluster detects the hash mismatch and isolates it. */
Test(background_delete, a_miscount_changes_the_state_hash)
{
    fill(&rig, 5);
    fill(&plain, 5);
    const Holdfastpb__Command *command = delete_of(&rig.arena, "k00", "k05");
    cr_assert_eq(machine_rig_apply(&plain, command, NULL), MACHINE_OK);
    cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
    rig.keyspace->background_delete.total++;
    cr_assert(machine_start_background_delete(rig.machine));
    finish_delete();
    cr_assert_null(machine_rig_value(&rig, "k04"));
    cr_assert_neq(machine_state(rig.machine)->state_hash, machine_state(plain.machine)->state_hash);
}

/* ---- conflicts ---- */

Test(background_delete, blocks_only_conflicting_entries)
{
    struct arena *a = &rig.arena;
    make_txn *compares = make_txn_empty(a);
    make_if(a, compares, "k03", ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION, 0);
    Holdfastpb__Command *compare = command_new(a);
    compare->command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    compare->txn = compares;
    make_op *far = make_op_put(a, "a", "v");
    const struct {
        const char *what;
        Holdfastpb__Command *command;
        enum machine_err expected;
        const char *user;
    } rows[] = {
        { "a key in the range", put_of(a, "k03", 0), MACHINE_WAITS, "" },
        { "its first key", put_of(a, "k02", 0), MACHINE_WAITS, "" },
        { "a compare", compare, MACHINE_WAITS, "" },
        { "a range that spans its end", txn_of(a, make_op_range(a, "k04", "k09"), far),
          MACHINE_WAITS, "" },
        { "the other branch", txn_of(a, far, make_op_put(a, "k03", "v")), MACHINE_WAITS, "" },
        { "a range that covers everything", delete_of(a, "a", MAKE_NO_END), MACHINE_WAITS, "" },
        { "a compaction at its revision", compaction_of(a, 9), MACHINE_WAITS, "" },
        { "the key after the range", put_of(a, "k05", 0), MACHINE_OK, "" },
        { "the key before the range", put_of(a, "k01", 0), MACHINE_OK, "" },
        { "a range up to its start", delete_of(a, "a", "k02"), MACHINE_OK, "" },
        { "a range from its end", txn_of(a, make_op_range(a, "k05", MAKE_NO_END), far), MACHINE_OK,
          "" },
        { "a new lease", grant_of(a, 2), MACHINE_OK, "" },
        { "a user's put with the lease of a deleted key", put_of(a, "a", 1), MACHINE_OK, "alice" },
        { "a revoke of that lease", revoke_of(a, 1), MACHINE_OK, "" },
        { "a compaction at an earlier revision", compaction_of(a, 8), MACHINE_OK, "" },
        { "an alarm", alarm_of(a), MACHINE_OK, "" },
    };
    fill(&rig, 6);
    cr_assert_eq(machine_rig_apply(&rig, grant_of(a, 1), NULL), MACHINE_OK);
    cr_assert_eq(machine_rig_apply(&rig, put_of(a, "k04", 1), NULL), MACHINE_OK);
    start_delete("k02", "k05");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        rig.user = rows[i].user;
        uint64_t before = machine_newest(rig.machine)->applied.index;
        enum machine_err err;
        while ((err = machine_rig_slice(&rig, rows[i].command, NULL)) == MACHINE_MORE) {
        }
        cr_assert_eq(err, rows[i].expected, "%s", rows[i].what);
        cr_assert_eq(machine_newest(rig.machine)->applied.index, before + (err == MACHINE_OK));
    }
    rig.user = "";
    finish_delete();
    cr_assert_eq(machine_rig_apply(&rig, rows[0].command, NULL), MACHINE_OK);
    cr_assert_str_eq(machine_rig_value(&rig, "k03"), "v");
}

/* A flush between two slices makes the keys deleted so far visible again, because the store has not
 * published the delete yet. The revoke must not delete such a key a second time. */
Test(background_delete, is_overtaken_by_a_revoke_that_takes_several_slices)
{
    enum { ATTACHED = 2 * KEYSPACE_REVOKE_SLICE_KEYS };
    struct machine_rig *rigs[] = { &rig, &plain };
    for (size_t r = 0; r < 2; r++) {
        struct arena *a = &rigs[r]->arena;
        cr_assert_eq(machine_rig_apply(rigs[r], grant_of(a, 1), NULL), MACHINE_OK);
        for (uint64_t i = 0; i < ATTACHED; i++) {
            char key[8];
            snprintf(key, sizeof key, "a%03u", (unsigned)i);
            cr_assert_eq(machine_rig_apply(rigs[r], put_of(a, key, 1), NULL), MACHINE_OK);
        }
        cr_assert_eq(machine_rig_apply(rigs[r], put_of(a, "k00", 1), NULL), MACHINE_OK);
        cr_assert_eq(machine_rig_apply(rigs[r], put_of(a, "k01", 0), NULL), MACHINE_OK);
    }
    cr_assert_eq(machine_rig_apply(&plain, delete_of(&plain.arena, "k", "l"), NULL), MACHINE_OK);
    cr_assert_eq(machine_rig_apply(&plain, revoke_of(&plain.arena, 1), NULL), MACHINE_OK);
    start_delete("k", "l"); /* k00 is deleted */
    cr_assert_eq(machine_rig_slice(&rig, revoke_of(&rig.arena, 1), NULL), MACHINE_MORE);
    machine_rig_flush(&rig);
    cr_assert_eq(machine_rig_apply(&rig, revoke_of(&rig.arena, 1), NULL), MACHINE_OK);
    cr_assert_eq(machine_state_hash(machine_newest(rig.machine)),
                 machine_state_hash(machine_newest(plain.machine)));
    finish_delete();
    cr_assert_eq(keys_hash(&rig, machine_state(rig.machine)),
                 keys_hash(&plain, machine_state(plain.machine)));
}

/* A flush publishes the state from before the delete, so it needs the membership from that
 * point. */
Test(background_delete, is_flushed_with_the_preceding_membership)
{
    struct membership_member added = { .id = 7, .name = "late", .roles = RAFT_VOTER };
    struct slice before, later;
    fill(&rig, 5);
    cr_assert(machine_flush_membership(rig.machine, &rig.arena, &before));
    start_delete("k00", "k05");
    cr_assert_eq(membership_put(&rig.membership, &added), MEMBERSHIP_OK);
    cr_assert(machine_flush_membership(rig.machine, &rig.arena, &later));
    cr_assert(slice_equal(before, later));
    finish_delete();
    machine_rig_flush(&rig);
    cr_assert(machine_flush_membership(rig.machine, &rig.arena, &later));
    cr_assert_not(slice_equal(before, later));
}

static bool must_wait(const ProtobufCMessage *request)
{
    struct keyspace_read read;
    enum keyspace_read_status status = keyspace_read_begin(rig.keyspace, request, &read);
    if (status == KEYSPACE_READ_WAIT)
        return true;
    cr_assert_eq(status, KEYSPACE_READ_OK);
    cr_assert_eq(read.revision, machine_newest(rig.machine)->revision);
    kv_view_close(read.view);
    return false;
}

static bool hash_must_wait(int64_t revision)
{
    Etcdserverpb__HashKVRequest r = ETCDSERVERPB__HASH_KVREQUEST__INIT;
    r.revision = revision;
    return must_wait(&r.base);
}

static bool hides(const char *key, const char *end, int64_t revision)
{
    Etcdserverpb__RangeRequest *r = make_range(&rig.arena, key, end);
    r->revision = revision;
    make_txn *txn = make_txn_empty(&rig.arena);
    make_then(&rig.arena, txn, make_op_range(&rig.arena, key, end));
    if (revision == 0)
        cr_assert_eq(must_wait(&txn->base), must_wait(&r->base));
    return must_wait(&r->base);
}

Test(background_delete, hides_its_keys_from_reads_of_newer_revisions)
{
    fill(&rig, 6);
    int64_t before = machine_state(rig.machine)->revision;
    cr_assert_not(hides("k03", NULL, 0));
    start_delete("k02", "k05");
    cr_assert(hides("k03", NULL, 0));
    cr_assert(hides("a", MAKE_NO_END, 0));
    cr_assert(hides("k03", NULL, before + 1));
    cr_assert_not(hides("k03", NULL, before));
    cr_assert_not(hides("k05", NULL, 0));
    cr_assert_not(hides("k05", MAKE_NO_END, 0));
    cr_assert(hash_must_wait(0));
    cr_assert_not(hash_must_wait(before));
    cr_assert_not(must_wait(NULL));
    finish_delete();
    cr_assert_not(hides("k03", NULL, 0));
    cr_assert_not(hash_must_wait(0));
}

/* ---- random interleavings ---- */

static struct {
    Holdfastpb__Command *command;
    uint64_t hash;    /* state hash after the entry */
    int64_t revision; /* revision after the entry */
} entries[1 + ENTRIES];

static void entries_make(struct arena *a, struct prng *prng)
{
    for (size_t i = 1; i <= ENTRIES; i++) {
        entries[i].command = any_command(a, prng, machine_state(plain.machine)->revision);
        cr_assert_eq(machine_rig_apply(&plain, entries[i].command, NULL), MACHINE_OK);
        entries[i].hash = machine_state_hash(machine_state(plain.machine));
        entries[i].revision = machine_state(plain.machine)->revision;
    }
}

static void crash(void)
{
    machine_rig_crash(&rig);
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1 });
}

static bool may_flush(void)
{
    const struct machine *m = rig.machine;
    return !machine_has_partial_entry(m) || machine_wants_flush(m) || machine_may_spill(m);
}

static void apply_next(struct prng *prng)
{
    uint64_t index = machine_newest(rig.machine)->applied.index + 1;
    enum machine_err err = machine_rig_slice(&rig, entries[index].command, NULL);
    if (err == MACHINE_MORE) {
        if (prng_below(prng, 4) != 0)
            IGNORE(machine_start_background_delete(rig.machine), "the entry may not be a delete");
        return;
    }
    if (err == MACHINE_WAITS && !machine_has_background_delete(rig.machine))
        machine_rig_flush(&rig);
    if (err == MACHINE_FLUSH)
        machine_rig_flush(&rig);
    else if (err != MACHINE_WAITS)
        cr_assert_eq(err, MACHINE_OK);
    else
        return;
    const struct machine_state *newest = machine_newest(rig.machine);
    cr_assert_eq(newest->applied.index, index);
    cr_assert_eq(machine_state_hash(newest), entries[index].hash, "after %zu", (size_t)index);
    cr_assert_eq(newest->revision, entries[index].revision);
}

static void expect_visible(void)
{
    const struct machine_state *visible = machine_state(rig.machine);
    cr_assert_eq(keyspace_gapless(rig.keyspace)->revision, visible->revision);
    if (visible->applied.index == 0)
        return;
    cr_assert_eq(visible->revision, entries[visible->applied.index].revision);
    cr_assert_eq(machine_state_hash(visible), entries[visible->applied.index].hash);
    cr_assert_eq(keys_hash(&rig, visible), keys_hash(&plain, visible));
}

static void expect_flushed(void)
{
    struct error error;
    uint64_t index = store_published(rig.store.store)->applied.index;
    cr_assert(count_tree_is_valid(rig.store.store, &error), "%s", error.message);
    if (index > 0) {
        struct machine_state state = machine_state_of(store_published(rig.store.store));
        cr_assert_eq(machine_state_hash(&state), entries[index].hash);
        cr_assert_eq(state.revision, entries[index].revision);
    }
}

static void run(uint64_t seed)
{
    struct prng prng = prng_seeded(seed);
    struct arena commands;
    size_t overtaken = 0;
    size_t overtaken_revokes = 0;
    arena_init(&commands, 64 << 20);
    entries_make(&commands, &prng);
    for (int crashes = 6; machine_state(rig.machine)->applied.index < ENTRIES;) {
        bool deletes = machine_has_background_delete(rig.machine);
        bool is_next = machine_newest(rig.machine)->applied.index < ENTRIES;
        if (deletes && (!is_next || prng_below(&prng, 3) == 0))
            IGNORE(continue_delete(NULL), "the state shows when it has finished");
        else if (is_next)
            apply_next(&prng);
        else if (!deletes)
            machine_rig_flush(&rig);
        overtaken += deletes;
        overtaken_revokes += deletes && rig.keyspace->background_delete.lease_count > 0;
        if (prng_below(&prng, 8) == 0 && may_flush()) {
            machine_rig_flush(&rig);
            expect_flushed();
        }
        if (prng_below(&prng, 16) == 0)
            expect_visible();
        if (crashes > 0 && prng_below(&prng, 200) == 0) {
            crash();
            crashes--;
        }
    }
    expect_visible();
    cr_assert_gt(overtaken, ENTRIES / 20, "too few deletes were overtaken");
    cr_assert_gt(overtaken_revokes, 0, "no revocation was overtaken");
    arena_done(&commands);
}

Test(background_delete, slow_produces_the_same_state_whatever_overtakes_it)
{
    for (uint64_t seed = 7; seed <= 26; seed++) {
        run(seed);
        done();
        setup();
    }
}

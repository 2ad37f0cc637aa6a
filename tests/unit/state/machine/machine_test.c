#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>

#include "tests/support/counts_check.h"
#include "tests/support/machine_rig.h"

static struct machine_rig rig;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(machine, .init = setup, .fini = done);

static int64_t revision(void)
{
    return machine_state(rig.machine)->revision;
}

static uint64_t hash_of(const struct machine_rig *r)
{
    return machine_state_hash(machine_state(r->machine));
}

static enum etcd_error put(const char *key, const char *value)
{
    return machine_rig_put(&rig, make_put(&rig.arena, key, value));
}

static int64_t del(const char *key, const char *end)
{
    int64_t deleted = -1;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, key, end), &deleted), ETCD_OK);
    return deleted;
}

static const char *numbered_key(struct machine_rig *r, int i)
{
    char *key = arena_alloc(&r->arena, 32);
    snprintf(key, 32, "k%05d", i);
    return key;
}

static void fill(struct machine_rig *r, int count)
{
    for (int i = 0; i < count; i++)
        cr_assert_eq(machine_rig_put(r, make_put(&r->arena, numbered_key(r, i), "v")), ETCD_OK);
}

/* ---- deletes ---- */

static Holdfastpb__Command *delete_command(struct machine_rig *r, bool prev_kv)
{
    Holdfastpb__Command *command = arena_alloc(&r->arena, sizeof *command);
    holdfastpb__command__init(command);
    command->command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    command->delete_range = make_delete(&r->arena, "k", "l");
    command->delete_range->prev_kv = prev_kv;
    return command;
}

Test(machine, a_large_delete_runs_in_slices_and_becomes_visible_at_the_end)
{
    enum { KEYS = 1777 };
    fill(&rig, KEYS);
    machine_rig_flush(&rig);
    int64_t before = revision();
    Holdfastpb__Command *command = delete_command(&rig, true);
    struct command_reply reply = { .arena = &rig.arena };
    int slices = 0;
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, command, &reply)) == MACHINE_MORE) {
        slices++;
        cr_assert_eq(revision(), before);
        cr_assert_str_eq(machine_rig_value(&rig, "k00000"), "v",
                         "visible until the delete completes");
    }
    cr_assert_eq(err, MACHINE_OK);
    cr_assert_geq(slices, 3);
    cr_assert_eq(reply.error, ETCD_OK);
    cr_assert_eq(reply.delete_range->deleted, KEYS);
    cr_assert_eq(reply.delete_range->n_prev_kvs, KEYS);
    for (int i = 0; i < KEYS; i++) {
        const Mvccpb__KeyValue *kv = reply.delete_range->prev_kvs[i];
        cr_assert(slice_equal(slice_of_pb(kv->key), slice_of_text(numbered_key(&rig, i))));
        cr_assert(slice_equal(slice_of_pb(kv->value), slice_of_text("v")));
        cr_assert_eq(kv->mod_revision, i + 2);
    }
    cr_assert_eq(revision(), before + 1);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k01776"));
}

/* The arena fills up in the middle of the first slice. Later slices must not keep writing to an
 * array that could not grow. */
Test(machine, previous_values_that_do_not_fit_are_deferred)
{
    for (size_t bytes = 4096; bytes <= 1 << 20; bytes += 14000) {
        struct machine_rig other;
        machine_rig_init(&other);
        fill(&other, 1100);
        struct arena small;
        arena_init(&small, bytes);
        struct command_reply reply = { .arena = &small };
        cr_assert_eq(machine_rig_apply(&other, delete_command(&other, true), &reply), MACHINE_OK);
        cr_assert_eq(reply.error, ETCD_OK);
        cr_assert_eq(reply.delete_range->n_prev_kvs, reply.deferred.count > 0 ? 0 : 1100);
        cr_assert_null(machine_rig_value(&other, "k01099"));
        bool was_immediate = reply.deferred.count == 0;
        arena_done(&small);
        machine_rig_done(&other);
        if (was_immediate)
            return;
    }
    cr_assert(false, "a megabyte is enough for all of them");
}

Test(machine, a_client_may_cancel_between_slices)
{
    fill(&rig, 1777);
    struct arena callers;
    arena_init(&callers, 1 << 20);
    struct command_reply reply = { .arena = &callers };
    Holdfastpb__Command *command = delete_command(&rig, true);
    cr_assert_eq(machine_rig_slice(&rig, command, &reply), MACHINE_MORE);
    arena_done(&callers); /* cancellation frees the response memory */
    cr_assert_eq(machine_rig_apply(&rig, command, NULL), MACHINE_OK);
    cr_assert_eq(del("k", "l"), 0);
    cr_assert_eq(put("k1", "v"), ETCD_OK);
    cr_assert_eq(del("k", "l"), 1, "no state is left over from the slices");
}

Test(machine, a_client_that_attaches_between_slices_gets_no_partial_response)
{
    fill(&rig, 1777);
    Holdfastpb__Command *command = delete_command(&rig, true);
    cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
    cr_assert(reply.deferred.count > 0);
    cr_assert_eq(reply.delete_range->n_prev_kvs, 0);
}

/* ---- entries that spill ---- */

enum { MANY = 2600 };

/* The last put is flushed together with the first spill of a delete. */
static void fill_many(struct machine_rig *r)
{
    fill(r, MANY);
    machine_rig_flush(r);
    fill(r, 1);
}

/* Applies the command, with a flush after each slice. */
static void apply_with_spills(struct machine_rig *r, const Holdfastpb__Command *command,
                              struct command_reply *reply)
{
    int64_t before = machine_state(r->machine)->revision;
    enum machine_err err;
    while ((err = machine_rig_slice(r, command, reply)) == MACHINE_MORE) {
        machine_rig_flush(r);
        cr_assert_eq(machine_state(r->machine)->revision, before);
        cr_assert_str_eq(machine_rig_value(r, "k00000"), "v", "visible until the delete completes");
    }
    cr_assert_eq(err, MACHINE_FLUSH);
    cr_assert_str_eq(machine_rig_value(r, "k00000"), "v");
    machine_rig_flush(r);
    cr_assert_not(machine_has_partial_entry(r->machine));
}

static uint64_t hash_of_keys(struct machine_rig *r)
{
    struct kv_view *view;
    uint64_t hash;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    cr_assert_eq(kv_view_hash(view, 0, machine_state(r->machine)->revision, NULL, &hash), KV_OK);
    kv_view_close(view);
    return hash;
}

static void expect_equal(struct machine_rig *a, struct machine_rig *b)
{
    struct error error;
    cr_assert_eq(machine_state(a->machine)->applied.index,
                 machine_state(b->machine)->applied.index);
    cr_assert_eq(machine_state(a->machine)->revision, machine_state(b->machine)->revision);
    cr_assert_eq(machine_state_hash(machine_state(a->machine)),
                 machine_state_hash(machine_state(b->machine)));
    cr_assert_eq(hash_of_keys(a), hash_of_keys(b));
    cr_assert(count_tree_is_valid(a->store.store, &error), "%s", error.message);
}

Test(machine, a_spilled_delete_becomes_visible_at_the_end)
{
    struct machine_rig other;
    machine_rig_init(&other);
    fill_many(&rig);
    fill_many(&other);
    struct command_reply reply = { .arena = &rig.arena };
    apply_with_spills(&rig, delete_command(&rig, false), &reply);
    cr_assert_eq(reply.delete_range->deleted, MANY);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k02599"));
    cr_assert_eq(machine_rig_apply(&other, delete_command(&other, false), NULL), MACHINE_OK);
    expect_equal(&rig, &other);
    cr_assert_eq(put("k00007", "again"), ETCD_OK);
    cr_assert_eq(del("k", "l"), 1);
    machine_rig_done(&other);
}

/* Crashes after each spill. The entry is reapplied from the start, on top of the rows that its
 * spills left. */
Test(machine, a_crash_between_spills_does_not_change_the_result)
{
    struct machine_rig other;
    machine_rig_init(&other);
    fill_many(&rig);
    fill_many(&other);
    Holdfastpb__Command *command = delete_command(&rig, false);
    for (int spills = 1; spills <= MANY / 500; spills++) {
        for (int i = 0; i < spills; i++) {
            cr_assert_eq(machine_rig_slice(&rig, command, NULL), MACHINE_MORE);
            machine_rig_flush(&rig);
        }
        machine_rig_crash(&rig);
        cr_assert_str_eq(machine_rig_value(&rig, "k00000"), "v");
        struct error error;
        cr_assert(count_tree_is_valid(rig.store.store, &error), "%s", error.message);
    }
    apply_with_spills(&rig, command, NULL);
    cr_assert_eq(machine_rig_apply(&other, command, NULL), MACHINE_OK);
    expect_equal(&rig, &other);
    machine_rig_done(&other);
}

Test(machine, a_delete_that_finds_nothing_can_also_spill)
{
    fill_many(&rig);
    Holdfastpb__Command *command = delete_command(&rig, false);
    cr_assert_eq(machine_rig_apply(&rig, command, NULL), MACHINE_OK);
    int64_t before = revision();
    while (machine_rig_slice(&rig, command, NULL) == MACHINE_MORE)
        machine_rig_flush(&rig);
    machine_rig_flush(&rig);
    cr_assert_eq(revision(), before);
    struct error error;
    cr_assert(count_tree_is_valid(rig.store.store, &error), "%s", error.message);
}

/* ---- other commands ---- */

Test(machine, members_publish_their_attributes)
{
    char *url = "http://c:2379";
    Holdfastpb__MemberAttributes attributes = HOLDFASTPB__MEMBER_ATTRIBUTES__INIT;
    attributes.member_id = 1;
    attributes.name = "renamed";
    attributes.client_urls = &url;
    attributes.n_client_urls = 1;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES;
    command.member_attributes = &attributes;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    const struct membership_member *member = membership_by_id(&rig.membership, 1);
    cr_assert_str_eq(member->name, "renamed");
    cr_assert_str_eq(member->client.urls[0], url);
    attributes.member_id = 2;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_null(membership_by_id(&rig.membership, 2));
    static char *urls[MEMBERSHIP_URLS_MAX + 1];
    for (size_t i = 0; i <= MEMBERSHIP_URLS_MAX; i++)
        urls[i] = "http://x:1";
    attributes.member_id = 1;
    attributes.client_urls = urls;
    attributes.n_client_urls = MEMBERSHIP_URLS_MAX + 1;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_eq(membership_by_id(&rig.membership, 1)->client.count, 1);
}

Test(machine, a_member_keeps_its_first_incarnation)
{
    uint8_t disks[2][MEMBERSHIP_INCARNATION_BYTES] = { { 1 }, { 2 } };
    Holdfastpb__MemberAttributes attributes = HOLDFASTPB__MEMBER_ATTRIBUTES__INIT;
    attributes.member_id = 1;
    attributes.name = "not looked at";
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES;
    command.member_attributes = &attributes;
    const struct membership_member *member = membership_by_id(&rig.membership, 1);
    attributes.incarnation = (ProtobufCBinaryData){ 15, disks[1] };
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_not(member->has_incarnation, "an incarnation of the wrong size is ignored");
    for (int i = 0; i < 2; i++) {
        attributes.incarnation = (ProtobufCBinaryData){ sizeof disks[i], disks[i] };
        cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
        cr_assert(member->has_incarnation);
        cr_assert_eq(member->incarnation[0], 1, "the first incarnation is kept");
        cr_assert_str_eq(member->name, "n1");
    }
}

static enum machine_err apply_config(struct slice payload)
{
    struct entry_header header = {
        .type = RAFT_ENTRY_CONFIG,
        .pos = { .term = 1, .index = machine_state(rig.machine)->applied.index + 1 },
    };
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    enum machine_err err = machine_apply(rig.machine, &header, payload, NULL);
    machine_batch_end(rig.machine);
    return err;
}

Test(machine, a_configuration_takes_effect)
{
    struct membership next;
    membership_init(&next);
    struct membership_member members[] = {
        { .id = 1, .name = "n1", .roles = RAFT_VOTER },
        { .id = 9, .name = "", .peer = { 1, { "http://h:1" } }, .roles = RAFT_LEARNER },
    };
    for (size_t i = 0; i < 2; i++)
        cr_assert_eq(membership_put(&next, &members[i]), MEMBERSHIP_OK);
    struct slice payload;
    cr_assert(membership_encode(&next, &rig.arena, &payload));
    uint64_t hash = hash_of(&rig);
    cr_assert_eq(apply_config(payload), MACHINE_OK);
    cr_assert_eq(rig.membership.member_count, 2);
    cr_assert_eq(rig.membership.config_index, 1);
    cr_assert_neq(hash_of(&rig), hash);
    cr_assert_eq(apply_config(slice_of_text("not one")), MACHINE_E_UNKNOWN);
    membership_done(&next);
}

static void change_members(uint64_t added, uint64_t removed, bool begins_cluster)
{
    struct membership next;
    struct membership_member member = { .id = added, .name = "", .roles = RAFT_VOTER };
    struct slice payload;
    membership_init(&next);
    cr_assert_eq(membership_copy(&next, &rig.membership), MEMBERSHIP_OK);
    if (added != 0)
        cr_assert_eq(membership_put(&next, &member), MEMBERSHIP_OK);
    cr_assert_eq(membership_remove(&next, removed), removed != 0);
    next.begins_cluster = begins_cluster;
    cr_assert(membership_encode(&next, &rig.arena, &payload));
    cr_assert_eq(apply_config(payload), MACHINE_OK);
    membership_done(&next);
}

/* Adds one member and removes another. Either ID may be 0 for none. */
static void members_change(uint64_t added, uint64_t removed)
{
    change_members(added, removed, false);
}

static void raise_alarm(uint64_t member, enum machine_alarm_type type)
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = member;
    change.type = type;
    change.is_on = true;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    command.alarm = &change;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
}

/* The alarm must survive even if the members are removed one by one or replaced by spares. */
Test(machine, a_moved_cluster_rejects_writes_until_a_promotion)
{
    const struct machine_alarms *alarms = machine_alarms(rig.machine);
    members_change(2, 0);
    raise_alarm(1, MACHINE_ALARM_NOSPACE);
    raise_alarm(1, MACHINE_ALARM_MOVED);
    members_change(3, 1);
    cr_assert_not(machine_alarm_is_on(alarms, 0, MACHINE_ALARM_NOSPACE));
    cr_assert_eq(put("k", "v"), ETCD_E_MOVED);
    members_change(0, 2);
    cr_assert_eq(put("k", "v"), ETCD_E_MOVED);
    change_members(4, 3, true); /* a standby is promoted */
    cr_assert_eq(put("k", "v"), ETCD_OK);
}

Test(machine, an_unknown_command_or_level_is_fatal)
{
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_E_UNKNOWN);
    Holdfastpb__FeatureLevel level = HOLDFASTPB__FEATURE_LEVEL__INIT;
    level.level = machine_level_max() + 1;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL;
    command.feature_level = &level;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_E_UNKNOWN);
    level.level = 1;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_eq(machine_state(rig.machine)->feature_level, machine_level_max(),
                 "the level never decreases");
}

Test(machine, a_gap_in_the_entries_aborts, .signal = SIGABRT)
{
    struct entry_header header = { .type = RAFT_ENTRY_NOOP, .pos = { 1, 2 } };
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    enum machine_err err = machine_apply(rig.machine, &header, (struct slice){ 0 }, NULL);
    cr_assert_eq(err, MACHINE_OK);
}

/* ---- I5: two replicas ---- */

static Holdfastpb__Command *any_command(struct arena *a, struct prng *prng)
{
    static const char *const keys[] = { "a", "b", "c", "d", "e", "f" };
    const char *key = keys[prng_below(prng, 6)];
    const char *end = keys[prng_below(prng, 6)];
    Holdfastpb__Command *c = arena_alloc(a, sizeof *c);
    holdfastpb__command__init(c);
    switch (prng_below(prng, 6)) {
    case 0:
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
        c->delete_range = make_delete(a, key, end);
        c->delete_range->prev_kv = true;
        break;
    case 1:
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
        c->txn = make_txn_empty(a);
        make_if(a, c->txn, key, ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE, 0)->range_end =
            make_bytes(end);
        make_then(a, c->txn, make_op_put(a, key, "then"));
        make_then(a, c->txn, make_op_range(a, "a", MAKE_NO_END));
        make_else(a, c->txn, make_op_delete(a, "b", "e"));
        make_else(a, c->txn, make_op_delete(a, "a", MAKE_NO_END));
        break;
    case 2:
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_COMPACTION;
        c->compaction = arena_alloc(a, sizeof *c->compaction);
        etcdserverpb__compaction_request__init(c->compaction);
        c->compaction->revision = (int64_t)prng_below(prng, 60);
        break;
    default:
        c->command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
        c->put = make_put(a, key, prng_below(prng, 2) ? "v" : "");
        c->put->ignore_value = c->put->value.len == 0;
    }
    return c;
}

Test(machine, replicas_agree_regardless_of_flushes_and_waiting_clients)
{
    struct machine_rig other;
    machine_rig_init(&other);
    struct prng prng = prng_seeded(11);
    struct arena small;
    arena_init(&small, 300);
    for (int i = 0; i < 600; i++) {
        arena_reset(&rig.arena);
        arena_reset(&other.arena);
        arena_reset(&small);
        Holdfastpb__Command *command = any_command(&rig.arena, &prng);
        struct command_reply reply = { .arena = &rig.arena };
        cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
        struct command_reply small_reply = { .arena = &small };
        bool waits = prng_below(&prng, 2) == 0;
        cr_assert_eq(machine_rig_apply(&other, command, waits ? &small_reply : NULL), MACHINE_OK);
        cr_assert_eq(hash_of(&rig), hash_of(&other), "after %d", i);
        cr_assert_eq(revision(), machine_state(other.machine)->revision);
        if (prng_below(&prng, 20) == 0)
            machine_rig_flush(&rig);
        if (prng_below(&prng, 50) == 0)
            machine_rig_flush(&other);
    }
    uint64_t hashes[2];
    struct machine_rig *rigs[] = { &rig, &other };
    for (size_t i = 0; i < 2; i++) {
        struct kv_view *view;
        cr_assert_eq(kv_view_open(rigs[i]->kv, &view), KV_OK);
        cr_assert_eq(kv_view_hash(view, machine_state(rig.machine)->compact_revision, revision(),
                                  NULL, &hashes[i]),
                     KV_OK);
        kv_view_close(view);
    }
    cr_assert_eq(hashes[0], hashes[1]);
    arena_done(&small);
    machine_rig_done(&other);
}

Test(machine, reopening_keeps_the_keyspace_address_and_replaces_its_contents)
{
    struct machine_rig other;
    machine_rig_init(&other);
    fill(&other, 3);
    machine_rig_flush(&other);
    cr_assert_eq(put("old", "v"), ETCD_OK);
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 9 });
    cr_assert_eq(machine_reopen(rig.machine, other.kv, machine_state(other.machine)), MACHINE_OK);
    cr_assert_eq(machine_keyspace(rig.machine), rig.keyspace);
    cr_assert_eq(keyspace_state(rig.keyspace)->revision, 4);
    cr_assert_eq(hash_of(&rig), hash_of(&other));
    cr_assert_eq(users_auth(keyspace_users(rig.keyspace)), &rig.keyspace->auth);
    cr_assert_eq(rig.keyspace->slices.delete_keys, 1);
    cr_assert_eq(del("k", "l"), 3);
    cr_assert_eq(del("old", NULL), 0);
    machine_rig_done(&other);
}

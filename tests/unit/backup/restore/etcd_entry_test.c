/* Translates entries, and applies them to a machine that is in the converted state. */
#include "backup/restore/etcd_entry.h"

#include <criterion/criterion.h>

#include "base/varint.h"
#include "etcd_log.pb-c.h"
#include "lease.pb-c.h"
#include "maintenance.pb-c.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state/keyspace/lease.h"
#include "tests/support/machine_rig.h"

enum { PUT = 4, TXN = 6, GRANT = 8, REVOKE = 9, ALARM = 10, ENABLE = 1000, ROLE_ADD = 1200 };
enum { AUTH_REVISION = 7 };

static struct machine_rig rig;
static struct error error;
static Etcdlogpb__RequestHeader sender;

static void convert(struct machine_rig *r)
{
    r->machine->state.cluster_hash = MACHINE_CLUSTER_HASH_CONVERTED;
    r->keyspace->auth.revision = AUTH_REVISION | AUTH_RANGE_ENDED;
}

static void setup(void)
{
    machine_rig_init(&rig);
    convert(&rig);
    etcdlogpb__request_header__init(&sender);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(etcd_entry, .init = setup, .fini = done);

static void apply(struct machine_rig *r, const struct entry_header *header, struct slice payload)
{
    enum machine_err err;
    do {
        cr_assert_eq(machine_batch_begin(r->machine), KV_OK);
        err = machine_apply(r->machine, header, payload, NULL);
        machine_batch_end(r->machine);
    } while (err == MACHINE_MORE);
    cr_assert_eq(err, MACHINE_OK);
}

static struct raft_pos next_pos(const struct machine_rig *r)
{
    return (struct raft_pos){ .term = 1, .index = machine_state(r->machine)->applied.index + 1 };
}

/* Returns false if the entry is refused. */
static bool replay_bytes(struct machine_rig *r, struct slice data)
{
    const struct etcd_entry_options options = { AUTH_REVISION, .lease_ttl_min_s = 2 };
    const struct etcd_entry entry = { .pos = next_pos(r), .data = data };
    struct buffer bytes = buffer_growable(1 << 22);
    struct entry_header header;
    struct slice payload;
    size_t size;
    bool ok = etcd_entry_translate(&entry, &options, &bytes, &error);
    if (ok) {
        cr_assert_eq(entry_decode(buffer_slice(&bytes), &header, &payload, &size), ENTRY_OK);
        apply(r, &header, payload);
    }
    buffer_done(&bytes);
    return ok;
}

static bool replay(struct machine_rig *r, uint32_t field, const ProtobufCMessage *message)
{
    struct slice body = { 0 };
    cr_assert(!message || pb_arena_pack(&r->arena, message, &body));
    Etcdlogpb__Request request = ETCDLOGPB__REQUEST__INIT;
    request.header = &sender;
    uint8_t *bytes = arena_alloc(&r->arena, body.size + 128);
    uint8_t *to = varint_put(varint_put(bytes, field << 3 | 2), body.size);
    slice_copy(to, body);
    to += body.size;
    to += etcdlogpb__request__pack(&request, to);
    return replay_bytes(r, slice_of(bytes, (size_t)(to - bytes)));
}

static bool put_succeeds(const char *key, int64_t lease)
{
    Etcdserverpb__PutRequest *put = make_put(&rig.arena, key, "v");
    put->lease = lease;
    cr_assert(replay(&rig, PUT, &put->base), "%s", error.message);
    return machine_rig_value(&rig, key) != NULL;
}

static void grant(int64_t id, int64_t ttl_s)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.id = id;
    request.ttl = ttl_s;
    cr_assert(replay(&rig, GRANT, &request.base));
}

static void user_add(struct machine_rig *r, const char *name, const char *password, char *role)
{
    Authpb__User user = AUTHPB__USER__INIT;
    struct slice row;
    user.name = pb_of_text(name);
    user.password = pb_of_text(password);
    user.password_revision = AUTH_PASSWORD_CONVERTED;
    user.roles = &role;
    user.n_roles = 1;
    cr_assert(pb_arena_pack(&r->arena, &user.base, &row));
    struct keyspace_write w = { .ks = r->keyspace, .pos = next_pos(r) };
    cr_assert_eq(keyspace_row_put(&w, KEYSPACE_TABLE_USERS, slice_of_text(name), row), KEYSPACE_OK);
    cr_assert(replay_bytes(r, slice_of(NULL, 0)));
}

static void history_begin(struct machine_rig *r)
{
    const struct entry_header first = { RAFT_ENTRY_NOOP, next_pos(r), .request_id = 1 };
    apply(r, &first, slice_of(NULL, 0));
}

static uint64_t hash_of(const struct machine_rig *r)
{
    return machine_state_hash(machine_state(r->machine));
}

Test(etcd_entry, hashes_are_those_of_an_import_until_the_history_begins)
{
    cr_assert(put_succeeds("k", 0));
    machine_rig_restart(&rig);
    cr_assert(put_succeeds("l", 0));
    const struct machine_state *state = machine_state(rig.machine);
    cr_assert_eq(state->state_hash, machine_converted_hash(state->applied, 3));
    cr_assert_eq(state->cluster_hash, MACHINE_CLUSTER_HASH_CONVERTED);
    history_begin(&rig);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "k", "v")), ETCD_OK);
    cr_assert_neq(state->state_hash, machine_converted_hash(state->applied, 4));
}

Test(etcd_entry, a_lease_is_the_same_as_an_imported_one)
{
    struct keyspace_lease lease;
    struct kv_view *view;
    bool found;
    sender.user = pb_string("ann");
    sender.auth_revision = AUTH_REVISION;
    grant(1, 0);
    grant(2, INT64_MAX);
    cr_assert_not(put_succeeds("k", 2));
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_lease_find(view, 1, &lease, &found), KEYSPACE_OK);
    kv_view_close(view);
    cr_assert(found && lease.ttl_s == 2 && lease.granted_index == 0 && lease.owner == 0);
}

Test(etcd_entry, permissions_are_checked_as_in_etcd)
{
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    user_add(&rig, "root", "", pb_string("root"));
    user_add(&rig, "ann", "", pb_string("none"));
    grant(1, 60);
    grant(2, 60);
    cr_assert(put_succeeds("before", 1));
    cr_assert(replay(&rig, ENABLE, NULL));
    cr_assert_not(put_succeeds("anonymous", 0));
    for (revoke.id = 1; revoke.id <= 2; revoke.id++)
        cr_assert(replay(&rig, REVOKE, &revoke.base));
    sender.user = pb_string("ann");
    sender.auth_revision = AUTH_REVISION;
    cr_assert_not(put_succeeds("denied", 0));
    sender.user = pb_string("root");
    cr_assert(put_succeeds("a lease with keys is protected", 1));
    cr_assert_not(put_succeeds("one without is not", 2));
    sender.auth_revision--;
    cr_assert_not(put_succeeds("outdated", 0));
    cr_assert_not(replay(&rig, REVOKE, &revoke.base));
}

Test(etcd_entry, members_may_have_salted_a_password_differently)
{
    struct machine_rig other;
    machine_rig_init(&other);
    convert(&other);
    struct machine_rig *rigs[] = { &rig, &other };
    Etcdserverpb__AuthUserGrantRoleRequest request =
        ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    request.user = pb_string("ann");
    request.role = pb_string("root");
    Holdfastpb__AuthChange change = HOLDFASTPB__AUTH_CHANGE__INIT;
    change.change_case = HOLDFASTPB__AUTH_CHANGE__CHANGE_USER_GRANT_ROLE;
    change.user_grant_role = &request;
    for (size_t i = 0; i < 2; i++) {
        user_add(rigs[i], "ann", i == 0 ? "salt" : "pepper", pb_string("none"));
        history_begin(rigs[i]);
        uint64_t before = hash_of(rigs[i]);
        cr_assert_eq(machine_rig_apply(rigs[i], &PB_COMMAND(AUTH, auth, &change), NULL),
                     MACHINE_OK);
        cr_assert_neq(hash_of(rigs[i]), before);
    }
    cr_assert_eq(hash_of(&rig), hash_of(&other));
    machine_rig_done(&other);
}

Test(etcd_entry, slow_a_transaction_may_exceed_our_limits)
{
    enum { VALUE_BYTES = 1 << 20, KEYS = KEYSPACE_TXN_COPIED_BYTES_MAX / VALUE_BYTES + 1 };
    char *value = arena_alloc(&rig.arena, VALUE_BYTES + 1);
    memset(value, 'v', VALUE_BYTES);
    value[VALUE_BYTES] = '\0';
    make_txn *txn = make_txn_empty(&rig.arena);
    Etcdserverpb__PutRequest *put = make_put(&rig.arena, "", value);
    char keys[KEYS][2] = { 0 };
    for (size_t i = 0; i < KEYS; i++) {
        keys[i][0] = (char)('A' + i);
        put->key = pb_of_text(keys[i]);
        cr_assert_eq(machine_rig_put(&rig, put), ETCD_OK);
        make_op *op = make_op_put(&rig.arena, keys[i], "");
        op->request_put->ignore_value = true;
        make_then(&rig.arena, txn, op);
    }
    cr_assert(replay(&rig, TXN, &txn->base));
    cr_assert_eq(machine_state(rig.machine)->revision, 1 + KEYS + 1);
}

Test(etcd_entry, only_known_requests_without_an_effect_become_no_ops)
{
    static const char v2[] = "\x08\x01\x12\x03PUT\x1a\x02/0\x22\x02{}\x28\x01";
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    cr_assert(replay_bytes(&rig, slice_of(v2, sizeof v2 - 1)));
    cr_assert(replay(&rig, ALARM, &alarm.base));
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    cr_assert_not(replay(&rig, ALARM, &alarm.base));
    cr_assert_not(replay(&rig, ROLE_ADD, NULL));
    cr_assert_not(replay(&rig, 12, NULL));
    cr_assert_not(replay_bytes(&rig, slice_of_text("\xff")));
    cr_assert_not(replay(&rig, PUT, &make_put(&rig.arena, "", "no key")->base));
}

/* Otherwise a write that etcd has acknowledged would be dropped silently. */
Test(etcd_entry, refuses_a_transaction_that_apply_might_reject)
{
    make_txn *txn = make_txn_empty(&rig.arena);
    make_then(&rig.arena, txn, make_op_delete(&rig.arena, "a", MAKE_NO_END));
    make_then(&rig.arena, txn, make_op_put(&rig.arena, "b", "v"));
    cr_assert_not(replay(&rig, TXN, &txn->base));
    cr_assert(strstr(error.message, "duplicate key"));
}

/* Tests how lease grants, puts, revokes and checkpoints affect the state. */
#include "state/keyspace/lease.h"

#include <criterion/criterion.h>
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

TestSuite(keyspace_lease, .init = setup, .fini = done);

static enum etcd_error apply(Holdfastpb__Command *command)
{
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
    return reply.error;
}

static enum etcd_error grant(int64_t id, int64_t ttl_s)
{
    Holdfastpb__LeaseGrant r = HOLDFASTPB__LEASE_GRANT__INIT;
    r.id = id;
    r.ttl_s = ttl_s;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    command.lease_grant = &r;
    return apply(&command);
}

static enum etcd_error revoke_seen(int64_t *ids, size_t count, uint64_t expired_in_term,
                                   uint64_t seen_index)
{
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = ids;
    r.n_ids = count;
    r.expired_in_term = expired_in_term;
    r.seen_index = seen_index;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    return apply(&command);
}

static enum etcd_error revoke(int64_t *ids, size_t count, uint64_t expired_in_term)
{
    return revoke_seen(ids, count, expired_in_term, 0);
}

static void checkpoint_seen(int64_t id, int64_t remaining_s, uint64_t term, uint64_t seen_index)
{
    Holdfastpb__LeaseCheckpoint r = HOLDFASTPB__LEASE_CHECKPOINT__INIT;
    r.ids = &id;
    r.n_ids = 1;
    r.remaining_s = &remaining_s;
    r.n_remaining_s = 1;
    r.term = term;
    r.seen_index = seen_index;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_CHECKPOINT;
    command.lease_checkpoint = &r;
    cr_assert_eq(apply(&command), ETCD_OK);
}

static void checkpoint(int64_t id, int64_t remaining_s, uint64_t term)
{
    checkpoint_seen(id, remaining_s, term, 0);
}

static enum etcd_error put(const char *key, int64_t lease)
{
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, key, "v");
    r->lease = lease;
    return machine_rig_put(&rig, r);
}

static int64_t revision(void)
{
    return machine_state(rig.machine)->revision;
}

/* Returns the keys attached to the lease, each followed by a space. */
static const char *attached(int64_t lease)
{
    struct kv_view *view;
    struct keyspace_rows walk;
    struct keyspace_lease_key at;
    bool found = true;
    char *text = arena_zalloc(&rig.arena, 1 << 16);
    size_t size = 0;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_lease_keys_open(&walk, view, lease, slice_of(NULL, 0), NULL),
                 KEYSPACE_OK);
    while (found) {
        cr_assert_eq(keyspace_lease_keys_next(&walk, &at, &found), KEYSPACE_OK);
        if (!found)
            break;
        memcpy(text + size, at.key.data, at.key.size);
        size += at.key.size;
        text[size++] = ' ';
    }
    keyspace_rows_close(&walk);
    kv_view_close(view);
    return text;
}

static struct keyspace_lease lease_of(int64_t id)
{
    struct kv_view *view;
    struct keyspace_lease lease = { 0 };
    bool found;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_lease_find(view, id, &lease, &found), KEYSPACE_OK);
    kv_view_close(view);
    return lease;
}

Test(keyspace_lease, an_id_can_be_granted_only_once)
{
    cr_assert_eq(grant(7, 60), ETCD_OK);
    cr_assert_eq(grant(7, 90), ETCD_E_LEASE_EXISTS);
    cr_assert_eq(grant(-7, 90), ETCD_OK);
    cr_assert_eq(lease_of(7).ttl_s, 60);
    cr_assert_eq(lease_of(-7).ttl_s, 90);
    cr_assert_eq(lease_of(8).id, 0);
    cr_assert_eq(revision(), 1, "no key has changed");
}

Test(keyspace_lease, a_put_requires_the_lease_to_exist)
{
    cr_assert_eq(put("k", 7), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(grant(7, 60), ETCD_OK);
    cr_assert_eq(put("k", 7), ETCD_OK);
    cr_assert_eq(revoke((int64_t[]){ 7 }, 1, 0), ETCD_OK);
    cr_assert_eq(put("k", 7), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(revoke((int64_t[]){ 7 }, 1, 0), ETCD_E_LEASE_NOT_FOUND);
}

Test(keyspace_lease, the_last_put_determines_the_lease_of_a_key)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_eq(grant(2, 60), ETCD_OK);
    put("a", 1);
    put("b", 1);
    put("c", 2);
    cr_assert_str_eq(attached(1), "a b ");
    for (int again = 0; again < 2; again++) { /* first from the memtable, then from the store */
        put("a", 2);
        cr_assert_str_eq(attached(1), "b ");
        cr_assert_str_eq(attached(2), "a c ");
        machine_rig_restart(&rig);
        put("a", 1);
        cr_assert_str_eq(attached(2), "c ");
        machine_rig_restart(&rig);
    }
    Etcdserverpb__PutRequest *r = make_put(&rig.arena, "a", "w");
    r->ignore_lease = true;
    cr_assert_eq(machine_rig_put(&rig, r), ETCD_OK);
    put("b", 0);
    cr_assert_str_eq(attached(1), "a ");
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, "a", "z"), &deleted), ETCD_OK);
    cr_assert_str_eq(attached(1), "");
    cr_assert_str_eq(attached(2), "");
}

Test(keyspace_lease, a_revoke_deletes_its_keys_in_one_revision)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_eq(grant(2, 60), ETCD_OK);
    put("a", 1);
    put("b", 2);
    put("c", 1);
    put("d", 0);
    int64_t before = revision();
    cr_assert_eq(revoke((int64_t[]){ 1, 9, 2 }, 3, 1), ETCD_E_LEASE_NOT_FOUND,
                 "lease 9 does not exist");
    cr_assert_eq(revision(), before + 1);
    cr_assert_null(machine_rig_value(&rig, "a"));
    cr_assert_null(machine_rig_value(&rig, "b"));
    cr_assert_null(machine_rig_value(&rig, "c"));
    cr_assert_str_eq(machine_rig_value(&rig, "d"), "v");
    cr_assert_eq(lease_of(1).id, 0);
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_str_eq(attached(1), "");
}

/* Revokes the lease and returns the number of slices that it took. */
static int revoke_slices(int64_t id)
{
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = &id;
    r.n_ids = 1;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    int64_t before = revision();
    int slices = 1;
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, &command, NULL)) == MACHINE_MORE) {
        cr_assert_eq(revision(), before, "the revoke is invisible until it completes");
        slices++;
    }
    cr_assert_eq(err, MACHINE_OK);
    return slices;
}

Test(keyspace_lease, many_keys_are_revoked_in_slices)
{
    enum { KEYS = 2000 };
    cr_assert_eq(grant(1, 60), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%05d", i);
        cr_assert_eq(put(key, 1), ETCD_OK);
        if (i == KEYS / 2)
            machine_rig_flush(&rig);
    }
    int64_t before = revision();
    cr_assert_gt(revoke_slices(1), 5);
    cr_assert_eq(revision(), before + 1);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k01999"));
    cr_assert_str_eq(attached(1), "");
}

/* The deleted keys are still in the memtable, and a slice must be able to resume among them. For a
 * long key, only a prefix and checksums are available there. */
Test(keyspace_lease, already_deleted_keys_count_as_steps)
{
    enum { KEYS = 1000, LONG = 600 };
    char key[LONG + 1];
    cr_assert_eq(grant(1, 60), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        memset(key, 'x', LONG);
        snprintf(key + LONG - 4, 5, "%04d", i);
        cr_assert_eq(put(key, 1), ETCD_OK);
    }
    cr_assert_eq(put("z", 1), ETCD_OK);
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, "x", "y"), &deleted), ETCD_OK);
    cr_assert_eq(deleted, KEYS);
    cr_assert_geq(revoke_slices(1), KEYS / KEYSPACE_REVOKE_SLICE_KEYS);
    cr_assert_null(machine_rig_value(&rig, "z"));
}

/* The keys are sorted within each lease, but not across leases. */
Test(keyspace_lease, revoking_several_large_leases_can_spill)
{
    enum { KEYS = 1500 };
    int64_t ids[] = { 1, 2, 3 };
    for (int i = 0; i < 3; i++)
        cr_assert_eq(grant(ids[i], 60), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%05d", i);
        cr_assert_eq(put(key, ids[i % 3]), ETCD_OK);
    }
    cr_assert_eq(put("stays", 0), ETCD_OK);
    machine_rig_flush(&rig);
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = ids;
    r.n_ids = 3;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    enum machine_err err;
    while ((err = machine_rig_slice(&rig, &command, NULL)) == MACHINE_MORE)
        machine_rig_flush(&rig);
    cr_assert_eq(err, MACHINE_FLUSH);
    cr_assert_str_eq(machine_rig_value(&rig, "k00000"), "v");
    machine_rig_flush(&rig);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k01499"));
    cr_assert_str_eq(attached(2), "");
    struct error error;
    cr_assert(count_tree_is_valid(rig.store.store, &error), "%s", error.message);
}

/* At the crash, some of the lease's keys have been deleted, but no deletion is published. */
Test(keyspace_lease, a_spilled_revoke_completes_after_a_crash)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    for (int i = 0; i < 1000; i++) {
        char key[16];
        snprintf(key, sizeof key, "k%05d", i);
        cr_assert_eq(put(key, 1), ETCD_OK);
    }
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = (int64_t[]){ 1 };
    r.n_ids = 1;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    cr_assert_eq(machine_rig_slice(&rig, &command, NULL), MACHINE_MORE);
    machine_rig_flush(&rig); /* also flushes the puts */
    machine_rig_crash(&rig);
    cr_assert_str_eq(machine_rig_value(&rig, "k00000"), "v");
    cr_assert_eq(revoke(r.ids, 1, 0), ETCD_OK);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k00999"));
}

Test(keyspace_lease, keys_of_any_length_can_be_attached)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    char keys[8][1001];
    for (size_t i = 0; i < 8; i++) {
        size_t size = i < 4 ? 469 + i : 1000 - i;
        memset(keys[i], 'x', size);
        keys[i][size] = '\0';
        cr_assert_eq(put(keys[i], 1), ETCD_OK);
    }
    machine_rig_restart(&rig);
    cr_assert_eq(put(keys[5], 0), ETCD_OK);
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 0), ETCD_OK);
    for (size_t i = 0; i < 8; i++)
        cr_assert_eq(machine_rig_value(&rig, keys[i]) != NULL, i == 5, "key %zu", i);
}

/* A leader finds a lease expired and then loses leadership. The next leader renews the lease, so
 * the stale expiry must be ignored. */
Test(keyspace_lease, an_expiry_from_another_term_is_ignored)
{
    cr_assert_eq(grant(1, 600), ETCD_OK); /* the rig's entries have term 1 */
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 2), ETCD_OK);
    cr_assert_eq(lease_of(1).ttl_s, 600);
    checkpoint(1, 300, 2);
    cr_assert_eq(lease_of(1).remaining_s, 0);
    checkpoint(1, 300, 1);
    cr_assert_eq(lease_of(1).remaining_s, 300);
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 1), ETCD_OK);
    cr_assert_eq(lease_of(1).id, 0);
}

/* The leader finds a lease expired. Before that expiry is applied, a client revokes the lease and
 * grants a new one with the same ID. */
Test(keyspace_lease, a_stale_expiry_does_not_affect_a_new_lease_with_the_same_id)
{
    cr_assert_eq(grant(1, 600), ETCD_OK);
    uint64_t seen_index = machine_state(rig.machine)->applied.index;
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 0), ETCD_OK);
    cr_assert_eq(grant(1, 60), ETCD_OK);
    put("k", 1);
    machine_rig_restart(&rig);
    checkpoint_seen(1, 3, 1, seen_index);
    cr_assert_eq(lease_of(1).remaining_s, 0);
    revoke_seen((int64_t[]){ 1 }, 1, 1, seen_index);
    cr_assert_eq(lease_of(1).ttl_s, 60);
    cr_assert_str_eq(machine_rig_value(&rig, "k"), "v");
    seen_index = machine_state(rig.machine)->applied.index;
    checkpoint_seen(1, 30, 1, seen_index);
    cr_assert_eq(lease_of(1).remaining_s, 30);
    cr_assert_eq(revoke_seen((int64_t[]){ 1 }, 1, 1, seen_index), ETCD_OK);
    cr_assert_null(machine_rig_value(&rig, "k"));
}

Test(keyspace_lease, a_scan_returns_all_leases)
{
    for (int64_t id = 1; id <= 50; id++)
        cr_assert_eq(grant(id * 1000, 60 + id), ETCD_OK);
    machine_rig_flush(&rig);
    cr_assert_eq(revoke((int64_t[]){ 3000 }, 1, 0), ETCD_OK);
    struct kv_view *view;
    struct keyspace_rows walk;
    struct keyspace_lease lease;
    bool found = true;
    int64_t sum = 0;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_leases_open(&walk, view), KEYSPACE_OK);
    while (found) {
        cr_assert_eq(keyspace_leases_next(&walk, &lease, &found), KEYSPACE_OK);
        sum += found ? lease.id / 1000 + lease.ttl_s - 60 : 0;
    }
    keyspace_rows_close(&walk);
    kv_view_close(view);
    cr_assert_eq(sum, 2 * (50 * 51 / 2 - 3));
}

Test(keyspace_lease, a_key_too_long_for_an_attachment_is_refused)
{
    static uint8_t key[KEYSPACE_LEASE_KEY_BYTES_MAX + 1];
    int64_t id = 1;
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;
    r.key = (ProtobufCBinaryData){ sizeof key, key };
    r.lease = id;
    cr_assert_eq(grant(id, 10), ETCD_OK);
    cr_assert_eq(machine_rig_put(&rig, &r), ETCD_E_REQUEST_TOO_LARGE);
    r.key.len--;
    cr_assert_eq(machine_rig_put(&rig, &r), ETCD_OK);
    cr_assert_eq(revoke(&id, 1, 0), ETCD_OK);
}

/* Leases: what grants, puts, revocations and checkpoints make of the state. */
#include "server/keyspace/lease.h"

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

/* The keys that are attached, each with a space behind it. */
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

Test(keyspace_lease, is_granted_once)
{
    cr_assert_eq(grant(7, 60), ETCD_OK);
    cr_assert_eq(grant(7, 90), ETCD_E_LEASE_EXISTS);
    cr_assert_eq(grant(-7, 90), ETCD_OK);
    cr_assert_eq(lease_of(7).ttl_s, 60);
    cr_assert_eq(lease_of(-7).ttl_s, 90);
    cr_assert_eq(lease_of(8).id, 0);
    cr_assert_eq(revision(), 1, "no key has changed");
}

Test(keyspace_lease, a_put_needs_it)
{
    cr_assert_eq(put("k", 7), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(grant(7, 60), ETCD_OK);
    cr_assert_eq(put("k", 7), ETCD_OK);
    cr_assert_eq(revoke((int64_t[]){ 7 }, 1, 0), ETCD_OK);
    cr_assert_eq(put("k", 7), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(revoke((int64_t[]){ 7 }, 1, 0), ETCD_E_LEASE_NOT_FOUND);
}

Test(keyspace_lease, the_last_put_decides_where_a_key_hangs)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_eq(grant(2, 60), ETCD_OK);
    put("a", 1);
    put("b", 1);
    put("c", 2);
    cr_assert_str_eq(attached(1), "a b ");
    for (int again = 0; again < 2; again++) { /* in memory, and from the store */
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

Test(keyspace_lease, its_end_deletes_its_keys_in_one_revision)
{
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_eq(grant(2, 60), ETCD_OK);
    put("a", 1);
    put("b", 2);
    put("c", 1);
    put("d", 0);
    int64_t before = revision();
    cr_assert_eq(revoke((int64_t[]){ 1, 9, 2 }, 3, 1), ETCD_E_LEASE_NOT_FOUND, "9 is none");
    cr_assert_eq(revision(), before + 1);
    cr_assert_null(machine_rig_value(&rig, "a"));
    cr_assert_null(machine_rig_value(&rig, "b"));
    cr_assert_null(machine_rig_value(&rig, "c"));
    cr_assert_str_eq(machine_rig_value(&rig, "d"), "v");
    cr_assert_eq(lease_of(1).id, 0);
    cr_assert_eq(grant(1, 60), ETCD_OK);
    cr_assert_str_eq(attached(1), "");
}

/* Returns how many slices it takes. */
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
        cr_assert_eq(revision(), before, "it shows when all of it is there");
        slices++;
    }
    cr_assert_eq(err, MACHINE_OK);
    return slices;
}

Test(keyspace_lease, many_keys_go_in_slices)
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

/* They are still in the memtable, and a slice goes on among them. Of a long key only a part and
 * checksums are known there. */
Test(keyspace_lease, keys_that_were_deleted_before_count_as_steps)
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

/* The keys of each lease are in order, those of all leases together are not. */
Test(keyspace_lease, several_leases_with_many_keys_end_in_parts)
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
    cr_assert(counts_are_right(rig.store.store, &error), "%s", error.message);
}

/* A crash finds a lease of which some keys are gone, but none of them is published. */
Test(keyspace_lease, one_that_ends_in_parts_ends_after_a_crash)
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
    machine_rig_flush(&rig); /* with the keys */
    machine_rig_crash(&rig);
    cr_assert_str_eq(machine_rig_value(&rig, "k00000"), "v");
    cr_assert_eq(revoke(r.ids, 1, 0), ETCD_OK);
    cr_assert_null(machine_rig_value(&rig, "k00000"));
    cr_assert_null(machine_rig_value(&rig, "k00999"));
}

Test(keyspace_lease, keys_of_any_length_hang_on_it)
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

/* 1. the leader of term 1 finds a lease expired, and loses the lead; 2. the next one renews it. */
Test(keyspace_lease, what_an_earlier_leader_found_takes_no_effect)
{
    cr_assert_eq(grant(1, 600), ETCD_OK); /* the rig's entries are of term 1 */
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 2), ETCD_OK);
    cr_assert_eq(lease_of(1).ttl_s, 600);
    checkpoint(1, 300, 2);
    cr_assert_eq(lease_of(1).remaining_s, 0);
    checkpoint(1, 300, 1);
    cr_assert_eq(lease_of(1).remaining_s, 300);
    cr_assert_eq(revoke((int64_t[]){ 1 }, 1, 1), ETCD_OK);
    cr_assert_eq(lease_of(1).id, 0);
}

/* 1. the leader finds a lease expired; 2. a client ends it, and grants another one with its id;
 * 3. what the leader found is applied. */
Test(keyspace_lease, what_was_found_of_a_lease_does_not_read_ahead_the_next_one)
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

Test(keyspace_lease, all_of_them_can_be_walked)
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

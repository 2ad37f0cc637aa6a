/* Lease revocations as background deletes. background_delete_test.c has the random
 * interleavings. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "state/keyspace/lease_access.h"
#include "tests/support/command_maker.h"
#include "tests/support/machine_rig.h"

enum { KEYS = 2 * KEYSPACE_REVOKE_HASHED_KEYS };

static struct machine_rig rig;   /* runs revocations in the background */
static struct machine_rig plain; /* applies entries strictly in order */
static struct arena *const a = &rig.arena;

static void setup(void)
{
    machine_rig_init(&rig);
    machine_rig_init(&plain);
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = 1 });
}

static void done(void)
{
    machine_rig_done(&rig);
    machine_rig_done(&plain);
}

TestSuite(background_revoke, .init = setup, .fini = done);

/* Applies the command to both machines, which must agree. */
static enum etcd_error apply(const Holdfastpb__Command *command)
{
    struct command_reply reply = { .arena = a };
    struct command_reply expected = { .arena = a };
    cr_assert_eq(machine_rig_apply(&rig, command, &reply), MACHINE_OK);
    cr_assert_eq(machine_rig_apply(&plain, command, &expected), MACHINE_OK);
    cr_assert_eq(reply.error, expected.error);
    cr_assert_eq(machine_state_hash(machine_newest(rig.machine)),
                 machine_state_hash(machine_newest(plain.machine)));
    return reply.error;
}

/* Grants the lease and attaches PREFIX00, PREFIX02 and so on. */
static void fill(int64_t lease, const char *prefix)
{
    cr_assert_eq(apply(grant_of(a, lease)), ETCD_OK);
    for (int i = 0; i < KEYS; i++) {
        char key[1024];
        snprintf(key, sizeof key, "%s%02d", prefix, 2 * i);
        cr_assert_eq(apply(put_of(a, key, lease)), ETCD_OK);
    }
}

/* Returns whether the revocation moved to the background. Otherwise it has completed. */
static bool start(const Holdfastpb__Command *revoke, struct command_reply *reply)
{
    enum machine_err err;
    cr_assert_eq(machine_rig_apply(&plain, revoke, NULL), MACHINE_OK);
    while ((err = machine_rig_slice(&rig, revoke, reply)) == MACHINE_MORE) {
        if (machine_start_background_delete(rig.machine))
            return true;
    }
    cr_assert_eq(err, MACHINE_OK);
    return false;
}

static enum machine_err continue_revoke(void)
{
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    enum machine_err err = machine_continue_background_delete(rig.machine, NULL);
    machine_batch_end(rig.machine);
    return err;
}

static uint64_t keys_hash(struct machine_rig *r)
{
    struct kv_view *view;
    uint64_t hash;
    cr_assert_eq(kv_view_open(r->kv, &view), KV_OK);
    cr_assert_eq(kv_view_hash(view, 0, machine_state(r->machine)->revision, NULL, &hash), KV_OK);
    kv_view_close(view);
    return hash;
}

static void finish(void)
{
    enum machine_err err = MACHINE_MORE;
    while (err == MACHINE_MORE)
        err = continue_revoke();
    cr_assert(err == MACHINE_OK || err == MACHINE_FLUSH);
    machine_rig_flush(&rig);
    cr_assert_eq(machine_state_hash(machine_state(rig.machine)),
                 machine_state_hash(machine_state(plain.machine)));
    cr_assert_eq(keys_hash(&rig), keys_hash(&plain));
}

static bool entry_waits(const Holdfastpb__Command *command)
{
    return keyspace_command_must_wait(rig.keyspace, command);
}

static bool read_waits(const char *key, const char *end)
{
    return keyspace_read_must_wait(rig.keyspace, &make_range(a, key, end)->base);
}

static bool lease_exists(int64_t id)
{
    struct kv_view *view;
    struct keyspace_lease lease;
    bool found;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(keyspace_lease_find(view, id, &lease, &found), KEYSPACE_OK);
    kv_view_close(view);
    return found;
}

Test(background_revoke, deletes_all_keys_at_one_revision)
{
    struct command_reply reply = { .arena = a };
    fill(1, "k");
    int64_t before = machine_state(rig.machine)->revision;
    cr_assert(start(revoke_of(a, 1), &reply));
    cr_assert_eq(apply(put_of(a, "other", 0)), ETCD_OK);
    cr_assert_eq(keyspace_state(rig.keyspace)->revision, before + 2);
    cr_assert_eq(keyspace_gapless(rig.keyspace)->revision, before);
    finish();
    cr_assert_eq(reply.error, ETCD_OK);
    cr_assert_eq(reply.revoke_revision, before + 1);
    cr_assert_null(machine_rig_value(&rig, "k30"));
}

/* The answers must not depend on which keys are already deleted or flushed. */
Test(background_revoke, blocks_only_its_own_keys)
{
    fill(1, "k/");
    fill(2, "m/");
    cr_assert_eq(apply(put_of(a, "k/04", 2)), ETCD_OK);
    machine_rig_flush(&rig);
    cr_assert(start(revoke_of(a, 1), NULL));
    make_op *far = make_op_put(a, "a", "v");
    do {
        cr_assert(read_waits("k/00", NULL) && read_waits("k/30", NULL));
        cr_assert(read_waits("k/", "k/01") && read_waits("k/3", MAKE_NO_END));
        cr_assert(entry_waits(put_of(a, "k/00", 0)) && entry_waits(put_of(a, "k/30", 2)));
        cr_assert(entry_waits(delete_of(a, "k/30", NULL)) && entry_waits(delete_of(a, "k", "l")));
        cr_assert(entry_waits(txn_of(a, far, make_op_put(a, "k/28", "v"))));
        cr_assert(entry_waits(grant_of(a, 1)));
        cr_assert_not(read_waits("k/01", NULL), "a key that does not exist");
        cr_assert_not(read_waits("k/04", NULL), "a key that has moved to another lease");
        cr_assert_not(read_waits("a", "k/00") || read_waits("k0", MAKE_NO_END));
        cr_assert_not(entry_waits(put_of(a, "k/01", 0)) || entry_waits(put_of(a, "k/04", 2)));
        cr_assert_not(entry_waits(txn_of(a, far, make_op_put(a, "k/29", "v"))));
        cr_assert_not(entry_waits(grant_of(a, 3)) || entry_waits(revoke_of(a, 2)));
        machine_rig_flush(&rig);
    } while (continue_revoke() == MACHINE_MORE);
}

Test(background_revoke, bounds_contain_every_key)
{
    char long_prefix[600] = { 0 };
    memset(long_prefix, 'x', sizeof long_prefix - 1);
    const struct {
        const char *prefix, *last, *after_last;
    } rows[] = {
        { "a/", "z", "zz" },
        { "b\xff\xff", "b\xff\xff\xff", "c" },
        { "\xff\xff", "\xff\xff\xff", MAKE_NO_END },
        { long_prefix, "xy", "y" },
    };
    for (int64_t i = 0; i < (int64_t)(sizeof rows / sizeof rows[0]); i++) {
        fill(1 + i, rows[i].prefix);
        cr_assert_eq(apply(put_of(a, rows[i].last, 1 + i)), ETCD_OK);
        cr_assert(start(revoke_of(a, 1 + i), NULL));
        cr_assert(read_waits(rows[i].prefix, rows[i].last), "row %d", (int)i);
        cr_assert(read_waits(rows[i].last, rows[i].after_last), "row %d", (int)i);
        finish();
    }
}

/* A flush hides the rows of an incomplete entry, including the removal of the lease. */
Test(background_revoke, the_lease_stays_gone_after_a_spill)
{
    fill(1, "k");
    machine_rig_flush(&rig);
    cr_assert(start(revoke_of(a, 1), NULL));
    machine_rig_flush(&rig);
    cr_assert_not(lease_exists(1));
    cr_assert_eq(apply(put_of(a, "k30", 1)), ETCD_E_LEASE_NOT_FOUND);
    cr_assert_eq(apply(revoke_of(a, 1)), ETCD_E_LEASE_NOT_FOUND);
    finish();
    machine_rig_crash(&rig);
    cr_assert_not(lease_exists(1));
    cr_assert_null(machine_rig_value(&rig, "k30"));
}

/* Otherwise a put with the lease would be denied or not, depending on the keys that are left. */
Test(background_revoke, the_lease_has_no_keys_for_permission_checks)
{
    fill(1, "k");
    cr_assert(start(revoke_of(a, 1), NULL));
    const struct permissions none = { 0 };
    struct lease_access access = { .kind = PERMISSION_WRITE,
                                   .permissions = &none,
                                   .applying = rig.keyspace };
    struct kv_view *view;
    bool is_allowed;
    cr_assert_eq(kv_view_open(rig.kv, &view), KV_OK);
    cr_assert_eq(lease_access_check(&access, view, 1, NULL, &is_allowed), KEYSPACE_OK);
    kv_view_close(view);
    cr_assert(is_allowed);
}

Test(background_revoke, a_batch_spares_a_lease_that_was_granted_again)
{
    cr_assert_eq(apply(grant_of(a, 1)), ETCD_OK);
    cr_assert_eq(apply(put_of(a, "first", 1)), ETCD_OK);
    fill(2, "k");
    fill(3, "m");
    Holdfastpb__Command *batch = revoke_of(a, 4);
    batch->lease_revoke->seen_index = machine_state(rig.machine)->applied.index;
    fill(4, "n");
    fill(5, "o");
    const int64_t others[] = { 1, 2, 5, 3, 2, 6 };
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        revoke_also(batch, others[i]);
    cr_assert(start(batch, NULL));
    cr_assert(read_waits("first", NULL) && read_waits("k30", NULL) && read_waits("m00", "m01"));
    cr_assert_not(lease_exists(1) || lease_exists(2) || lease_exists(3));
    cr_assert_eq(apply(put_of(a, "n00", 5)), ETCD_OK);
    finish();
    cr_assert_null(machine_rig_value(&rig, "m30"));
    cr_assert_str_eq(machine_rig_value(&rig, "n30"), "v");
    cr_assert_str_eq(machine_rig_value(&rig, "o30"), "v");
}

Test(background_revoke, is_not_started_if_few_keys_are_left)
{
    keyspace_set_slices(rig.keyspace,
                        &(struct keyspace_slices){ .delete_keys = 1, .background_keys_min = KEYS });
    fill(1, "k");
    cr_assert_not(start(revoke_of(a, 1), NULL));
}

Test(background_revoke, is_not_started_for_a_migration)
{
    Holdfastpb__MigrationBegin begin = HOLDFASTPB__MIGRATION_BEGIN__INIT;
    Holdfastpb__Replay replay = HOLDFASTPB__REPLAY__INIT;
    Holdfastpb__Command command = PB_COMMAND(REPLAY, replay, &replay);
    fill(1, "k");
    replay.migration_id = 1;
    replay.step_case = HOLDFASTPB__REPLAY__STEP_BEGIN;
    replay.begin = &begin;
    cr_assert_eq(apply(&command), ETCD_OK);
    replay.step_case = HOLDFASTPB__REPLAY__STEP_LEASE_REVOKE;
    replay.lease_revoke = revoke_of(a, 1)->lease_revoke;
    cr_assert_not(start(&command, NULL));
    cr_assert_null(machine_rig_value(&rig, "k30"));
}

Test(background_revoke, has_a_fixed_hash)
{
    fill(1, "k");
    fill(2, "m");
    cr_assert(start(revoke_also(revoke_of(a, 1), 2), NULL));
    uint64_t hash = machine_newest(rig.machine)->state_hash;
    cr_assert_eq(hash, UINT64_C(0x702be05193241e80), "%jx", (uintmax_t)hash);
}

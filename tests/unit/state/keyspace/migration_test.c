/* The fences of a migration: the token on the target, and the READONLY alarm on the source. */
#include "state/keyspace/migration.h"

#include <criterion/criterion.h>

#include "proto/pb_value.h"
#include "tests/support/machine_rig.h"

enum { FIRST = 11, SECOND = 12, THIRD = 13, LEASE = 7 };

static struct machine_rig rig;

static void setup(void)
{
    machine_rig_init(&rig);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(keyspace_migration, .init = setup, .fini = done);

static enum etcd_error apply(Holdfastpb__Command command)
{
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    return reply.error;
}

static int64_t revision(void)
{
    return keyspace_state(rig.keyspace)->revision;
}

#define STEP(id, at, kind, field, message)                                                        \
    apply(PB_COMMAND(                                                                             \
        REPLAY, replay,                                                                           \
        (&(Holdfastpb__Replay){ .base = PROTOBUF_C_MESSAGE_INIT(&holdfastpb__replay__descriptor), \
                                .migration_id = (id),                                             \
                                .revision = (at),                                                 \
                                .step_case = HOLDFASTPB__REPLAY__STEP_##kind,                     \
                                .field = (message) })))

static enum etcd_error begin(int64_t id, int64_t previous_id, bool reopens)
{
    Holdfastpb__MigrationBegin r = HOLDFASTPB__MIGRATION_BEGIN__INIT;
    r.previous_id = previous_id;
    r.reopens = reopens;
    return STEP(id, 0, BEGIN, begin, &r);
}

static enum etcd_error cut_over(int64_t id, int64_t at)
{
    Holdfastpb__MigrationCutover r = HOLDFASTPB__MIGRATION_CUTOVER__INIT;
    return STEP(id, at, CUTOVER, cutover, &r);
}

/* Sends one change of each kind, and expects this result from all of them. */
static void changes_expect(int64_t id, enum etcd_error want)
{
    uint64_t hash = keyspace_state(rig.keyspace)->hash;
    Holdfastpb__LeaseGrant grant = HOLDFASTPB__LEASE_GRANT__INIT;
    Holdfastpb__LeaseRevoke revoke = HOLDFASTPB__LEASE_REVOKE__INIT;
    Etcdserverpb__CompactionRequest compaction = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    make_txn *txn = make_txn_empty(&rig.arena);
    make_then(&rig.arena, txn, make_op_put(&rig.arena, "k", "v"));
    grant.id = LEASE;
    grant.ttl_s = 10;
    revoke.ids = &grant.id;
    revoke.n_ids = 1;
    cr_assert_eq(STEP(id, revision() + 1, TXN, txn, txn), want);
    cr_assert_eq(STEP(id, 0, LEASE_GRANT, lease_grant, &grant), want);
    cr_assert_eq(STEP(id, 0, LEASE_REVOKE, lease_revoke, &revoke), want);
    compaction.revision = revision();
    cr_assert_eq(STEP(id, 0, COMPACTION, compaction, &compaction), want);
    cr_assert_eq(keyspace_state(rig.keyspace)->hash != hash, want == ETCD_OK);
}

static void alarm_set(enum machine_alarm_type type, bool is_on)
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = FIRST;
    change.type = type;
    change.is_on = is_on;
    cr_assert_eq(apply(PB_COMMAND(ALARM, alarm, &change)), ETCD_OK);
}

Test(keyspace_migration, a_newer_run_fences_the_previous_one)
{
    cr_assert_eq(begin(FIRST, 0, false), ETCD_OK);
    cr_assert_eq(begin(FIRST, 0, false), ETCD_OK, "a retry");
    changes_expect(FIRST, ETCD_OK);
    cr_assert_eq(begin(SECOND, FIRST, false), ETCD_OK);
    cr_assert_eq(begin(FIRST, 0, false), ETCD_E_MIGRATION_FENCED, "a delayed retry");
    changes_expect(FIRST, ETCD_E_MIGRATION_FENCED);
    cr_assert_eq(cut_over(FIRST, revision()), ETCD_E_MIGRATION_FENCED);
    machine_rig_restart(&rig);
    cr_assert(keyspace_is_migrating(rig.keyspace));
    changes_expect(FIRST, ETCD_E_MIGRATION_FENCED);
    changes_expect(SECOND, ETCD_OK);
}

Test(keyspace_migration, the_cutover_fences_every_run_until_it_is_reopened)
{
    cr_assert_eq(begin(FIRST, 0, false), ETCD_OK);
    cr_assert_eq(cut_over(FIRST, revision()), ETCD_OK);
    machine_rig_restart(&rig);
    cr_assert(keyspace_is_migrating(rig.keyspace), "no client has arrived yet");
    cr_assert_eq(cut_over(FIRST, revision()), ETCD_OK, "a retry");
    changes_expect(FIRST, ETCD_E_MIGRATION_FENCED);
    changes_expect(0, ETCD_E_MIGRATION_FENCED);
    cr_assert_eq(begin(FIRST, 0, false), ETCD_E_MIGRATION_FENCED);
    cr_assert_eq(begin(SECOND, FIRST, false), ETCD_E_MIGRATION_FENCED);
    cr_assert_eq(begin(SECOND, FIRST, true), ETCD_OK);
    changes_expect(SECOND, ETCD_OK);
    cr_assert_eq(cut_over(SECOND, revision()), ETCD_OK);
    cr_assert_eq(begin(THIRD, FIRST, true), ETCD_E_MIGRATION_FENCED, "an ID reopens only once");
}

Test(keyspace_migration, a_client_s_write_ends_the_deferral_for_good)
{
    cr_assert_eq(begin(FIRST, 0, false), ETCD_OK);
    changes_expect(FIRST, ETCD_OK);
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    put.key = pb_of_slice(slice_of_text("client"));
    cr_assert_eq(machine_rig_put(&rig, &put), ETCD_OK);
    cr_assert_not(keyspace_is_migrating(rig.keyspace));
    machine_rig_restart(&rig);
    cr_assert_not(keyspace_is_migrating(rig.keyspace));
}

Test(keyspace_migration, a_cutover_needs_the_last_revision_and_free_space)
{
    cr_assert_eq(begin(FIRST, 0, false), ETCD_OK);
    cr_assert_eq(cut_over(FIRST, revision() + 1), ETCD_E_NOT_NEXT_REVISION);
    alarm_set(MACHINE_ALARM_NOSPACE, true);
    cr_assert_eq(cut_over(FIRST, revision()), ETCD_E_NO_SPACE);
    cr_assert_eq(keyspace_migration(rig.keyspace)->cutover_revision, 0);
}

Test(keyspace_migration, readonly_rejects_deletes_and_expiry)
{
    int64_t deleted;
    Holdfastpb__LeaseRevoke expiry = HOLDFASTPB__LEASE_REVOKE__INIT;
    expiry.ids = (int64_t[]){ LEASE };
    expiry.n_ids = 1;
    expiry.expired_in_term = 1;
    alarm_set(MACHINE_ALARM_READONLY, true);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "k", "v")), ETCD_E_READ_ONLY);
    cr_assert_eq(machine_rig_delete(&rig, make_delete(&rig.arena, "k", NULL), &deleted),
                 ETCD_E_READ_ONLY);
    cr_assert_eq(apply(PB_COMMAND(LEASE_REVOKE, lease_revoke, &expiry)), ETCD_E_READ_ONLY);
    alarm_set(MACHINE_ALARM_READONLY, false);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "k", "v")), ETCD_OK);
}

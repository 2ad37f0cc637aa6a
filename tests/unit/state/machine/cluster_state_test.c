/* Cluster-wide state: alarms, the feature level, and which hash covers them. */
#include <criterion/criterion.h>

#include "proto/pb_arena.h"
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

TestSuite(machine_cluster_state, .init = setup, .fini = done);

/* Returns true if the alarm is now raised or, when clearing it, if it was raised. */
static bool alarm_change(struct machine_rig *r, uint64_t member, uint32_t type, bool is_on)
{
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.member_id = member;
    change.type = type;
    change.is_on = is_on;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    command.alarm = &change;
    struct command_reply reply = { .arena = &r->arena };
    cr_assert_eq(machine_rig_apply(r, &command, &reply), MACHINE_OK);
    cr_assert_eq(reply.error, ETCD_OK);
    return reply.alarm.type != MACHINE_ALARM_NONE;
}

static bool is_on(uint64_t member, enum machine_alarm_type type)
{
    return machine_alarm_is_on(machine_alarms(rig.machine), member, type);
}

static struct machine_state state(void)
{
    return *machine_state(rig.machine);
}

Test(machine_cluster_state, an_alarm_is_identified_by_member_and_type)
{
    cr_assert(alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, true));
    cr_assert(alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, true), "raising it again succeeds");
    cr_assert(alarm_change(&rig, 3, MACHINE_ALARM_CORRUPT, true));
    cr_assert_not(alarm_change(&rig, 3, MACHINE_ALARM_NONE, true));
    cr_assert_not(alarm_change(&rig, 3, 9, true), "an unknown type");
    cr_assert_eq(machine_alarms(rig.machine)->count, 2);
    cr_assert(is_on(0, MACHINE_ALARM_NOSPACE) && is_on(7, MACHINE_ALARM_NOSPACE));
    cr_assert_not(is_on(3, MACHINE_ALARM_NOSPACE));
    cr_assert_not(alarm_change(&rig, 3, MACHINE_ALARM_NOSPACE, false), "it was not raised");
    cr_assert(alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, false));
    cr_assert_not(is_on(0, MACHINE_ALARM_NOSPACE));
    cr_assert(is_on(3, MACHINE_ALARM_CORRUPT));
}

Test(machine_cluster_state, a_removed_member_gets_no_alarm)
{
    cr_assert(membership_remove(&rig.membership, 1));
    cr_assert_not(alarm_change(&rig, 1, MACHINE_ALARM_NOSPACE, true));
    cr_assert_not(is_on(0, MACHINE_ALARM_NOSPACE));
}

Test(machine_cluster_state, nospace_rejects_puts_but_allows_deletes_and_compaction)
{
    struct arena *a = &rig.arena;
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "v")), ETCD_OK);
    alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, true);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "w")), ETCD_E_NO_SPACE);
    int64_t deleted;
    cr_assert_eq(machine_rig_delete(&rig, make_delete(a, "k", NULL), &deleted), ETCD_OK);
    cr_assert_eq(deleted, 1);
    cr_assert_eq(machine_rig_compact(&rig, state().revision), ETCD_OK);
    alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, false);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "w")), ETCD_OK);
}

static enum etcd_error revoke(uint64_t expired_in_term)
{
    int64_t id = 7;
    Holdfastpb__LeaseRevoke r = HOLDFASTPB__LEASE_REVOKE__INIT;
    r.ids = &id;
    r.n_ids = 1;
    r.expired_in_term = expired_in_term;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    command.lease_revoke = &r;
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    return reply.error;
}

/* An expiry would consume a revision that the successor also uses. */
Test(machine_cluster_state, moved_rejects_all_client_writes)
{
    struct arena *a = &rig.arena;
    int64_t deleted;
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "v")), ETCD_OK);
    cr_assert(alarm_change(&rig, 7, MACHINE_ALARM_MOVED, true));
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "w")), ETCD_E_MOVED);
    cr_assert_eq(machine_rig_delete(&rig, make_delete(a, "k", NULL), &deleted), ETCD_E_MOVED);
    cr_assert_eq(revoke(0), ETCD_E_MOVED);
    cr_assert_eq(revoke(1), ETCD_E_MOVED);
    cr_assert_str_eq(machine_rig_value(&rig, "k"), "v");
    Holdfastpb__Unfence unfence = HOLDFASTPB__UNFENCE__INIT;
    Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &unfence);
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_eq(machine_rig_put(&rig, make_put(a, "k", "w")), ETCD_OK);
}

Test(machine_cluster_state, alarms_survive_a_restart)
{
    for (uint64_t member = 20; member > 0; member--)
        alarm_change(&rig, member, member % 2 ? MACHINE_ALARM_NOSPACE : MACHINE_ALARM_CORRUPT,
                     true);
    alarm_change(&rig, 9, MACHINE_ALARM_NOSPACE, false);
    struct machine_alarms before = *machine_alarms(rig.machine);
    uint64_t hash = machine_state_hash(machine_state(rig.machine));
    machine_rig_restart(&rig);
    const struct machine_alarms *after = machine_alarms(rig.machine);
    cr_assert_eq(after->count, 19);
    for (uint32_t i = 0; i < after->count; i++) {
        cr_assert_eq(after->items[i].member, before.items[i].member, "the order is the same");
        cr_assert_eq(after->items[i].type, before.items[i].type);
    }
    cr_assert_eq(machine_state_hash(machine_state(rig.machine)), hash);
}

Test(machine_cluster_state, alarms_have_a_cap)
{
    for (uint64_t member = 1; member <= MACHINE_ALARMS_MAX + 5; member++)
        alarm_change(&rig, member, MACHINE_ALARM_CORRUPT, true);
    alarm_change(&rig, 1, MACHINE_ALARM_MOVED, true);
    cr_assert(machine_alarm_is_on(machine_alarms(rig.machine), 0, MACHINE_ALARM_MOVED));
    cr_assert_eq(machine_alarms(rig.machine)->count, MACHINE_ALARMS_MAX);
    machine_rig_restart(&rig);
    cr_assert_eq(machine_alarms(rig.machine)->count, MACHINE_ALARMS_MAX);
}

Test(machine_cluster_state, each_hash_covers_its_own_part_of_the_state)
{
    struct machine_state before = state();
    alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, true);
    cr_assert_eq(state().state_hash, before.state_hash);
    cr_assert_neq(state().cluster_hash, before.cluster_hash);
    alarm_change(&rig, 7, MACHINE_ALARM_NOSPACE, false);
    before = state();
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "k", "v")), ETCD_OK);
    cr_assert_neq(state().state_hash, before.state_hash);
    cr_assert_eq(state().cluster_hash, before.cluster_hash);
}

Test(machine_cluster_state, member_attributes_are_in_the_cluster_hash)
{
    Holdfastpb__MemberAttributes attributes = HOLDFASTPB__MEMBER_ATTRIBUTES__INIT;
    attributes.member_id = 1;
    attributes.name = "another";
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_MEMBER_ATTRIBUTES;
    command.member_attributes = &attributes;
    struct machine_state before = state();
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    cr_assert_neq(state().cluster_hash, before.cluster_hash);
    cr_assert_eq(state().state_hash, before.state_hash);
}

/* ---- the feature level ---- */

/* Every command in this release needs level 1, so the test starts at level 0. */
Test(machine_cluster_state, a_command_above_the_feature_level_has_no_effect)
{
    machine_close(rig.machine);
    struct machine_state below = { .revision = 1, .feature_level = 0 };
    cr_assert_eq(machine_open(&rig.machine, rig.kv, &rig.membership, &below), MACHINE_OK);
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    change.type = MACHINE_ALARM_NOSPACE;
    change.is_on = true;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    command.alarm = &change;
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    cr_assert_eq(reply.error, ETCD_E_NOT_CAPABLE);
    cr_assert_eq(machine_alarms(rig.machine)->count, 0);
}

Test(machine_cluster_state, the_required_level_is_derived_from_the_payload)
{
    struct slice payload;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    Holdfastpb__AlarmChange change = HOLDFASTPB__ALARM_CHANGE__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    command.alarm = &change;
    cr_assert(pb_arena_pack(&rig.arena, &command.base, &payload));
    cr_assert_eq(machine_command_level(payload), 1);
    static const struct {
        const char *bytes;
        uint32_t level;
    } cases[] = { { "\x0a", 1 },          { "", UINT32_MAX },     { "\xff", UINT32_MAX },
                  { "\x01", UINT32_MAX }, { "\x7a", UINT32_MAX }, { "\xfa\x7f", UINT32_MAX } };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        cr_assert_eq(machine_command_level(slice_of_text(cases[i].bytes)), cases[i].level,
                     "case %zu", i);
}

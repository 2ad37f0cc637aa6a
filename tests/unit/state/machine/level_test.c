/* The feature level in the state machine, across an upgrade to the next release. */
#include "state/machine/level.h"

#include <criterion/criterion.h>

#include "proto/pb_arena.h"
#include "tests/support/machine_rig.h"
#include "tests/support/next_release.h"

static struct machine_rig rig;
static bool is_upgraded;

bool next_release_is_active(void)
{
    return is_upgraded;
}

static uint32_t old_level;

static void setup(void)
{
    machine_rig_init(&rig);
    old_level = machine_level_max();
    is_upgraded = true;
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(machine_level, .init = setup, .fini = done);

static enum machine_err raise_level(uint32_t to)
{
    Holdfastpb__FeatureLevel level = HOLDFASTPB__FEATURE_LEVEL__INIT;
    level.level = to;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL;
    command.feature_level = &level;
    return machine_rig_apply(&rig, &command, NULL);
}

/* Applies the command that needs the new level, with a revision that is already in the past. */
static enum etcd_error replay(void)
{
    Holdfastpb__Replay change = HOLDFASTPB__REPLAY__INIT;
    change.step_case = HOLDFASTPB__REPLAY__STEP_TXN;
    change.txn = make_txn_empty(&rig.arena);
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_REPLAY;
    command.replay = &change;
    struct slice payload;
    cr_assert(pb_arena_pack(&rig.arena, &command.base, &payload));
    cr_assert_eq(machine_command_level(payload), old_level + 1);
    struct command_reply reply = { .arena = &rig.arena };
    cr_assert_eq(machine_rig_apply(&rig, &command, &reply), MACHINE_OK);
    return reply.error;
}

Test(machine_level, a_command_takes_effect_only_at_its_level)
{
    cr_assert_eq(replay(), ETCD_E_NOT_CAPABLE);
    cr_assert_eq(raise_level(old_level + 1), MACHINE_OK);
    cr_assert_eq(replay(), ETCD_E_NOT_NEXT_REVISION);
}

Test(machine_level, raising_it_changes_only_the_cluster_hash)
{
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "key", "value")), ETCD_OK);
    struct machine_state before = *machine_state(rig.machine);
    cr_assert_eq(raise_level(old_level + 1), MACHINE_OK);
    cr_assert_eq(machine_state(rig.machine)->state_hash, before.state_hash);
    cr_assert_neq(machine_state(rig.machine)->cluster_hash, before.cluster_hash);
}

Test(machine_level, never_decreases)
{
    cr_assert_eq(raise_level(old_level + 1), MACHINE_OK);
    cr_assert_eq(raise_level(old_level), MACHINE_OK);
    cr_assert_eq(machine_state(rig.machine)->feature_level, old_level + 1);
}

Test(machine_level, the_old_release_stops_at_the_raise)
{
    is_upgraded = false;
    cr_assert_eq(raise_level(old_level + 1), MACHINE_E_UNKNOWN);
    cr_assert_eq(machine_state(rig.machine)->feature_level, old_level);
}

static uint64_t cluster_hash_after_alarm(bool is_on)
{
    Holdfastpb__AlarmChange alarm = HOLDFASTPB__ALARM_CHANGE__INIT;
    alarm.member_id = 1;
    alarm.type = MACHINE_ALARM_NOSPACE;
    alarm.is_on = is_on;
    Holdfastpb__Command command = HOLDFASTPB__COMMAND__INIT;
    command.command_case = HOLDFASTPB__COMMAND__COMMAND_ALARM;
    command.alarm = &alarm;
    cr_assert_eq(machine_rig_apply(&rig, &command, NULL), MACHINE_OK);
    return machine_state(rig.machine)->cluster_hash;
}

Test(machine_level, zero_pauses_the_cluster_hash_until_the_next_level)
{
    uint64_t data_hash = machine_state(rig.machine)->state_hash;
    cr_assert_eq(raise_level(0), MACHINE_OK);
    cr_assert_eq(machine_state(rig.machine)->feature_level, old_level);
    cr_assert_eq(cluster_hash_after_alarm(true), MACHINE_CLUSTER_HASH_PAUSED);
    cr_assert_eq(cluster_hash_after_alarm(false), MACHINE_CLUSTER_HASH_PAUSED);
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "key", "value")), ETCD_OK);
    cr_assert_neq(machine_state(rig.machine)->state_hash, data_hash);

    cr_assert_eq(raise_level(old_level), MACHINE_OK);
    uint64_t resumed = machine_state(rig.machine)->cluster_hash;
    cr_assert_neq(resumed, MACHINE_CLUSTER_HASH_PAUSED);
    cr_assert_neq(cluster_hash_after_alarm(true), resumed);
}

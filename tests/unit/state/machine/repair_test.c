#include "state/machine/repair.h"

#include <criterion/criterion.h>

#include "proto/pb_value.h"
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

TestSuite(machine_repair, .init = setup, .fini = done);

static int64_t revision(void)
{
    return machine_state(rig.machine)->revision;
}

static enum etcd_error repair(make_op *op)
{
    struct command_reply reply = { .arena = &rig.arena };
    make_txn *txn = make_txn_empty(&rig.arena);
    make_then(&rig.arena, txn, op);
    cr_assert_eq(machine_rig_apply(&rig, &PB_COMMAND(REPAIR, repair, txn), &reply), MACHINE_OK);
    return reply.error;
}

static void put(void)
{
    cr_assert_eq(machine_rig_put(&rig, make_put(&rig.arena, "key", "damaged")), ETCD_OK);
}

Test(machine_repair, marks_exactly_the_revisions_that_it_writes)
{
    put();
    cr_assert_eq(repair(make_op_put(&rig.arena, "key", "old")), ETCD_OK);
    cr_assert_eq(repair(make_op_put(&rig.arena, "other", "old")), ETCD_OK);
    cr_assert_str_eq(machine_rig_value(&rig, "key"), "old");
    cr_assert_eq(repair(make_op_delete(&rig.arena, "absent", nullptr)), ETCD_OK);
    put();
    machine_rig_restart(&rig);
    cr_assert_eq(revision(), 5);
    cr_assert_eq(machine_repairs(rig.machine)->count, 1);
    for (int64_t r = 1; r <= 6; r++)
        cr_assert_eq(repairs_have(machine_repairs(rig.machine), r), r == 3 || r == 4);
}

Test(machine_repair, forgets_the_oldest_runs)
{
    for (size_t i = 0; i < REPAIR_RUNS_MAX + 2; i++) {
        cr_assert_eq(repairs_known_since(machine_repairs(rig.machine)) > 0, i >= REPAIR_RUNS_MAX);
        arena_reset(&rig.arena);
        put();
        cr_assert_eq(repair(make_op_put(&rig.arena, "key", "old")), ETCD_OK);
    }
    machine_rig_restart(&rig);
    const struct repairs *repairs = machine_repairs(rig.machine);
    cr_assert_eq(repairs_known_since(repairs), 7);
    for (int64_t r = 1; r <= revision(); r++)
        cr_assert_eq(repairs_have(repairs, r), r >= 7 && r % 2 == 1);
}

Test(machine_repair, has_no_effect_at_the_first_level)
{
    rig.machine->state.feature_level = MACHINE_LEVEL_FIRST;
    const struct machine_state before = *machine_state(rig.machine);
    cr_assert_eq(repair(make_op_put(&rig.arena, "key", "old")), ETCD_E_NOT_CAPABLE);
    cr_assert_eq(machine_state_hash(machine_state(rig.machine)), machine_state_hash(&before));
    cr_assert_eq(revision(), before.revision);
}

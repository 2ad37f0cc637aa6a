/* Tests replication slots, which record how far each consumer has read the log. */
#include "state/machine/slot.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "state/keyspace/auth.h"
#include "state/keyspace/users.h"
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

TestSuite(replication_slot, .init = setup, .fini = done);

static void apply(struct slice payload)
{
    Holdfastpb__Command *command = holdfastpb__command__unpack(NULL, payload.size, payload.data);
    cr_assert_not_null(command);
    cr_assert_eq(machine_command_level(payload), 1);
    cr_assert_eq(machine_rig_apply(&rig, command, NULL), MACHINE_OK);
    holdfastpb__command__free_unpacked(command, NULL);
}

static void move(const char *name, const char *from_timeline, const char *timeline, uint64_t index)
{
    struct replication_slot to = { .index = index, .wall_ms = 1000 + index };
    const struct timeline_adoption adoption = { name, from_timeline, timeline, .begin_index = index,
                                                .began_ms = to.wall_ms };
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    snprintf(to.name, sizeof to.name, "%s", name);
    snprintf(to.timeline, sizeof to.timeline, "%s", timeline);
    bool is_advance = strcmp(from_timeline, timeline) == 0;
    struct slice payload = is_advance ? replication_slot_command(&to, bytes)
                                      : succession_adopt_command(&adoption, bytes);
    cr_assert_eq(machine_advances_slot(payload), is_advance);
    apply(payload);
}

static const struct replication_slot *slot(const char *name)
{
    return replication_slot_find(replication_slots(rig.machine), name);
}

Test(replication_slot, advances_only_on_its_current_timeline)
{
    static const struct {
        const char *what;
        const char *from_timeline;
        const char *timeline;
        uint64_t index;
        uint64_t expected;
    } rows[] = {
        { "forward", "a", "a", 20, 20 },
        { "backward, by a deposed leader", "a", "a", 15, 20 },
        { "on a timeline that has ended", "b", "b", 30, 20 },
        { "to a new timeline, which may start earlier", "a", "b", 12, 12 },
        { "to another one, by a deposed leader", "a", "c", 40, 12 },
        { "a late update on the old timeline", "a", "a", 40, 12 },
    };
    move("archive", "", "a", 10);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        move("archive", rows[i].from_timeline, rows[i].timeline, rows[i].index);
        cr_assert_eq(slot("archive")->index, rows[i].expected, "%s", rows[i].what);
    }
    cr_assert_str_eq(slot("archive")->timeline, "b");
}

Test(replication_slot, the_slowest_consumer_retains_the_log)
{
    static const char *const names[] = { "archive", "standby" };
    cr_assert_eq(replication_slots_next(replication_slots(rig.machine), names, 2), UINT64_MAX);
    move("standby", "", "a", 30);
    move("archive", "", "b", 20);
    cr_assert_eq(replication_slots_next(replication_slots(rig.machine), names, 2), 21);
    cr_assert_eq(replication_slots_next(replication_slots(rig.machine), &names[1], 1), 31);
}

Test(replication_slot, survives_a_restart)
{
    move("standby", "", "a", 30);
    move("archive", "", "line", 20);
    machine_rig_restart(&rig);
    cr_assert_eq(replication_slots(rig.machine)->count, 2);
    cr_assert_eq(slot("standby")->index, 30);
    cr_assert_eq(slot("archive")->index, 20);
    cr_assert_eq(slot("archive")->wall_ms, 1020);
    cr_assert_str_eq(slot("archive")->timeline, "line");
}

Test(replication_slot, the_number_of_slots_is_capped)
{
    char name[16];
    for (int i = 0; i < REPL_SLOTS_MAX + 1; i++) {
        snprintf(name, sizeof name, "slot%d", i);
        move(name, "", "line", 5);
    }
    cr_assert_eq(replication_slots(rig.machine)->count, REPL_SLOTS_MAX);
    cr_assert_null(slot(name));
}

Test(replication_slot, a_restored_cluster_continues_no_timeline)
{
    move("archive", "", "line", 20);
    int64_t revision = machine_state(rig.machine)->revision;
    uint64_t applied_index = machine_state(rig.machine)->applied.index;
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_reset(rig.machine, 1000), MACHINE_OK);
    machine_batch_end(rig.machine);
    cr_assert(users_auth(keyspace_users(rig.keyspace))->revision & AUTH_RANGE_ENDED);
    cr_assert(slot("archive")->has_ended);
    cr_assert_eq(slot("archive")->index, applied_index, "the next timeline continues from there");
    cr_assert_eq(machine_state(rig.machine)->revision, revision + 1000);
    cr_assert_eq(machine_state(rig.machine)->compact_revision, revision + 1000);
    machine_rig_restart(&rig);
    cr_assert(slot("archive")->has_ended);
    move("archive", "line", "next", 25);
    cr_assert_not(slot("archive")->has_ended);
}

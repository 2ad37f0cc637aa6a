/* Tests the replicated record of epochs, timeline numbers and the fence. */
#include "state/machine/succession.h"

#include <criterion/criterion.h>

#include "state/members/epoch.h"
#include "tests/support/machine_rig.h"

enum { HISTORY = 0xfeed };

static struct machine_rig rig;

/* Every step is followed by a restart, so each test also covers the row's encoding. */
static const struct succession *state(void)
{
    machine_rig_restart(&rig);
    const struct succession *s = machine_succession(rig.machine);
    cr_assert_eq(machine_alarm_is_on(machine_alarms(rig.machine), 0, MACHINE_ALARM_MOVED),
                 s->fence.index != 0);
    return s;
}

static uint64_t applied_index(void)
{
    return machine_state(rig.machine)->applied.index;
}

static void entry_apply(struct entry_header header, struct slice payload,
                        struct command_reply *reply)
{
    header.pos.index = applied_index() + 1;
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_apply(rig.machine, &header, payload, reply), MACHINE_OK);
    machine_batch_end(rig.machine);
}

static void elect(uint64_t term, uint64_t random)
{
    entry_apply((struct entry_header){ RAFT_ENTRY_NOOP, { .term = term }, .request_id = random },
                slice_of(NULL, 0), NULL);
}

static enum etcd_error apply(struct slice payload)
{
    struct command_reply reply = { .error = ETCD_OK };
    entry_apply((struct entry_header){ .type = RAFT_ENTRY_COMMAND,
                                       .pos = machine_state(rig.machine)->applied },
                payload, &reply);
    return reply.error;
}

static void adopt(const char *from, const char *to, uint64_t epoch, uint32_t number, uint64_t index)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    const struct timeline_adoption a = {
        "archive", from, to, epoch, .number = number, .applied_index = index
    };
    apply(succession_adopt_command(&a, bytes));
}

static enum etcd_error moved_change(bool is_on)
{
    uint8_t bytes[MACHINE_ALARM_COMMAND_BYTES_MAX];
    return apply(
        machine_alarm_command(&(struct machine_alarm){ 1, MACHINE_ALARM_MOVED }, is_on, bytes));
}

static void fence(struct lineage seen)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    const struct fence_order order = { seen, 7, 1, .reason = "superseded" };
    apply(succession_fence_command(&order, bytes));
}

static void diverge(uint64_t term, uint64_t shared_index)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    const struct fence_order order = { state()->lineage, 1,    1,
                                       "diverged",       term, .shared = { 1, shared_index } };
    apply(succession_fence_command(&order, bytes));
}

static void unfence(uint32_t supersedes)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    Holdfastpb__Unfence request = HOLDFASTPB__UNFENCE__INIT;
    request.supersedes = supersedes;
    const Holdfastpb__Command command = PB_COMMAND(UNFENCE, unfence, &request);
    apply(slice_of(bytes, holdfastpb__command__pack(&command, bytes)));
}

static void setup(void)
{
    machine_rig_init(&rig);
    elect(1, HISTORY);
}

static void done(void)
{
    machine_rig_done(&rig);
}

TestSuite(succession, .init = setup, .fini = done);

Test(succession, the_first_leader_chooses_the_history)
{
    elect(2, 77);
    cr_assert_eq(state()->lineage.history, HISTORY);
    cr_assert_eq(state()->reason, EPOCH_BOOTSTRAP);
    cr_assert_eq(state()->lineage.unrecorded, 1);
}

Test(succession, an_epoch_is_later_than_its_parent_and_earlier_than_a_recorded_rival)
{
    adopt("", "a", 0, 1, 0);
    const struct lineage first = state()->lineage, rival = { HISTORY, 3, 2, 0 };
    uint64_t fork = applied_index();
    elect(9 * EPOCH_TERMS, 0);
    const struct lineage forced = state()->lineage;
    cr_assert(state()->reason == EPOCH_FORCE && state()->fork.index == fork);
    cr_assert(replication_slots(rig.machine)->items[0].has_ended);
    cr_assert_eq(lineage_compare(&forced, &first), LINEAGE_LATER);
    cr_assert_eq(lineage_compare(&first, &forced), LINEAGE_NOT_LATER);
    cr_assert_eq(lineage_compare(&rival, &forced), LINEAGE_LATER);
    adopt("a", "b", 0, 3, 0);
    cr_assert_eq(state()->lineage.timeline, 1, "a leader of the old epoch has no effect");
    adopt("a", "b", 9, 3, 0);
    cr_assert_eq(lineage_compare(&state()->lineage, &rival), LINEAGE_LATER);
    cr_assert_eq(lineage_compare(&state()->lineage, &forced), LINEAGE_SAME);
    cr_assert_eq(lineage_compare(&(struct lineage){ 5, 10, 9, 0 }, &first), LINEAGE_NOT_LATER);
}

Test(succession, a_restore_keeps_the_history_and_drops_the_fence)
{
    moved_change(true);
    uint64_t fork = applied_index();
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_reset(rig.machine, 1000), MACHINE_OK);
    machine_batch_end(rig.machine);
    cr_assert(state()->is_restored);
    elect(4 * EPOCH_TERMS, 77);
    const struct succession *s = state();
    cr_assert(s->lineage.history == HISTORY && s->reason == EPOCH_RESTORE && !s->is_restored);
    cr_assert(s->fork.index == fork && s->fence.index == 0);
    cr_assert_not(succession_has_writes(s, machine_state(rig.machine)->revision));
}

Test(succession, only_a_record_made_after_the_fence_lifts_it)
{
    adopt("", "a", 0, 1, 0);
    uint64_t before = applied_index();
    moved_change(true);
    cr_assert_eq(moved_change(false), ETCD_E_DISARM_FENCE);
    unfence(0);
    cr_assert(state()->fence.is_lift_requested);
    adopt("a", "a", 0, 2, before);
    cr_assert_neq(state()->fence.index, 0);
    uint64_t aborted = applied_index();
    moved_change(true); /* a second switchover */
    cr_assert_not(state()->fence.is_lift_requested);
    adopt("a", "a", 0, 3, aborted);
    cr_assert_neq(state()->fence.index, 0);
    adopt("a", "outside", 0, 0, applied_index());
    elect(EPOCH_TERMS, 0);
    cr_assert_neq(state()->fence.index, 0, "nor does a forced restart lift it");
    adopt("outside", "b", 1, 4, applied_index());
    cr_assert_eq(state()->fence.index, 0);
}

static void switchover_begin(void)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    Holdfastpb__AlarmChange alarm = HOLDFASTPB__ALARM_CHANGE__INIT;
    alarm.type = MACHINE_ALARM_MOVED;
    alarm.is_on = alarm.is_switchover = true;
    const Holdfastpb__Command command = PB_COMMAND(ALARM, alarm, &alarm);
    apply(slice_of(bytes, holdfastpb__command__pack(&command, bytes)));
}

Test(succession, only_the_fence_of_a_switchover_may_be_lifted_unasked)
{
    adopt("", "a", 0, 1, 0);
    switchover_begin();
    switchover_begin();
    cr_assert(state()->fence.is_switchover);
    moved_change(true); /* standby promote --force */
    cr_assert_not(state()->fence.is_switchover);
    switchover_begin();
    cr_assert_not(state()->fence.is_switchover);
    adopt("a", "a", 0, 2, applied_index());
    switchover_begin();
    elect(EPOCH_TERMS, 0);
    cr_assert(state()->fence.index != 0 && !state()->fence.is_switchover);
}

Test(succession, a_record_stays_in_doubt_after_its_request_has_lapsed)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    adopt("", "a", 0, 1, 0);
    moved_change(true);
    unfence(0);
    uint64_t first = applied_index();
    unfence(0);
    apply(succession_lapse_command(first, 0, bytes));
    cr_assert(state()->fence.is_lift_requested, "it had been repeated");
    apply(succession_send_command(2, bytes));
    uint64_t made = applied_index();
    apply(succession_lapse_command(state()->fence.order_index, 0, bytes));
    cr_assert(!state()->fence.is_lift_requested && state()->fence.has_lapsed);
    apply(succession_send_command(3, bytes));
    cr_assert_eq(state()->fence.sent, 2);
    adopt("a", "a", 0, 2, made);
    cr_assert(state()->fence.index == 0 && state()->fence.sent == 0);
}

Test(succession, an_outdated_verdict_raises_no_fence)
{
    adopt("", "a", 0, 1, 0);
    const struct lineage seen = state()->lineage;
    adopt("a", "a", 0, 2, 0);
    fence(seen);
    cr_assert_eq(state()->fence.index, 0);
    fence(state()->lineage);
    cr_assert_str_eq(state()->fence.reason, "superseded");
    unfence(3);
    elect(succession_next_term(state()), 0);
    cr_assert(state()->reason == EPOCH_UNFENCE && state()->fence.supersedes == 3);
}

Test(succession, a_forced_restart_is_not_mistaken_for_a_pending_unfence)
{
    adopt("", "a", 0, 1, 0);
    fence(state()->lineage);
    unfence(3);
    elect(succession_next_term(state()) + EPOCH_TERMS, 0);
    cr_assert_eq(state()->reason, EPOCH_FORCE);
}

Test(succession, a_deposed_leader_cannot_report_a_divergence)
{
    adopt("", "a", 0, 1, 0);
    elect(2, 0);
    diverge(1, 1);
    cr_assert(state()->fence.index == 0 && !state()->has_diverged);
}

Test(succession, after_a_divergence_the_next_epoch_departs_where_the_logs_did)
{
    adopt("", "a", 0, 1, 0);
    diverge(1, 1);
    diverge(1, 2);
    cr_assert(state()->has_diverged && replication_slots(rig.machine)->items[0].has_ended);
    uint64_t fork = applied_index();
    elect(EPOCH_TERMS, 0);
    const struct succession *s = state();
    cr_assert(s->reason == EPOCH_DIVERGENCE && !s->has_diverged && s->fence.index != 0);
    cr_assert(s->departure.index == 1 && s->fork.index == fork);
}

Test(succession, a_secondary_repositorys_timeline_does_not_move_the_departure)
{
    uint8_t bytes[SUCCESSION_COMMAND_BYTES_MAX];
    adopt("", "a", 0, 1, 0);
    uint64_t departure = applied_index();
    elect(EPOCH_TERMS, 0);
    apply(succession_adopt_command(&(struct timeline_adoption){ "archive-2", "", "b", .epoch = 1 },
                                   bytes));
    elect(2 * EPOCH_TERMS, 0);
    cr_assert(state()->departure.index == departure && state()->fork.index > departure);
    cr_assert_eq(machine_batch_begin(rig.machine), KV_OK);
    cr_assert_eq(machine_reset(rig.machine, 1000), MACHINE_OK);
    machine_batch_end(rig.machine);
    cr_assert_eq(state()->departure.index, departure, "nor does a restore from it");
}

Test(succession, without_an_archive_only_the_operators_own_fence_is_lifted_at_once)
{
    moved_change(true);
    unfence(0);
    cr_assert_eq(state()->fence.index, 0);
    fence(state()->lineage);
    unfence(0);
    cr_assert_neq(state()->fence.index, 0);
}

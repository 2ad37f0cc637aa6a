/* Repair of a node that has lost durable data: what it must not do, and when it has caught up
 * (I7). */
#include <criterion/criterion.h>

#include "raft/raft_internal.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_rig.h"

/* ---- the node under repair ---- */

/* A node in term 3 with three surviving entries, all of term 1. */
static struct rig damaged(void)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 3, .vote = 2, .commit = 9 };
    rig.start.awaits_repair = true;
    rig_open(&rig, "111");
    rig_tick(&rig, 0);
    return rig;
}

static enum raft_err heartbeat(struct rig *rig, uint64_t term, uint64_t last_index,
                               uint64_t repair_id)
{
    return rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT,
                                               .term = term,
                                               .heartbeat = { .last_index = last_index,
                                                              .repair_id = repair_id } });
}

static uint64_t repair_id_of(const struct rig *rig)
{
    return rig_message(rig, RAFT_MSG_HEARTBEAT_RESULT, 2)->heartbeat_result.repair_id;
}

Test(raft_repair, node_neither_votes_nor_campaigns)
{
    struct rig rig = damaged();
    cr_assert(raft_awaits_repair(rig.raft));
    cr_assert_eq(raft_commit_index(rig.raft), 0, "the persisted commit index cannot be trusted");
    rig_tick(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "no campaign");
    for (int pre = 0; pre < 2; pre++) {
        rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE,
                                             .term = 4,
                                             .vote = { .pre_vote = pre, .last = { 3, 99 } } });
        cr_assert_eq(rig.ready.message_count, 0, "neither a vote nor a rejection");
    }
    cr_assert_eq(raft_status(rig.raft).term, 4, "but it adopts the term");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_TIMEOUT_NOW, .term = 4 });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .term = 3 });
    cr_assert_neq(repair_id_of(&rig), 0, "even a stale leader gets the repair_id");
    rig_append(&rig, 3, (struct raft_pos){ 1, 3 }, "", 0, 10);
    cr_assert_neq(rig_message(&rig, RAFT_MSG_APPEND_RESULT, 2)->append_result.repair_id, 0);
    rig_append(&rig, 4, (struct raft_pos){ 3, 8 }, "", 0, 10);
    cr_assert_neq(rig_message(&rig, RAFT_MSG_APPEND_RESULT, 2)->append_result.repair_id, 0);
    rig_close(&rig);
}

/* A node in term 3 that has discarded a log which ended at entry 2 of term 2. */
static struct rig discarded(void)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 3 };
    rig.start.awaits_repair = true;
    rig.start.discarded = (struct raft_pos){ .term = 2, .index = 2 };
    rig_open(&rig, "");
    rig_tick(&rig, 0);
    return rig;
}

static bool grants(struct rig *rig, struct raft_pos last)
{
    rig_receive(rig, (struct raft_msg){
                         .type = RAFT_MSG_VOTE,
                         .term = 4,
                         .vote = { .pre_vote = true, .leader_is_dead = true, .last = last } });
    const struct raft_msg *result = rig_message(rig, RAFT_MSG_VOTE_RESULT, 2);
    bool granted = result && result->vote_result.granted;
    cr_assert_eq(result != NULL, granted || !raft_awaits_repair(rig->raft),
                 "only a node that could win rejects");
    return granted;
}

Test(raft_repair, a_discarded_log_still_decides_votes)
{
    struct rig rig = discarded();
    rig_tick(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "no campaign");
    cr_assert_not(grants(&rig, (struct raft_pos){ 2, 1 }));
    cr_assert_not(grants(&rig, (struct raft_pos){ 1, 9 }));
    cr_assert(grants(&rig, (struct raft_pos){ 2, 2 }));
    rig_append(&rig, 3, (struct raft_pos){ 0, 0 }, "122", 0, 10);
    cr_assert_not(grants(&rig, (struct raft_pos){ 2, 2 }), "the new log is longer");
    rig_close(&rig);
}

Test(raft_repair, a_node_without_its_log_counts_once_the_leader_knows)
{
    struct rig rig = discarded();
    struct raft_msg old = { .type = RAFT_MSG_HEARTBEAT, .term = 3, .heartbeat = { .commit = 2 } };
    cr_assert_not(raft_proves_lost_log(rig.raft, &old));
    cr_assert_eq(rig_receive(&rig, old), RAFT_OK);
    uint64_t id = repair_id_of(&rig);
    cr_assert_neq(id, 0);
    heartbeat(&rig, 3, 9, id);
    cr_assert_eq(repair_id_of(&rig), 0);
    rig_append(&rig, 3, (struct raft_pos){ 0, 0 }, "1", 0, 10);
    rig_durable(&rig);
    cr_assert_not(rig.ready.repair_caught_up);
    rig_append(&rig, 3, (struct raft_pos){ 1, 1 }, "2", 0, 10);
    cr_assert_not(rig.ready.repair_caught_up, "not durable yet");
    rig_durable(&rig);
    cr_assert(rig.ready.repair_caught_up, "it has all that it discarded");
    rig_close(&rig);
}

/* In the term of the restart, only a heartbeat that echoes the repair_id is recent enough. */
Test(raft_repair, an_old_heartbeat_sets_no_target)
{
    struct rig rig = damaged();
    cr_assert_eq(heartbeat(&rig, 3, 3, 0), RAFT_OK);
    uint64_t id = repair_id_of(&rig);
    cr_assert_neq(id, 0);
    rig_append(&rig, 3, (struct raft_pos){ 1, 3 }, "", 0, 10);
    cr_assert(raft_awaits_repair(rig.raft));
    heartbeat(&rig, 3, 3, id + 1);
    cr_assert(raft_awaits_repair(rig.raft), "a repair_id from another restart");
    heartbeat(&rig, 3, 5, id);
    cr_assert(raft_awaits_repair(rig.raft), "4 and 5 are missing");
    heartbeat(&rig, 3, 7, id);
    rig_append(&rig, 3, (struct raft_pos){ 1, 3 }, "22", 0, 10);
    cr_assert(raft_awaits_repair(rig.raft), "and not durable yet");
    rig_durable(&rig);
    cr_assert(rig.ready.repair_caught_up, "the first target counts");
    rig_tick(&rig, 1);
    cr_assert_not(rig.ready.repair_caught_up, "reported once");
    cr_assert(raft_awaits_repair(rig.raft), "the repair marker still exists");
    heartbeat(&rig, 3, 7, id);
    cr_assert_eq(repair_id_of(&rig), id);
    cr_assert_eq(rig_step(&rig, (struct raft_event){ .type = RAFT_EV_REPAIRED }), RAFT_OK);
    cr_assert_not(raft_awaits_repair(rig.raft));
    cr_assert_eq(heartbeat(&rig, 3, 7, id), RAFT_OK);
    cr_assert_eq(repair_id_of(&rig), 0);
    rig_tick(&rig, 300);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_repair, repair_cannot_finish_before_catching_up)
{
    struct rig rig = damaged();
    cr_assert_eq(rig_step(&rig, (struct raft_event){ .type = RAFT_EV_REPAIRED }), RAFT_OK);
    cr_assert(raft_awaits_repair(rig.raft));
    rig_close(&rig);
}

Test(raft_repair, any_heartbeat_of_a_later_term_sets_the_target)
{
    struct rig rig = damaged();
    heartbeat(&rig, 4, 4, 0);
    rig_append(&rig, 4, (struct raft_pos){ 1, 3 }, "4", 0, 10);
    rig_durable(&rig);
    cr_assert(rig.ready.repair_caught_up);
    rig_close(&rig);
}

Test(raft_repair, a_new_term_resets_the_target)
{
    struct rig rig = damaged();
    heartbeat(&rig, 4, 50, 0);
    rig_append(&rig, 4, (struct raft_pos){ 1, 3 }, "4", 0, 10);
    rig_durable(&rig);
    cr_assert(raft_awaits_repair(rig.raft));
    heartbeat(&rig, 5, 4, 0);
    cr_assert(raft_awaits_repair(rig.raft), "not verified in that term");
    rig_append(&rig, 5, (struct raft_pos){ 1, 3 }, "", 0, 10);
    cr_assert(raft_awaits_repair(rig.raft));
    rig_append(&rig, 5, (struct raft_pos){ 4, 4 }, "", 0, 10);
    cr_assert(rig.ready.repair_caught_up);
    rig_close(&rig);
}

/* The leader's commit index covers entries that the node acknowledged but has since lost. */
Test(raft_repair, commit_index_covering_lost_entries)
{
    struct rig rig = damaged();
    struct raft_msg m = { .type = RAFT_MSG_HEARTBEAT,
                          .term = 3,
                          .heartbeat = { .commit = 7, .last_index = 9 } };
    cr_assert_eq(rig_receive(&rig, m), RAFT_OK);
    cr_assert_eq(raft_commit_index(rig.raft), 0, "1 to 3 may be entries that were overwritten");
    rig_append(&rig, 3, (struct raft_pos){ 1, 1 }, "2", 0, 10);
    cr_assert_eq(rig_receive(&rig, m), RAFT_OK);
    cr_assert_eq(raft_commit_index(rig.raft), 2);
    m.term = 4;
    cr_assert_eq(rig_receive(&rig, m), RAFT_OK);
    rig_close(&rig);
}

Test(raft_repair, a_snapshot_repairs_too)
{
    struct rig rig = damaged();
    heartbeat(&rig, 4, 9, 0);
    struct raft_event event = { .type = RAFT_EV_SNAPSHOT_INSTALLED,
                                .snapshot_installed = { .pos = { 3, 9 },
                                                        .config = { 0, cluster_config("123") } } };
    cr_assert_eq(rig_step(&rig, event), RAFT_OK);
    cr_assert(rig.ready.repair_caught_up);
    rig_close(&rig);
}

Test(raft_repair, node_still_requests_read_indexes)
{
    struct rig rig = damaged();
    heartbeat(&rig, 3, 9, 0);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_READ, .read = { 5 } });
    cr_assert_not_null(rig_message(&rig, RAFT_MSG_READ_INDEX, 2));
    rig_close(&rig);
}

/* ---- the halted node ---- */

/* A node in term 1 whose three entries are committed. */
static struct rig halted(void)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 1, .commit = 3 };
    rig.start.is_halted = true;
    rig_open(&rig, "111");
    rig_tick(&rig, 0);
    return rig;
}

Test(raft_repair, a_halted_node_acknowledges_but_applies_nothing)
{
    struct rig rig = halted();
    rig_append(&rig, 1, (struct raft_pos){ 1, 3 }, "1", 4, 10);
    rig_durable(&rig);
    const struct raft_msg *m = rig_message(&rig, RAFT_MSG_APPEND_RESULT, 2);
    cr_assert(m->append_result.match == 4 && m->append_result.repair_id == 0);
    cr_assert_eq(rig.commit_seen, 0);
    rig_close(&rig);
}

Test(raft_repair, a_halted_node_campaigns_only_after_refusing_a_shorter_log)
{
    struct rig rig = halted();
    cr_assert(grants(&rig, (struct raft_pos){ 1, 3 }));
    rig_tick(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    cr_assert_not(grants(&rig, (struct raft_pos){ 1, 2 }));
    rig_tick(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    heartbeat(&rig, 2, 4, 0);
    rig_tick(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "another member could be elected");
    rig_close(&rig);
}

Test(raft_repair, a_halted_leader_only_passes_on_its_log)
{
    struct rig rig = halted();
    cr_assert_not(grants(&rig, (struct raft_pos){ 1, 2 }));
    rig_elect(&rig);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_E_FULL);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX, .term = 2 });
    cr_assert(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 2)->read_index_result.refused);
    rig_accept(&rig, 2, 3);
    cr_assert_eq(raft_transferee(rig.raft), 0, "it lacks the NOOP");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT_RESULT,
                                         .term = 2,
                                         .heartbeat_result = { .is_damaged = true } });
    rig_accept(&rig, 2, 4);
    cr_assert_not_null(rig_message(&rig, RAFT_MSG_TIMEOUT_NOW, 2));
    rig_accept(&rig, 3, 4);
    cr_assert_not_null(rig_message(&rig, RAFT_MSG_TIMEOUT_NOW, 3), "an intact member is preferred");
    rig_close(&rig);
}

Test(raft_repair, a_halted_leader_sends_no_snapshot)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 1 };
    rig.start.log_start = rig.start.flushed = (struct raft_pos){ 1, 5 };
    rig.start.is_halted = true;
    rig_open(&rig, "");
    cr_assert_not(grants(&rig, (struct raft_pos){ 1, 2 }));
    rig_elect(&rig);
    rig_reject(&rig, 2, 5, (struct raft_pos){ 1, 2 });
    struct raft_member_progress progress;
    cr_assert(raft_member_progress(rig.raft, 2, &progress) && progress.needs_snapshot);
    cr_assert_eq(rig.ready.snapshot_count, 0);
    rig_close(&rig);
}

/* ---- the leader ---- */

static struct rig leader(void)
{
    struct rig rig = rig_defaults();
    rig_open(&rig, "");
    rig_elect(&rig);
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    return rig;
}

static void accept_repairing(struct rig *rig, uint64_t match, uint64_t repair_id)
{
    rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_APPEND_RESULT,
                                        .term = 1,
                                        .append_result = { .match = match,
                                                           .window_free_bytes = 50,
                                                           .repair_id = repair_id } });
}

static void alive_repairing(struct rig *rig, uint64_t round, uint64_t repair_id)
{
    rig_receive(
        rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT_RESULT,
                                .term = 1,
                                .heartbeat_result = { .round = round, .repair_id = repair_id } });
}

Test(raft_repair, node_does_not_count_toward_commit)
{
    struct rig rig = leader();
    rig_accept(&rig, 2, 1);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
    alive_repairing(&rig, 0, 5);
    cr_assert_eq(rig.raft->members[1].match, 0, "its acknowledged entries may be lost");
    const struct raft_msg *m = rig_message(&rig, RAFT_MSG_APPEND, 2);
    cr_assert(m && m->append.prev.index == 2, "a probe");
    struct raft_member_progress progress;
    cr_assert(raft_member_progress(rig.raft, 2, &progress) && progress.repairing);
    cr_assert(progress.active);
    rig_durable(&rig);
    accept_repairing(&rig, 3, 5);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
    rig_tick(&rig, 20);
    m = rig_message(&rig, RAFT_MSG_HEARTBEAT, 2);
    cr_assert(m->heartbeat.repair_id == 5 && m->heartbeat.last_index == 3, "echoes the repair_id");
    rig_accept(&rig, 2, 3);
    cr_assert_eq(raft_commit_index(rig.raft), 3, "it is repaired");
    rig_close(&rig);
}

Test(raft_repair, another_restart_resets_match_again)
{
    struct rig rig = leader();
    accept_repairing(&rig, 3, 5);
    cr_assert_eq(rig.raft->members[1].match, 3);
    accept_repairing(&rig, 2, 6);
    cr_assert_eq(rig.raft->members[1].match, 2);
    rig_close(&rig);
}

Test(raft_repair, node_does_not_confirm_reads)
{
    struct rig rig = leader();
    rig_durable(&rig);
    rig_accept(&rig, 3, 3);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_READ, .read = { 7 } });
    uint64_t round = rig_message(&rig, RAFT_MSG_HEARTBEAT, 2)->heartbeat.round;
    alive_repairing(&rig, round, 5);
    cr_assert_eq(rig.ready.read_count, 0);
    rig_heartbeat_ack(&rig, 2, round);
    cr_assert_eq(rig.ready.read_count, 1);
    rig_close(&rig);
}

/* Neither its responses nor its requests count for check-quorum. */
Test(raft_repair, node_does_not_count_for_check_quorum)
{
    struct rig rig = leader();
    rig_durable(&rig);
    for (int i = 0; i < 9; i++) {
        rig_tick(&rig, 10);
        alive_repairing(&rig, 0, 5);
        rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX,
                                             .term = 1,
                                             .read_index = { (uint64_t)i } });
    }
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    rig_tick(&rig, 10);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_repair, leadership_is_not_transferred_to_the_node)
{
    struct rig rig = leader();
    rig_durable(&rig);
    rig_accept(&rig, 3, 3);
    accept_repairing(&rig, 3, 5);
    struct raft_event to_2 = { .type = RAFT_EV_TRANSFER, .transfer = { 2 } };
    cr_assert_eq(rig_step(&rig, to_2), RAFT_OK);
    cr_assert_null(rig_message(&rig, RAFT_MSG_TIMEOUT_NOW, 0), "not while it is awaiting repair");
    rig_accept(&rig, 2, 3);
    cr_assert_not_null(rig_message(&rig, RAFT_MSG_TIMEOUT_NOW, 2));
    rig_close(&rig);
}

Test(raft_repair, a_passive_sole_voter_follows_until_it_is_released)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 3 };
    rig.start.config.member_count = 1;
    rig_open(&rig, "111");
    raft_set_passive(rig.raft, true);
    rig_tick(&rig, 0);
    rig_append(&rig, 3, (struct raft_pos){ 1, 3 }, "1", 4, 10);
    rig_durable(&rig);
    rig_tick(&rig, 1);
    cr_assert_eq(raft_status(rig.raft).leader, 2);
    rig_tick(&rig, 20000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    raft_set_passive(rig.raft, false);
    rig_tick(&rig, 20000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE);
    rig_close(&rig);
}

/* Unlike a node under repair, a standby that has set its data aside has never acknowledged any of
 * it. */
Test(raft_repair, below_the_campaign_floor_a_node_only_votes)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 3 };
    rig.start.campaign_floor = (struct raft_pos){ 1, 4 };
    rig_open(&rig, "111");
    rig_tick(&rig, 0);
    rig_tick(&rig, 10000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE,
                                         .term = 4,
                                         .vote = { .pre_vote = true, .last = { 1, 4 } } });
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2)->vote_result.granted);
    rig_append(&rig, 3, (struct raft_pos){ 1, 3 }, "1", 0, 10);
    rig_durable(&rig);
    rig_tick(&rig, 20000);
    cr_assert_neq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

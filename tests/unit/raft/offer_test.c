/* Commit offers, and the reads that their requester confirms. */
#include <criterion/criterion.h>

#include "raft/raft_internal.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_rig.h"

static struct rig rig;

static void done(void)
{
    rig_close(&rig);
}

TestSuite(raft_offer, .fini = done);

/* Member 2 is distant, and everyone has the NOOP at index 1. */
static void lead(const char *config)
{
    rig = rig_defaults();
    rig.start.config = cluster_config(config);
    rig_open(&rig, "");
    rig_elect(&rig);
    raft_set_distant(rig.raft, 2, true);
    for (uint64_t id = 2; id <= rig.start.config.member_count; id++)
        rig_accept(&rig, id, 1);
}

static uint64_t offer_to(uint64_t member)
{
    const struct raft_msg *msg = rig_message(&rig, RAFT_MSG_APPEND, member);
    return msg ? msg->append.offer : 0;
}

static void write_durably(void)
{
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    rig_durable(&rig);
}

static void request_read(uint64_t from)
{
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX,
                                         .from = from,
                                         .term = raft_status(rig.raft).term,
                                         .read_index = { 7 } });
}

static void report_repair(uint64_t from)
{
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_APPEND_RESULT,
                                         .from = from,
                                         .term = raft_status(rig.raft).term,
                                         .append_result = { .match = 1, .repair_id = 9 } });
}

Test(raft_offer, goes_to_a_distant_member_once_only_its_disk_is_missing)
{
    lead("12345");
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_accept(&rig, 3, 2);
    cr_assert_eq(raft_acknowledged_index(rig.raft), 1);
    rig_durable(&rig);
    cr_assert(offer_to(2) == 2 && offer_to(4) == 0);
    cr_assert(raft_commit_index(rig.raft) == 1 && raft_acknowledged_index(rig.raft) == 2);
    rig_tick(&rig, 1);
    cr_assert_eq(offer_to(2), 0, "it is sent once");
}

Test(raft_offer, is_not_made_before_the_first_commit_of_the_term)
{
    rig = rig_defaults();
    rig.start.hard.term = 1;
    rig_open(&rig, "11");
    raft_set_distant(rig.raft, 2, true);
    rig_elect(&rig);
    rig_accept(&rig, 2, 2);
    cr_assert_eq(rig.raft->offered, 0);
}

Test(raft_offer, is_not_made_during_a_membership_change)
{
    lead("123");
    struct raft_config next = cluster_config("123 L4");
    cr_assert_eq(rig_propose_config(&rig, &next), RAFT_OK);
    write_durably();
    cr_assert_eq(rig.raft->offered, 0);
    rig_accept(&rig, 3, 2);
    cr_assert_eq(offer_to(2), 3);
}

Test(raft_offer, is_not_made_to_a_member_that_awaits_repair)
{
    lead("123");
    report_repair(2);
    write_durably();
    cr_assert_eq(raft_offer_for(rig.raft, raft_member(rig.raft, 2), 2), 0);
}

Test(raft_offer, is_not_made_to_a_silent_member)
{
    lead("123");
    for (int i = 0; i < 2; i++) {
        rig_tick(&rig, rig.options.election_timeout_ms / 2);
        rig_heartbeat_ack(&rig, 3, rig.raft->round);
    }
    write_durably();
    cr_assert_eq(raft_acknowledged_index(rig.raft), 1);
}

Test(raft_offer, is_covered_by_a_read_that_needs_no_round)
{
    lead("123");
    write_durably();
    request_read(3);
    cr_assert_eq(rig_message_count(&rig, RAFT_MSG_HEARTBEAT), 0);
    cr_assert_eq(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 3)->read_index_result.index, 2);
}

Test(raft_offer, requester_confirms_only_its_own_read_and_only_once)
{
    lead("12345");
    request_read(2);
    request_read(3);
    cr_assert_eq(rig_message_count(&rig, RAFT_MSG_READ_INDEX_RESULT), 0);
    rig_heartbeat_ack(&rig, 2, rig.raft->round);
    cr_assert_not_null(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 3));
    cr_assert_null(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 2));
}

Test(raft_offer, requester_that_is_no_part_of_a_quorum_confirms_nothing)
{
    lead("123 L4");
    report_repair(2);
    request_read(2);
    request_read(4);
    cr_assert_eq(rig.raft->read_count, 2);
}

static void follow(const char *terms)
{
    rig = rig_defaults();
    rig.start.hard.term = 1;
    rig_open(&rig, terms);
}

static void receive_offer(uint64_t term, struct raft_pos prev, uint64_t offer)
{
    cr_assert_eq(rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_APPEND,
                                                      .term = term,
                                                      .append = { .prev = prev, .offer = offer } }),
                 RAFT_OK);
}

Test(raft_offer, commits_once_the_entries_are_durable)
{
    follow("1");
    rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "11", 1, 10);
    receive_offer(1, (struct raft_pos){ 1, 3 }, 2);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
    rig_durable(&rig);
    cr_assert(rig.ready.committed.first == 2 && rig.ready.committed.last == 2);
}

Test(raft_offer, commits_only_what_matches_the_leader)
{
    follow("111");
    receive_offer(2, (struct raft_pos){ 1, 1 }, 3);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
}

Test(raft_offer, lapses_with_the_term)
{
    follow("1");
    rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "1", 1, 10);
    receive_offer(1, (struct raft_pos){ 1, 2 }, 2);
    rig_append(&rig, 2, (struct raft_pos){ 1, 1 }, "2", 1, 10);
    rig_durable(&rig);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
}

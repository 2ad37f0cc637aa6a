/* Leadership transfer, on request and when the leader's disk has stalled. */
#include <criterion/criterion.h>

#include "raft/raft_internal.h"
#include "tests/support/raft_cluster.h"
#include "tests/support/raft_rig.h"

static struct rig leader_of(const char *config)
{
    struct rig rig = rig_defaults();
    rig.start.config = cluster_config(config);
    rig_open(&rig, "");
    rig_elect(&rig);
    return rig;
}

/* Members 2 and 3 are caught up. */
static struct rig leader(void)
{
    struct rig rig = leader_of("123");
    rig_accept(&rig, 2, 1);
    rig_accept(&rig, 3, 1);
    return rig;
}

static enum raft_err transfer(struct rig *rig, uint64_t to)
{
    return rig_step(rig, (struct raft_event){ .type = RAFT_EV_TRANSFER, .transfer = { to } });
}

static enum raft_err resign(struct rig *rig)
{
    return rig_step(rig, (struct raft_event){ .type = RAFT_EV_TRANSFER, .transfer.resigns = true });
}

static const struct raft_msg *timeout_now(const struct rig *rig, uint64_t to)
{
    return rig_message(rig, RAFT_MSG_TIMEOUT_NOW, to);
}

/* ---- the leader ---- */

Test(raft_transfer, to_a_caught_up_member)
{
    struct rig rig = leader();
    cr_assert_eq(transfer(&rig, 3), RAFT_OK);
    cr_assert(timeout_now(&rig, 3) && timeout_now(&rig, 3)->term == 1);
    cr_assert_eq(raft_transferee(rig.raft), 3);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    rig_tick(&rig, 1);
    cr_assert_null(timeout_now(&rig, 3), "once");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE,
                                         .from = 3,
                                         .term = 2,
                                         .vote = { .transfer = true, .last = { 1, 1 } } });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    cr_assert_eq(raft_transferee(rig.raft), 0);
    rig_durable(&rig);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_close(&rig);
}

/* With no new entries, only an empty probe can show that the member is caught up. */
Test(raft_transfer, to_a_member_that_has_reconnected_to_an_idle_leader)
{
    struct rig rig = leader();
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LINK, .link = { 3, false } });
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LINK, .link = { 3, true } });
    cr_assert_eq(transfer(&rig, 3), RAFT_OK);
    rig_heartbeat_ack(&rig, 3, 0);
    cr_assert_not_null(rig_append_to(&rig, 3));
    rig_accept(&rig, 3, 1);
    cr_assert_not_null(timeout_now(&rig, 3));
    rig_close(&rig);
}

Test(raft_transfer, blocks_proposals_while_the_target_catches_up)
{
    struct rig rig = leader();
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    cr_assert_eq(transfer(&rig, 2), RAFT_OK);
    cr_assert_null(timeout_now(&rig, 2));
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_E_FULL);
    rig_durable(&rig);
    rig_accept(&rig, 3, 2);
    cr_assert_null(timeout_now(&rig, 0), "only the target gets TIMEOUT_NOW");
    rig_accept(&rig, 2, 2);
    cr_assert_not_null(timeout_now(&rig, 2));
    rig_close(&rig);
}

Test(raft_transfer, gives_up_after_an_election_timeout)
{
    struct rig rig = leader();
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    transfer(&rig, 2);
    uint64_t round = 1;
    for (int i = 0; i < 4; i++) {
        rig_tick(&rig, 20);
        rig_heartbeat_ack(&rig, 3, ++round);
        rig_durable(&rig);
        cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_E_FULL);
    }
    cr_assert_leq(rig.ready.deadline_ms, rig.now_ms + 20);
    rig_tick(&rig, 20);
    cr_assert_eq(raft_transferee(rig.raft), 0);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    rig_accept(&rig, 2, 3);
    cr_assert_null(timeout_now(&rig, 2), "too late");
    rig_close(&rig);
}

Test(raft_transfer, the_noop_may_still_be_proposed)
{
    struct rig rig = rig_defaults();
    rig_open(&rig, "");
    rig_tick(&rig, 0);
    rig_tick(&rig, 300);
    rig_receive(&rig, (struct raft_msg){
                          .type = RAFT_MSG_VOTE_RESULT, .term = 1, .vote_result = { true, true } });
    rig_durable(&rig);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE_RESULT,
                                         .term = 1,
                                         .vote_result = { false, true } });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    cr_assert_eq(transfer(&rig, 0), RAFT_E_TRANSFEREE, "no member has responded yet");
    cr_assert_eq(transfer(&rig, 2), RAFT_OK);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_NOOP, 10), RAFT_OK);
    rig_close(&rig);
}

Test(raft_transfer, to_the_most_up_to_date_voter)
{
    struct rig rig = leader_of("1234 L5");
    for (uint64_t id = 2; id <= 5; id++)
        rig_accept(&rig, id, 1);
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_durable(&rig);
    rig_accept(&rig, 5, 3);
    rig_accept(&rig, 3, 2);
    cr_assert_eq(transfer(&rig, 0), RAFT_OK);
    cr_assert_eq(raft_transferee(rig.raft), 3);
    rig_accept(&rig, 4, 3);
    cr_assert_eq(transfer(&rig, 0), RAFT_OK);
    cr_assert_eq(raft_transferee(rig.raft), 3, "a transfer is already in progress");
    cr_assert_eq(transfer(&rig, 2), RAFT_OK);
    cr_assert_eq(raft_transferee(rig.raft), 2, "an explicit target overrides it");
    rig_close(&rig);
}

Test(raft_transfer, rejects_ineligible_targets)
{
    struct rig rig = leader_of("12 L3");
    cr_assert_eq(transfer(&rig, 1), RAFT_E_TRANSFEREE, "itself");
    cr_assert_eq(transfer(&rig, 3), RAFT_E_TRANSFEREE, "a learner");
    cr_assert_eq(transfer(&rig, 9), RAFT_E_TRANSFEREE, "a non-member");
    cr_assert_eq(transfer(&rig, 0), RAFT_E_TRANSFEREE, "2 has not responded yet");
    cr_assert_eq(raft_transferee(rig.raft), 0);
    rig_accept(&rig, 2, 1);
    rig.now_ms += 90;
    rig_heartbeat_ack(&rig, 2, 1);
    cr_assert_eq(transfer(&rig, 0), RAFT_OK);
    rig_close(&rig);
    rig = rig_defaults();
    rig_open(&rig, "");
    cr_assert_eq(transfer(&rig, 2), RAFT_E_NOT_LEADER);
    rig_close(&rig);
}

/* The leader yields only to the member to which it sent TIMEOUT_NOW. */
Test(raft_transfer, the_leader_yields_only_to_its_target)
{
    struct rig rig = leader();
    struct raft_msg vote = {
        .type = RAFT_MSG_VOTE, .from = 2, .term = 2, .vote = { .transfer = true, .last = { 1, 1 } }
    };
    rig_receive(&rig, vote);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER, "no TIMEOUT_NOW was sent");
    transfer(&rig, 3);
    rig_receive(&rig, vote);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER, "TIMEOUT_NOW went to another member");
    vote.from = 3;
    rig_receive(&rig, vote);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

/* ---- the target and its voters ---- */

static struct rig follower_of(const char *config)
{
    struct rig rig = rig_defaults();
    rig.start.config = cluster_config(config);
    rig_open(&rig, "");
    rig_append(&rig, 1, (struct raft_pos){ 0 }, "1", 0, 10);
    rig_durable(&rig);
    return rig;
}

Test(raft_transfer, the_target_campaigns_at_once)
{
    struct rig rig = follower_of("123");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_TIMEOUT_NOW, .term = 1 });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE);
    rig_durable(&rig);
    const struct raft_msg *m = rig_message(&rig, RAFT_MSG_VOTE, 3);
    cr_assert(m && m->vote.transfer && !m->vote.pre_vote && m->term == 2);
    rig_tick(&rig, 200);
    m = rig_message(&rig, RAFT_MSG_VOTE, 3);
    cr_assert(m && m->vote.pre_vote && !m->vote.transfer, "a later pre-vote is not a transfer");
    rig_receive(&rig, (struct raft_msg){
                          .type = RAFT_MSG_VOTE_RESULT, .term = 3, .vote_result = { true, true } });
    rig_durable(&rig);
    m = rig_message(&rig, RAFT_MSG_VOTE, 3);
    cr_assert(m && !m->vote.pre_vote && !m->vote.transfer, "nor is the vote that follows it");
    rig_close(&rig);
}

Test(raft_transfer, stale_or_misdirected_timeout_now_is_ignored)
{
    struct rig rig = follower_of("23 L1");
    struct raft_msg request = { .type = RAFT_MSG_TIMEOUT_NOW, .term = 1 };
    rig_receive(&rig, request);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "a learner");
    rig_close(&rig);
    rig = follower_of("123");
    request.from = 3;
    cr_assert_eq(rig_receive(&rig, request), RAFT_E_MESSAGE, "2 is the leader of term 1");
    request.term = 2;
    rig_receive(&rig, request);
    cr_assert_eq(raft_status(rig.raft).term, 1, "from a future term");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .from = 3, .term = 3 });
    request.from = 2;
    request.term = 1;
    cr_assert_eq(rig_receive(&rig, request), RAFT_OK);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "from a past term");
    rig_durable(&rig);
    rig_tick(&rig, 300);
    rig_receive(&rig, (struct raft_msg){
                          .type = RAFT_MSG_VOTE_RESULT, .term = 4, .vote_result = { true, true } });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE);
    request.term = 4;
    rig_receive(&rig, request);
    cr_assert_eq(raft_status(rig.raft).term, 4, "a candidate does not restart its election");
    rig_close(&rig);
}

Test(raft_transfer, overrides_leader_stickiness)
{
    struct rig rig = follower_of("123");
    struct raft_msg vote = { .type = RAFT_MSG_VOTE, .from = 3, .term = 2, .vote.last = { 1, 1 } };
    rig_receive(&rig, vote);
    cr_assert_eq(raft_status(rig.raft).term, 1);
    vote.vote.transfer = true;
    rig_receive(&rig, vote);
    cr_assert_eq(raft_status(rig.raft).term, 2);
    rig_durable(&rig);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_close(&rig);
}

/* ---- stalled disks ---- */

static void exchange_heartbeats(struct rig *rig, uint64_t for_ms)
{
    for (uint64_t ms = 0; ms < for_ms; ms += 10) {
        rig_tick(rig, 10);
        const struct raft_msg *m = rig_message(rig, RAFT_MSG_HEARTBEAT, 2);
        if (!m || raft_status(rig->raft).role != RAFT_LEADER)
            continue;
        uint64_t round = m->heartbeat.round;
        rig_heartbeat_ack(rig, 2, round);
        rig_heartbeat_ack(rig, 3, round);
    }
}

Test(raft_transfer, a_leader_whose_disk_stalls_hands_over)
{
    struct rig rig = leader();
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_accept(&rig, 2, 2);
    exchange_heartbeats(&rig, 1000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER, "the others may be as slow");
    cr_assert_eq(raft_transferee(rig.raft), 0);
    cr_assert_eq(resign(&rig), RAFT_OK);
    cr_assert_not_null(timeout_now(&rig, 2), "2 has the entry that is stuck on the leader's disk");
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_tick(&rig, 500);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "and it does not campaign");
    cr_assert_eq(rig.ready.message_count, 0);
    rig_durable(&rig);
    rig_tick(&rig, 0);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE, "until its disk recovers");
    rig_close(&rig);
}

Test(raft_transfer, a_stalled_leader_without_a_target_steps_down)
{
    struct rig rig = leader_of("12");
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    cr_assert_eq(resign(&rig), RAFT_OK);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_transfer, a_resigning_leader_starts_the_election_even_if_its_target_lags)
{
    struct rig rig = leader();
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_TRANSFER,
                                        .transfer = { .to = 2, .resigns = true } });
    exchange_heartbeats(&rig, 90);
    rig_tick(&rig, 10);
    cr_assert_not_null(timeout_now(&rig, 2));
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_transfer, a_leader_that_has_lost_its_quorum_campaigns_last)
{
    struct rig rig = leader_of("12");
    rig_durable(&rig);
    rig_tick(&rig, 200);
    rig_tick(&rig, 149);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_transfer, a_leader_that_has_resigned_campaigns_last)
{
    struct rig rig = leader_of("12");
    rig_durable(&rig);
    cr_assert_eq(resign(&rig), RAFT_OK);
    /* also after it has rejected a successor that lags */
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE, .from = 2, .term = 9 });
    rig_durable(&rig);
    rig_tick(&rig, 399);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_tick(&rig, 51);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_transfer, a_member_with_an_overdue_write_does_not_campaign)
{
    struct rig rig = leader_of("12");
    rig_durable(&rig);
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_tick(&rig, 200); /* it loses its quorum */
    rig_tick(&rig, 200);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_durable(&rig);
    rig_tick(&rig, 0);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_transfer, a_slow_target_gets_extra_time)
{
    struct rig rig = leader();
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_TRANSFER, .transfer = { 2, 200 } });
    exchange_heartbeats(&rig, 290);
    rig_accept(&rig, 2, 2);
    cr_assert_not_null(timeout_now(&rig, 2));
    exchange_heartbeats(&rig, 90);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_E_FULL, "until it has arrived");
    exchange_heartbeats(&rig, 10);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_OK);
    rig_close(&rig);
}

Test(raft_transfer, a_lone_voter_waits_for_its_disk)
{
    struct rig rig = leader_of("1");
    rig_propose(&rig, RAFT_ENTRY_COMMAND, 10);
    rig_tick(&rig, 5000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    cr_assert_gt(rig.ready.deadline_ms, rig.now_ms);
    rig_close(&rig);
}

/* A candidate's timeout begins when it requests votes. */
Test(raft_transfer, a_candidate_whose_disk_stalls)
{
    struct rig rig = follower_of("123");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_TIMEOUT_NOW, .term = 1 });
    rig_tick(&rig, 300);
    cr_assert_eq(rig.ready.deadline_ms, UINT64_MAX);
    rig_durable(&rig);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE, 3)->vote.transfer);
    rig_tick(&rig, 699);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE, "the voters' disks may be as slow");
    rig_tick(&rig, 51);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

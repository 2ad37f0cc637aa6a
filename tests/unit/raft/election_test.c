/* Elections among members that are far apart or have slow disks (L1). */
#include <criterion/criterion.h>

#include "tests/support/raft_golden.h"
#include "tests/support/raft_rig.h"

static enum raft_role role_of(const struct rig *rig)
{
    return raft_status(rig->raft).role;
}

static void request(struct rig *rig, uint64_t from, uint64_t term, bool is_pre, uint64_t index)
{
    struct raft_msg_vote vote = { .pre_vote = is_pre,
                                  .leader_is_dead = true,
                                  .last = { .term = 1, .index = index } };
    struct raft_msg msg = { .type = RAFT_MSG_VOTE, .from = from, .term = term, .vote = vote };
    cr_assert_eq(rig_receive(rig, msg), RAFT_OK);
}

static void respond(struct rig *rig, uint64_t from, uint64_t term, bool is_pre, bool granted)
{
    rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_VOTE_RESULT,
                                        .from = from,
                                        .term = term,
                                        .vote_result = { is_pre, granted } });
}

static void lose_leader(struct rig *rig)
{
    rig_step(rig, (struct raft_event){ .type = RAFT_EV_LEADER_DEAD });
}

/* Returns member 2, which has one entry and follows the last member in term 1. */
static struct rig follower_among(uint32_t count)
{
    struct rig rig = rig_defaults();
    rig.options.id = 2;
    rig.start.hard.term = 1;
    rig.start.config.member_count = count;
    for (uint32_t i = 0; i < count; i++)
        rig.start.config.members[i] = (struct raft_member){ i + 1, RAFT_VOTER };
    rig_open(&rig, "1");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .from = count, .term = 1 });
    return rig;
}

/* Returns member 2 of five, which has requested votes in term 2. */
static struct rig candidate(void)
{
    struct rig rig = follower_among(5);
    lose_leader(&rig);
    respond(&rig, 1, 2, true, true);
    respond(&rig, 3, 2, true, true);
    respond(&rig, 4, 2, true, true);
    rig_durable(&rig);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    return rig;
}

Test(raft_election, the_worse_of_two_candidates_yields)
{
    static const struct {
        uint64_t from, index;
        enum raft_role role;
    } rivals[] = { { 1, 1, RAFT_FOLLOWER }, { 3, 1, RAFT_PRE_CANDIDATE }, { 3, 2, RAFT_FOLLOWER } };
    for (size_t i = 0; i < sizeof rivals / sizeof rivals[0]; i++) {
        struct rig rig = follower_among(5);
        lose_leader(&rig);
        request(&rig, rivals[i].from, 2, true, rivals[i].index);
        cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 0)->vote_result.granted);
        cr_assert_eq(role_of(&rig), rivals[i].role);
        rig_close(&rig);
    }
}

Test(raft_election, a_candidate_that_cannot_win_delays_the_others_once)
{
    struct rig rig = follower_among(3);
    request(&rig, 1, 2, true, 1);
    lose_leader(&rig);
    cr_assert_eq(role_of(&rig), RAFT_FOLLOWER, "it learned of the death second");
    uint64_t deadline_ms = rig.ready.deadline_ms;
    rig.now_ms += 90;
    request(&rig, 1, 2, true, 1);
    cr_assert_eq(rig.ready.deadline_ms, deadline_ms);
    rig_tick(&rig, 60);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_election, a_member_with_a_slow_disk_expects_a_slow_candidate)
{
    struct rig rig = follower_among(5);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .from = 5, .term = 2 });
    rig.now_ms += 300;
    rig_durable(&rig);
    request(&rig, 1, 3, true, 1);
    cr_assert_geq(rig.ready.deadline_ms, rig.now_ms + 700);
    rig_close(&rig);
}

Test(raft_election, a_winner_waits_briefly_for_a_rival)
{
    struct rig rig = follower_among(5);
    lose_leader(&rig);
    rig.now_ms += 10;
    respond(&rig, 3, 2, true, true);
    respond(&rig, 4, 2, true, true);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    rig_tick(&rig, 12);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    rig_close(&rig);
}

Test(raft_election, a_voter_stays_out_of_the_next_election)
{
    struct rig rig = follower_among(3);
    request(&rig, 1, 2, false, 1);
    cr_assert_eq(rig.ready.deadline_ms, UINT64_MAX);
    rig_tick(&rig, 300);
    cr_assert_eq(role_of(&rig), RAFT_FOLLOWER);
    request(&rig, 1, 3, true, 1);
    cr_assert_eq(rig.ready.message_count, 0);
    rig_durable(&rig);
    cr_assert_geq(rig.ready.deadline_ms, rig.now_ms + 100);
    rig.now_ms += 100 + 300 - 1;
    request(&rig, 3, 3, true, 1);
    cr_assert_eq(rig.ready.message_count, 0, "another vote may take one more write");
    rig.now_ms += 1;
    request(&rig, 3, 3, true, 1);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_close(&rig);
}

Test(raft_election, a_candidate_does_not_help_a_rival_to_depose_it)
{
    struct rig rig = candidate();
    request(&rig, 3, 3, true, 1);
    cr_assert_eq(rig.ready.message_count, 0);
    rig_tick(&rig, 300);
    request(&rig, 3, 3, true, 1);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_close(&rig);
}

Test(raft_election, a_late_vote_elects)
{
    struct rig rig = candidate();
    respond(&rig, 1, 2, false, true);
    rig_tick(&rig, 300);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    respond(&rig, 3, 2, false, true);
    cr_assert(role_of(&rig) == RAFT_LEADER && raft_status(rig.raft).term == 2);
    rig_close(&rig);
}

Test(raft_election, a_pre_vote_does_not_count_beside_a_late_vote)
{
    struct rig rig = candidate();
    rig_tick(&rig, 300);
    respond(&rig, 1, 3, true, true);
    respond(&rig, 3, 2, false, true);
    cr_assert_eq(role_of(&rig), RAFT_CANDIDATE);
    rig_close(&rig);
}

Test(raft_election, a_late_vote_does_not_count_once_the_term_has_a_leader)
{
    struct rig rig = candidate();
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT, .from = 4, .term = 2 });
    respond(&rig, 3, 2, false, true);
    cr_assert_eq(role_of(&rig), RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_election, a_late_vote_does_not_count_after_a_snapshot)
{
    struct rig rig = candidate();
    struct raft_event event = { .type = RAFT_EV_SNAPSHOT_INSTALLED };
    event.snapshot_installed.pos = (struct raft_pos){ .term = 2, .index = 20 };
    event.snapshot_installed.config = raft_config_in_force(rig.raft);
    rig.commit_seen = 20;
    cr_assert_eq(rig_step(&rig, event), RAFT_OK);
    respond(&rig, 3, 2, false, true);
    cr_assert_eq(role_of(&rig), RAFT_FOLLOWER);
    rig_close(&rig);
}

Test(raft_election, a_member_with_a_stalled_disk_grants_no_pre_vote)
{
    struct rig rig = rig_defaults();
    rig.start.hard.term = 1;
    rig_open(&rig, "1");
    cr_assert_eq(rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "1", 0, 64), RAFT_OK);
    rig_tick(&rig, RAFT_STALL_TIMEOUTS * 100 - 1);
    request(&rig, 3, 2, true, 2);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted, "it is only slow");
    rig_tick(&rig, 1);
    request(&rig, 3, 2, true, 2);
    cr_assert_null(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3));
    rig_durable(&rig);
    request(&rig, 3, 2, true, 2);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_close(&rig);
}

Test(raft_election, a_split_vote_is_retried_at_once)
{
    struct rig rig = candidate();
    respond(&rig, 1, 2, false, false);
    respond(&rig, 3, 2, false, false);
    rig_tick(&rig, 0);
    cr_assert_eq(role_of(&rig), RAFT_PRE_CANDIDATE);
    respond(&rig, 1, 2, true, false);
    respond(&rig, 3, 2, true, false);
    cr_assert_geq(rig.ready.deadline_ms, rig.now_ms + 100, "but a lost pre-vote is not");
    rig_close(&rig);
}

Test(raft_election, a_leader_that_skips_terms_campaigns_at_once)
{
    struct rig rig = rig_defaults();
    rig_open(&rig, "");
    rig_elect(&rig);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_RAISE_TERM, .term = 100 });
    rig_durable(&rig);
    const struct raft_msg *vote = rig_message(&rig, RAFT_MSG_VOTE, 2);
    cr_assert(vote && vote->term == 101 && vote->vote.transfer);
    rig_close(&rig);
}

/* Returns the number of terms until a dead leader has a successor. */
static uint64_t terms_to_replace(uint32_t count, uint32_t link_ms, uint32_t disk_ms, uint64_t seed)
{
    struct cluster *c = golden_started(cluster_defaults(count, seed));
    uint64_t dead = cluster_leader(c);
    uint64_t term = raft_status(cluster_node(c, dead)->raft).term;
    c->options.link_min_ms = c->options.link_max_ms = link_ms;
    c->options.disk_min_ms = count == 3 ? 1 : disk_ms;
    c->options.disk_max_ms = disk_ms;
    cluster_crash(c, dead);
    for (uint64_t id = 1; id <= count; id++)
        if (id != dead)
            cluster_leader_dead(c, id);
    uint64_t until_ms = c->now_ms + 4 * (uint64_t)link_ms + 2 * (uint64_t)disk_ms;
    while (cluster_leader(c) == 0 && cluster_step(c, until_ms))
        ;
    uint64_t leader = cluster_leader(c);
    uint64_t terms = leader == 0 ? 0 : raft_status(cluster_node(c, leader)->raft).term - term;
    cluster_free(c);
    return terms;
}

/* The election timeout is 100 ms. The disks of five members are alike, because faster ones that
 * are a quorum do not wait for a slow candidate. */
Test(raft_election, takes_two_round_trips_and_two_writes_at_any_speed)
{
    for (uint32_t count = 3; count <= 5; count += 2)
        for (uint32_t link_ms = 1; link_ms <= 16; link_ms *= 4)
            for (uint32_t disk_ms = 1; disk_ms <= 400; disk_ms *= 20)
                for (uint64_t seed = 1; seed <= 5; seed++)
                    cr_assert_eq(terms_to_replace(count, link_ms, disk_ms, seed), 1,
                                 "%u members, link %u ms, disk %u ms", count, link_ms, disk_ms);
}

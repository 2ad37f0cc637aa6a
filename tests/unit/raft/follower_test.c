/* Followers: which entries and votes they accept, and when they respond. */
#include <criterion/criterion.h>

#include "tests/support/raft_rig.h"

static const struct raft_pos none = { 0, 0 };

static struct rig open_rig(const char *terms, uint64_t term)
{
    struct rig rig = rig_defaults();
    rig.start.hard.term = term;
    rig_open(&rig, terms);
    return rig;
}

static const struct raft_msg_append_result *append_result(const struct rig *rig)
{
    const struct raft_msg *m = rig_message(rig, RAFT_MSG_APPEND_RESULT, 0);
    return m ? &m->append_result : NULL;
}

static enum raft_err receive_vote(struct rig *rig, uint64_t from, uint64_t term, bool pre_vote,
                                  bool dead)
{
    return rig_receive(
        rig, (struct raft_msg){ .type = RAFT_MSG_VOTE,
                                .from = from,
                                .term = term,
                                .vote = { .pre_vote = pre_vote, .leader_is_dead = dead } });
}

static enum raft_err receive_heartbeat(struct rig *rig, uint64_t from, uint64_t term)
{
    return rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT,
                                               .from = from,
                                               .term = term,
                                               .heartbeat = { .round = 3, .keep_index = 7 } });
}

static struct raft_event durable(uint64_t seq)
{
    return (struct raft_event){ .type = RAFT_EV_DURABLE, .persist_seq = seq };
}

/* I1: an entry is not acknowledged until its write has completed. */
Test(raft_follower, acknowledges_only_durable_entries)
{
    struct rig rig = open_rig("", 0);
    cr_assert_eq(rig_append(&rig, 1, none, "11", 2, 10), RAFT_OK);
    uint64_t first = rig.seq;
    cr_assert_null(append_result(&rig));
    cr_assert(rig.ready.hard_changed);
    cr_assert(rig.ready.persist.first == 1 && rig.ready.persist.last == 2);
    cr_assert(rig.ready.committed.first == 1 && rig.ready.committed.last == 2);
    cr_assert_eq(raft_durable_index(rig.raft), 0, "applied, but not to be flushed");
    cr_assert_eq(rig.ready.hard.commit, 0, "the entries are not on disk yet");
    cr_assert_eq(rig_append(&rig, 1, (struct raft_pos){ 1, 2 }, "1", 2, 10), RAFT_OK);
    cr_assert_null(append_result(&rig));
    rig_step(&rig, durable(first));
    cr_assert_eq(append_result(&rig)->match, 2, "only the durable prefix");
    cr_assert_eq(raft_durable_index(rig.raft), 2);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 3);
    rig_close(&rig);
}

/* Completing the write of a replaced entry does not make its replacement durable. */
Test(raft_follower, durable_write_of_a_replaced_entry_does_not_count)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "111", 0, 10);
    uint64_t old = rig.seq;
    rig_append(&rig, 2, none, "122", 3, 10);
    cr_assert(rig.ready.persist.first == 2 && rig.ready.persist.last == 3);
    rig_step(&rig, durable(old));
    cr_assert_null(append_result(&rig), "the new term is not durable either");
    cr_assert_eq(raft_durable_index(rig.raft), 1);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 3);
    cr_assert_eq(raft_durable_index(rig.raft), 3);
    cr_assert_eq(raft_entry_at(rig.raft, 2)->pos.term, 2);
    rig_close(&rig);
}

Test(raft_follower, grants_one_vote_per_term_once_durable)
{
    struct rig rig = open_rig("", 0);
    cr_assert_eq(receive_vote(&rig, 2, 4, false, false), RAFT_OK);
    cr_assert(rig.ready.hard_changed && rig.ready.hard.term == 4 && rig.ready.hard.vote == 2);
    cr_assert_eq(rig.ready.message_count, 0);
    cr_assert_eq(receive_vote(&rig, 3, 4, false, false), RAFT_OK);
    cr_assert_not(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3)->vote_result.granted);
    rig_durable(&rig);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2)->vote_result.granted);
    cr_assert_eq(receive_vote(&rig, 2, 4, false, false), RAFT_OK);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2)->vote_result.granted,
              "a repeated request");
    cr_assert_eq(rig.ready.persist_seq, 0);
    rig_close(&rig);
}

Test(raft_follower, pending_vote_ends_with_its_term)
{
    struct rig rig = open_rig("", 0);
    receive_vote(&rig, 2, 4, false, false);
    uint64_t old = rig.seq;
    receive_vote(&rig, 3, 5, false, false);
    rig_step(&rig, durable(old));
    cr_assert_eq(rig.ready.message_count, 0);
    rig_durable(&rig);
    cr_assert_eq(rig.ready.message_count, 1);
    const struct raft_msg *m = rig_message(&rig, RAFT_MSG_VOTE_RESULT, 3);
    cr_assert(m && m->vote_result.granted && m->term == 5);
    rig_close(&rig);
}

/* Thesis §9.6: a pre-vote changes no state, and its rejection reaches a candidate of a later
 * term. */
Test(raft_follower, pre_votes)
{
    struct rig rig = open_rig("2", 2);
    cr_assert_eq(receive_vote(&rig, 2, 7, true, false), RAFT_OK);
    const struct raft_msg *m = rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2);
    cr_assert(!m->vote_result.granted && m->vote_result.pre_vote, "its log is stale");
    cr_assert_eq(m->term, 6, "the candidate's current term");
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE,
                                         .term = 7,
                                         .vote = { .pre_vote = true, .last = { 2, 1 } } });
    m = rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2);
    cr_assert(m->vote_result.granted && m->term == 7);
    cr_assert_eq(raft_status(rig.raft).term, 2);
    cr_assert_eq(rig.ready.persist_seq, 0);
    rig_close(&rig);
}

/* Raft §6: a follower that hears from a leader ignores elections, unless that leader is dead. */
Test(raft_follower, sticks_to_its_leader)
{
    static const struct {
        const char *rule;
        uint64_t after_ms;
        bool pre_vote, dead, handled;
    } rows[] = {
        { "vote, leader heard", 99, false, false, false },
        { "pre-vote, leader heard", 99, true, false, false },
        { "vote, leader silent for a timeout", 100, false, false, true },
        { "pre-vote, leader silent for a timeout", 100, true, false, true },
        { "vote, leader known dead", 1, false, true, true },
        { "pre-vote, leader known dead", 1, true, true, true },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct rig rig = open_rig("", 0);
        receive_heartbeat(&rig, 2, 1);
        rig_durable(&rig);
        rig.now_ms += rows[i].after_ms;
        receive_vote(&rig, 3, 2, rows[i].pre_vote, rows[i].dead);
        bool is_handled = rows[i].pre_vote ? rig.ready.message_count == 1 : rig.ready.hard_changed;
        cr_assert_eq(is_handled, rows[i].handled, "%s", rows[i].rule);
        bool enters_new_term = rows[i].handled && !rows[i].pre_vote;
        cr_assert_eq(raft_status(rig.raft).term, enters_new_term ? 2 : 1, "%s", rows[i].rule);
        rig_close(&rig);
    }
}

/* With pre-vote, a node in an older term learns the new one only from responses (etcd: raft.go,
 * Step). */
Test(raft_follower, responds_to_requests_from_earlier_terms)
{
    struct rig rig = open_rig("", 5);
    rig_append(&rig, 3, none, "1", 0, 10);
    cr_assert_eq(rig_message(&rig, RAFT_MSG_APPEND_RESULT, 2)->term, 5);
    cr_assert(append_result(&rig)->rejected);
    receive_heartbeat(&rig, 2, 3);
    cr_assert_eq(rig_message(&rig, RAFT_MSG_HEARTBEAT_RESULT, 2)->term, 5);
    receive_vote(&rig, 2, 3, false, false);
    cr_assert_eq(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2)->term, 5);
    receive_vote(&rig, 2, 3, true, false);
    cr_assert_eq(rig_message(&rig, RAFT_MSG_VOTE_RESULT, 2)->term, 5);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX, .term = 3 });
    cr_assert(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 2)->read_index_result.refused);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_APPEND_RESULT, .term = 3 });
    cr_assert_eq(rig.ready.message_count, 0);
    rig_close(&rig);
}

Test(raft_follower, heartbeat_exchanges_keep_index_and_state_hash)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "11", 2, 10);
    rig_durable(&rig);
    rig_apply(&rig);
    receive_heartbeat(&rig, 2, 1);
    const struct raft_msg_heartbeat_result *result =
        &rig_message(&rig, RAFT_MSG_HEARTBEAT_RESULT, 2)->heartbeat_result;
    cr_assert_eq(result->round, 3);
    cr_assert(result->state.index == 2 && result->state.hash == 22);
    cr_assert_eq(result->window_free_bytes, 980);
    cr_assert_eq(raft_keep_index(rig.raft), 7);
    rig_close(&rig);
}

/* ---- the window ---- */

Test(raft_follower, full_window_rejects_and_later_reports_space)
{
    struct rig rig = open_rig("", 0);
    cr_assert_eq(rig_append(&rig, 1, none, "1111", 0, 400), RAFT_OK);
    const struct raft_msg_append_result *result = append_result(&rig);
    cr_assert(result && result->rejected && result->window_full);
    cr_assert(result->hint.index == 2 && result->hint.term == 1, "two entries were appended");
    cr_assert_eq(result->window_free_bytes, 200);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 2);
    rig_append(&rig, 1, (struct raft_pos){ 1, 2 }, "1", 2, 400);
    cr_assert(append_result(&rig)->window_full);
    rig_apply(&rig);
    rig_flush(&rig, 1);
    cr_assert_not(append_result(&rig)->rejected, "the leader is notified immediately");
    cr_assert_eq(append_result(&rig)->window_free_bytes, 600);
    rig_flush(&rig, 1);
    cr_assert_null(append_result(&rig), "once");
    rig_append(&rig, 1, (struct raft_pos){ 1, 2 }, "1", 2, 400);
    cr_assert_null(append_result(&rig));
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 3);
    rig_close(&rig);
}

Test(raft_follower, full_window_in_entries)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "11111111111111111", 0, 10);
    cr_assert(append_result(&rig)->window_full);
    cr_assert_eq(append_result(&rig)->hint.index, 16);
    rig_flush(&rig, 0);
    cr_assert_null(append_result(&rig), "still no space");
    rig_append(&rig, 1, (struct raft_pos){ 1, 16 }, "1", 0, 10);
    cr_assert_eq(append_result(&rig)->window_free_bytes, 0);
    rig_close(&rig);
}

/* A new leader's NOOP must be exempt from the byte limit. Otherwise nothing could be committed, and
 * the window would never drain. */
Test(raft_follower, noop_is_exempt_from_the_byte_limit)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "11", 0, 500);
    rig_durable(&rig);
    struct raft_entry e;
    rig_entries(&e, 3, "2", 100);
    struct raft_msg msg = { .type = RAFT_MSG_APPEND,
                            .term = 2,
                            .append = { .prev = { 1, 2 }, .entries = &e, .entry_count = 1 } };
    rig_receive(&rig, msg);
    cr_assert(append_result(&rig)->window_full);
    e.type = RAFT_ENTRY_NOOP;
    rig_receive(&rig, msg);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 3);
    rig_entries_done(&e, "2");
    rig_close(&rig);
}

/* An entry larger than the window is accepted if it is the only one. */
Test(raft_follower, oversized_entry_is_accepted_alone)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "1", 1, 10);
    rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "1", 1, 5000);
    cr_assert(append_result(&rig)->window_full);
    rig_durable(&rig);
    rig_apply(&rig);
    rig_flush(&rig, 1);
    rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "1", 1, 5000);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 2);
    rig_close(&rig);
}

Test(raft_follower, flushed_entries_are_evicted_down_to_bytes_keep)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "11111111", 8, 40);
    struct block *first = raft_entry_at(rig.raft, 1)->block;
    block_ref(first);
    rig_durable(&rig);
    rig_apply(&rig);
    rig_flush(&rig, 6);
    rig_tick(&rig, 1);
    cr_assert_null(raft_entry_at(rig.raft, 4));
    cr_assert_not_null(raft_entry_at(rig.raft, 5), "100 bytes are kept: 5 and 6");
    cr_assert_eq(first->refs, 1);
    block_unref(first);
    for (uint64_t i = 1; i <= 8; i++)
        cr_assert_eq(raft_term_at(rig.raft, i), 1);
    rig_close(&rig);
}

/* A large flush is evicted over several steps, because a single step would take too long. */
Test(raft_follower, flushed_entries_are_evicted_incrementally)
{
    enum { COUNT = 600, BYTES = 40, PER_STEP = 256 };
    struct rig rig = rig_defaults();
    rig.options.window_entries_max = 1024;
    rig.options.window_bytes_max = COUNT * BYTES;
    rig_open(&rig, "");
    for (uint64_t i = 0; i < COUNT; i += 6)
        rig_append(&rig, 1, (struct raft_pos){ i > 0, i }, "111111", COUNT, BYTES);
    rig_durable(&rig);
    rig_apply(&rig);
    rig_flush(&rig, COUNT);
    cr_assert_not_null(raft_entry_at(rig.raft, 1), "not before the next step");
    for (uint64_t gone = PER_STEP; gone < COUNT; gone += PER_STEP) {
        rig_tick(&rig, 1);
        cr_assert_null(raft_entry_at(rig.raft, gone));
        cr_assert_not_null(raft_entry_at(rig.raft, gone + 1));
    }
    rig_tick(&rig, 1);
    cr_assert_null(raft_entry_at(rig.raft, COUNT - 2));
    cr_assert_not_null(raft_entry_at(rig.raft, COUNT - 1), "100 bytes are kept");
    rig_close(&rig);
}

/* ---- may_vote ---- */

Test(raft_follower, is_silent_unless_it_may_vote)
{
    struct rig rig = open_rig("", 0);
    receive_vote(&rig, 2, 4, false, false);
    raft_set_may_vote(rig.raft, false);
    rig_durable(&rig);
    cr_assert_eq(rig.ready.message_count, 0, "not even the pending vote is sent");
    rig_append(&rig, 9, none, "9", 0, 10);
    cr_assert_eq(rig.ready.persist_seq, 0);
    cr_assert_eq(raft_status(rig.raft).term, 4);
    cr_assert_eq(rig.ready.deadline_ms, UINT64_MAX);
    rig_tick(&rig, 10000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    raft_set_may_vote(rig.raft, true);
    rig_tick(&rig, 0);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER, "its timer starts now");
    rig_tick(&rig, 200);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_close(&rig);
}

Test(raft_follower, learner_never_campaigns)
{
    struct rig rig = rig_defaults();
    rig.start.config.members[0].roles = RAFT_LEARNER;
    rig_open(&rig, "");
    rig_append(&rig, 1, none, "1", 0, 10);
    rig_durable(&rig);
    cr_assert_eq(append_result(&rig)->match, 1);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LEADER_DEAD });
    rig_tick(&rig, 10000);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    cr_assert_eq(raft_status(rig.raft).leader, 0);
    cr_assert_eq(rig.ready.message_count, 0);
    rig_close(&rig);
}

/* ---- partial writes ---- */

Test(raft_follower, acknowledges_a_partly_completed_write)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "11", 0, 10);
    rig_append(&rig, 1, (struct raft_pos){ 1, 2 }, "11", 4, 10);
    uint64_t third = raft_persist_seq_at(rig.raft, 3);
    cr_assert_gt(third, raft_persist_seq_at(rig.raft, 2));
    cr_assert_eq(third, raft_persist_seq_at(rig.raft, 4));
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_DURABLE, .persist_seq = third - 1 });
    cr_assert_eq(append_result(&rig)->match, 2);
    cr_assert_eq(raft_durable_index(rig.raft), 2);
    rig_close(&rig);
}

/* ---- startup ---- */

Test(raft_follower, started_campaigns_immediately_unless_it_had_a_leader)
{
    struct rig rig = open_rig("", 0);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    cr_assert_not(rig_message(&rig, RAFT_MSG_VOTE, 3)->vote.leader_is_dead);
    rig_close(&rig);

    rig = open_rig("", 0);
    receive_heartbeat(&rig, 2, 1);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    cr_assert_eq(raft_status(rig.raft).leader, 2);
    rig_durable(&rig);
    rig_tick(&rig, 200);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(rig.ready.message_count, 0, "already campaigning");
    for (uint64_t from = 2; from <= 3; from++)
        rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_VOTE_RESULT,
                                             .from = from,
                                             .term = 1,
                                             .vote_result = { .pre_vote = true } });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(rig.ready.message_count, 0, "it has had a leader before");
    rig_close(&rig);
}

Test(raft_follower, started_without_pre_vote_or_without_a_vote)
{
    struct rig rig = rig_defaults();
    rig.options.pre_vote = false;
    rig_open(&rig, "");
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
    rig = rig_defaults();
    rig.start.config.members[0].roles = RAFT_LEARNER;
    rig_open(&rig, "");
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_STARTED });
    cr_assert_eq(raft_status(rig.raft).role, RAFT_FOLLOWER);
    rig_close(&rig);
}

/* An append and then a heartbeat carry a commit index that is not yet durable locally. */
Test(raft_follower, commit_ahead_of_its_disk)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "1", 1, 10);
    cr_assert_eq(raft_commit_index(rig.raft), 1);
    cr_assert_eq(rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_HEARTBEAT,
                                                      .term = 1,
                                                      .heartbeat = { .commit = 1 } }),
                 RAFT_OK);
    cr_assert_gt(rig.ready.committed.first, rig.ready.committed.last);
    rig_close(&rig);
}

/* ---- the leader is dead ---- */

Test(raft_follower, delayed_messages_do_not_revive_a_dead_leader)
{
    struct rig rig = open_rig("", 0);
    rig_append(&rig, 1, none, "1", 0, 10);
    rig_durable(&rig);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LEADER_DEAD });
    cr_assert_eq(raft_status(rig.raft).leader, 0);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    cr_assert(rig_message(&rig, RAFT_MSG_VOTE, 3)->vote.leader_is_dead);
    rig.now_ms += 39;
    rig_append(&rig, 1, (struct raft_pos){ 1, 1 }, "1", 0, 10);
    cr_assert_eq(raft_last_pos(rig.raft).index, 2, "its last entries are still accepted");
    cr_assert_eq(raft_status(rig.raft).role, RAFT_PRE_CANDIDATE);
    rig.now_ms += 1;
    receive_heartbeat(&rig, 2, 1);
    cr_assert_eq(raft_status(rig.raft).leader, 2, "the leader is alive after all");
    rig_close(&rig);
}

/* Two members' election timeouts never coincide, whatever the seeds. */
Test(raft_follower, election_timeouts_use_disjoint_slots)
{
    for (uint64_t term = 1; term <= 3; term++) {
        for (uint64_t id = 1; id <= 3; id++) {
            for (uint64_t seed = 0; seed < 200; seed++) {
                struct rig rig = rig_defaults();
                rig.options.id = id;
                rig.options.seed = seed;
                rig.start.hard.term = term;
                rig_open(&rig, "");
                receive_heartbeat(&rig, id % 3 + 1, term);
                uint64_t wait_ms = rig.ready.deadline_ms - rig.now_ms - 100;
                uint64_t slot = (id - 1 + term) % 3;
                cr_assert(wait_ms >= slot * 16 + 4 && wait_ms <= slot * 16 + 12,
                          "member %lu waits %lu ms more", (unsigned long)id,
                          (unsigned long)wait_ms);
                rig_close(&rig);
            }
        }
    }
}

/* ---- reads ---- */

static enum raft_err request_read(struct rig *rig, uint64_t context)
{
    return rig_step(rig, (struct raft_event){ .type = RAFT_EV_READ, .read = { context } });
}

static uint64_t sent_context(const struct rig *rig)
{
    return rig_message(rig, RAFT_MSG_READ_INDEX, 2)->read_index.context;
}

static enum raft_err receive_read_result(struct rig *rig, uint64_t context, uint64_t index,
                                         bool refused)
{
    return rig_receive(rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX_RESULT,
                                               .term = raft_status(rig->raft).term,
                                               .read_index_result = { context, index, refused } });
}

Test(raft_follower, a_read_index_response_covers_earlier_reads)
{
    struct rig rig = open_rig("", 0);
    receive_heartbeat(&rig, 2, 1);
    request_read(&rig, 10);
    uint64_t first = sent_context(&rig);
    request_read(&rig, 11);
    uint64_t second = sent_context(&rig);
    request_read(&rig, 12);
    uint64_t third = sent_context(&rig);
    receive_read_result(&rig, third + 1, 9, false);
    cr_assert_eq(rig.ready.read_count, 0, "this request was never sent");
    receive_read_result(&rig, second, 5, false);
    cr_assert_eq(rig.ready.read_count, 2);
    cr_assert(rig.ready.reads[0].context == 10 && rig.ready.reads[0].index == 5);
    cr_assert(rig.ready.reads[1].context == 11 && rig.ready.reads[1].index == 5);
    receive_read_result(&rig, first, 4, false);
    cr_assert_eq(rig.ready.read_count, 0, "late");
    receive_read_result(&rig, third, 0, true);
    cr_assert(rig.ready.read_count == 1 && rig.ready.reads[0].refused);
    rig_close(&rig);
}

Test(raft_follower, retransmits_a_lost_read_index_request)
{
    struct rig rig = open_rig("", 0);
    receive_heartbeat(&rig, 2, 1);
    request_read(&rig, 10);
    uint64_t first = sent_context(&rig);
    rig_tick(&rig, 19);
    cr_assert_null(rig_message(&rig, RAFT_MSG_READ_INDEX, 0));
    cr_assert_eq(rig.ready.deadline_ms, rig.now_ms + 1);
    rig_tick(&rig, 1);
    cr_assert_eq(sent_context(&rig), first);
    rig_close(&rig);
}

Test(raft_follower, refuses_reads_without_a_leader_after_a_timeout)
{
    struct rig rig = open_rig("", 0);
    request_read(&rig, 10);
    cr_assert_eq(rig.ready.message_count, 0);
    rig_tick(&rig, 99);
    cr_assert_eq(rig.ready.read_count, 0);
    rig_tick(&rig, 1);
    cr_assert(rig.ready.read_count == 1 && rig.ready.reads[0].refused);
    rig_close(&rig);
}

Test(raft_follower, refuses_reads_when_the_leader_changes)
{
    struct rig rig = open_rig("", 0);
    receive_heartbeat(&rig, 3, 1);
    request_read(&rig, 10);
    rig_step(&rig, (struct raft_event){ .type = RAFT_EV_LEADER_DEAD });
    request_read(&rig, 11);
    cr_assert_eq(rig.ready.read_count, 0);
    receive_heartbeat(&rig, 2, 2);
    cr_assert_eq(rig.ready.read_count, 1, "the read was sent to the dead leader");
    cr_assert(rig.ready.reads[0].context == 10 && rig.ready.reads[0].refused);
    receive_read_result(&rig, sent_context(&rig), 6, false);
    cr_assert(rig.ready.read_count == 1 && rig.ready.reads[0].context == 11);
    rig_close(&rig);
}

Test(raft_follower, refuses_reads_past_the_cap)
{
    struct rig rig = open_rig("", 0);
    for (uint64_t i = 0; i < RAFT_READS_WAITING_MAX; i++) {
        request_read(&rig, i);
        cr_assert_eq(rig.ready.read_count, 0);
    }
    request_read(&rig, 5000);
    cr_assert(rig.ready.read_count == 1 && rig.ready.reads[0].context == 5000);
    cr_assert(rig.ready.reads[0].refused);
    rig_tick(&rig, 100);
    cr_assert_eq(rig.ready.read_count, RAFT_READS_WAITING_MAX, "all are refused together");
    rig_close(&rig);
}

Test(raft_follower, does_not_confirm_reads_of_others)
{
    struct rig rig = open_rig("", 1);
    rig_receive(&rig, (struct raft_msg){ .type = RAFT_MSG_READ_INDEX, .term = 1 });
    cr_assert(rig_message(&rig, RAFT_MSG_READ_INDEX_RESULT, 2)->read_index_result.refused);
    rig_close(&rig);
}

Test(raft_follower, rejects_proposals)
{
    struct rig rig = open_rig("", 1);
    cr_assert_eq(rig_propose(&rig, RAFT_ENTRY_COMMAND, 10), RAFT_E_NOT_LEADER);
    rig_close(&rig);
}

/* Opens a follower in term 4 whose entries up to 7, the last of term 2, are all discarded. */
static struct rig open_compacted_rig(void)
{
    struct rig rig = rig_defaults();
    rig.start.hard.term = 4;
    rig.start.log_start = rig.start.flushed = (struct raft_pos){ 2, 7 };
    rig_open(&rig, "");
    return rig;
}

Test(raft_follower, rejects_a_later_term_before_the_start_of_its_log)
{
    struct rig rig = open_compacted_rig();
    cr_assert_eq(rig_append(&rig, 4, (struct raft_pos){ 1, 3 }, "12", 0, 10), RAFT_OK);
    cr_assert_eq(rig_append(&rig, 4, (struct raft_pos){ 2, 5 }, "4", 0, 10), RAFT_E_MESSAGE);
    cr_assert_eq(rig_append(&rig, 4, (struct raft_pos){ 4, 6 }, "", 0, 10), RAFT_E_MESSAGE);
    cr_assert(raft_contradicts_committed(rig.raft, (struct raft_pos){ 3, 6 }));
    cr_assert(raft_contradicts_committed(rig.raft, (struct raft_pos){ 1, 7 }));
    cr_assert_not(raft_contradicts_committed(rig.raft, (struct raft_pos){ 2, 6 }));
    cr_assert_not(raft_contradicts_committed(rig.raft, (struct raft_pos){ 4, 8 }));
    rig_close(&rig);
}

Test(raft_follower, acknowledges_committed_entries_of_earlier_terms_only_once_compared)
{
    struct rig rig = open_compacted_rig();
    cr_assert_eq(rig_append(&rig, 4, (struct raft_pos){ 2, 5 }, "", 9, 10), RAFT_OK);
    cr_assert_eq(append_result(&rig)->match, 5);
    rig_close(&rig);

    rig = open_compacted_rig();
    cr_assert_eq(rig_append(&rig, 4, (struct raft_pos){ 2, 5 }, "22", 9, 10), RAFT_OK);
    cr_assert_eq(append_result(&rig)->match, 7);
    rig_close(&rig);
}

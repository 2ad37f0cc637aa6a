/* Invalid messages are rejected without changing a single byte of the core's memory. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "raft/raft_internal.h"
#include "tests/support/raft_rig.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Invalid messages to a follower in term 5. Its log has the terms 1 1 4 5 5 and is committed up to
 * 3. Entries 4 and 5 came from its leader, member 2. */
static const struct {
    const char *what;
    struct raft_msg msg;
} for_follower[] = {
    { "unknown sender", { .type = RAFT_MSG_HEARTBEAT, .from = 9, .term = 5 } },
    { "from itself", { .type = RAFT_MSG_HEARTBEAT, .from = 1, .term = 5 } },
    { "no term", { .type = RAFT_MSG_HEARTBEAT, .from = 2, .term = 0 } },
    { "term out of range", { .type = RAFT_MSG_HEARTBEAT, .from = 2, .term = RAFT_TERM_MAX + 1 } },
    { "unknown type", { .type = (enum raft_msg_type)99, .from = 2, .term = 5 } },
    { "second leader's append",
      { .type = RAFT_MSG_APPEND, .from = 3, .term = 5, .append = { .prev = { 5, 5 } } } },
    { "second leader's heartbeat", { .type = RAFT_MSG_HEARTBEAT, .from = 3, .term = 5 } },
    { "commit beyond the acknowledged index",
      { .type = RAFT_MSG_HEARTBEAT, .from = 2, .term = 5, .heartbeat = { .commit = 6 } } },
    { "commit in a term with no acknowledgements",
      { .type = RAFT_MSG_HEARTBEAT, .from = 3, .term = 6, .heartbeat = { .commit = 4 } } },
    { "prev with index and no term",
      { .type = RAFT_MSG_APPEND, .from = 2, .term = 5, .append = { .prev = { 0, 5 } } } },
    { "prev with term and no index",
      { .type = RAFT_MSG_APPEND, .from = 2, .term = 5, .append = { .prev = { 5, 0 } } } },
    { "prev of a later term",
      { .type = RAFT_MSG_APPEND, .from = 2, .term = 5, .append = { .prev = { 6, 5 } } } },
    { "prev conflicts with a committed entry",
      { .type = RAFT_MSG_APPEND, .from = 2, .term = 5, .append = { .prev = { 2, 3 } } } },
    { "prev conflicts with the same leader's entry",
      { .type = RAFT_MSG_APPEND, .from = 2, .term = 5, .append = { .prev = { 4, 5 } } } },
    { "prev conflicts with a committed entry, later term",
      { .type = RAFT_MSG_APPEND, .from = 3, .term = 6, .append = { .prev = { 2, 3 } } } },
    { "index overflow",
      { .type = RAFT_MSG_APPEND,
        .from = 2,
        .term = 5,
        .append = { .prev = { 5, RAFT_INDEX_MAX }, .entry_count = 1 } } },
    { "missing entries",
      { .type = RAFT_MSG_APPEND,
        .from = 2,
        .term = 5,
        .append = { .prev = { 5, 5 }, .entry_count = 1 } } },
    { "candidate's log has an entry of the new term",
      { .type = RAFT_MSG_VOTE, .from = 3, .term = 6, .vote = { .last = { 6, 9 } } } },
    { "candidate with index and no term",
      { .type = RAFT_MSG_VOTE, .from = 3, .term = 6, .vote = { .last = { 0, 9 } } } },
};

static struct rig follower(void)
{
    struct rig rig = rig_defaults();
    rig.start.hard = (struct raft_hard_state){ .term = 4, .commit = 3 };
    rig_open(&rig, "114");
    cr_assert_eq(rig_append(&rig, 5, (struct raft_pos){ 4, 3 }, "55", 3, 10), RAFT_OK);
    rig_durable(&rig);
    cr_assert_eq(raft_commit_index(rig.raft), 3);
    return rig;
}

static void expect_rejected(struct rig *rig, struct raft_msg msg, const char *what)
{
    size_t bytes = raft_memory_bytes(&rig->options);
    void *before = malloc(bytes);
    memcpy(before, rig->memory, bytes);
    rig->now_ms++;
    cr_assert_eq(rig_receive(rig, msg), RAFT_E_MESSAGE, "%s", what);
    cr_assert_eq(memcmp(before, rig->memory, bytes), 0, "%s: something changed", what);
    cr_assert(rig->ready.message_count == 0 && rig->ready.persist_seq == 0 &&
                  !rig->ready.status_changed && rig->ready.deadline_ms > 0,
              "%s", what);
    free(before);
}

Test(raft_message, invalid_for_a_follower)
{
    struct rig rig = follower();
    for (size_t i = 0; i < COUNT(for_follower); i++)
        expect_rejected(&rig, for_follower[i].msg, for_follower[i].what);
    rig_close(&rig);
}

Test(raft_message, only_a_commit_beyond_the_acknowledged_entries_proves_a_lost_log)
{
    static const struct {
        const char *what;
        uint64_t from, term, commit;
        bool proves;
    } rows[] = {
        { "the durable entries", 2, 5, 5, false },
        { "one more", 2, 5, 6, true },
        { "a delayed heartbeat of an earlier term", 2, 4, 9, false },
        { "a second leader", 3, 5, 6, false },
        { "a new leader", 3, 6, 0, false },
        { "a leader whose term this node has forgotten", 3, 6, 4, true },
    };
    struct rig rig = follower();
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT,
                                .from = rows[i].from,
                                .term = rows[i].term,
                                .heartbeat = { .commit = rows[i].commit } };
        cr_assert_eq(raft_proves_lost_log(rig.raft, &msg), rows[i].proves, "%s", rows[i].what);
    }
    rig_close(&rig);
}

static const struct {
    const char *what;
    uint64_t term;
    struct raft_pos prev;
    const char *terms;
} bad_entries[] = {
    { "decreasing terms", 5, { 5, 5 }, "54" },
    { "term below the previous entry's", 5, { 5, 5 }, "4" },
    { "term above the message's", 5, { 5, 5 }, "56" },
    { "replaces committed entries", 5, { 1, 1 }, "24" },
    { "replaces committed entries, later term", 6, { 1, 1 }, "26" },
    { "replaces the same leader's entries", 5, { 4, 3 }, "45" },
    { "without a term", 5, { 0, 0 }, "0" },
};

Test(raft_message, invalid_entries)
{
    struct rig rig = follower();
    struct raft_entry entries[RIG_ENTRIES_MAX];
    for (size_t i = 0; i < COUNT(bad_entries); i++) {
        rig_entries(entries, bad_entries[i].prev.index + 1, bad_entries[i].terms, 10);
        struct raft_msg msg = { .type = RAFT_MSG_APPEND,
                                .term = bad_entries[i].term,
                                .append = { .prev = bad_entries[i].prev,
                                            .entries = entries,
                                            .entry_count =
                                                (uint32_t)strlen(bad_entries[i].terms) } };
        expect_rejected(&rig, msg, bad_entries[i].what);
        rig_entries_done(entries, bad_entries[i].terms);
    }
    struct raft_entry bare = { .pos = { 5, 6 }, .type = RAFT_ENTRY_COMMAND };
    expect_rejected(
        &rig,
        (struct raft_msg){ .type = RAFT_MSG_APPEND,
                           .term = 5,
                           .append = { .prev = { 5, 5 }, .entries = &bare, .entry_count = 1 } },
        "without bytes");
    rig_entries(entries, 7, "5", 10);
    expect_rejected(&rig,
                    (struct raft_msg){ .type = RAFT_MSG_APPEND,
                                       .term = 5,
                                       .append = { { 5, 5 }, 0, 0, entries, 1 } },
                    "not consecutive");
    rig_entries_done(entries, "5");
    rig_close(&rig);
}

/* Invalid messages to the leader of term 1, whose log ends at 1. */
static const struct {
    const char *what;
    struct raft_msg msg;
} for_leader[] = {
    { "match beyond our last index",
      { .type = RAFT_MSG_APPEND_RESULT, .term = 1, .append_result = { .match = 2 } } },
    { "rejects an append that was never sent",
      { .type = RAFT_MSG_APPEND_RESULT,
        .term = 1,
        .append_result = { .rejected = true, .rejected_prev = 2 } } },
    { "hint above the rejected index",
      { .type = RAFT_MSG_APPEND_RESULT,
        .term = 1,
        .append_result = { .rejected = true, .rejected_prev = 1, .hint = { 1, 2 } } } },
    { "hint of a later term",
      { .type = RAFT_MSG_APPEND_RESULT,
        .term = 1,
        .append_result = { .rejected = true, .rejected_prev = 1, .hint = { 2, 1 } } } },
    { "a round that never started",
      { .type = RAFT_MSG_HEARTBEAT_RESULT, .term = 1, .heartbeat_result = { .round = 99 } } },
    { "another leader in our term",
      { .type = RAFT_MSG_APPEND, .term = 1, .append = { .prev = { 1, 1 } } } },
    { "another leader's heartbeat in our term", { .type = RAFT_MSG_HEARTBEAT, .term = 1 } },
};

Test(raft_message, invalid_for_a_leader)
{
    struct rig rig = rig_defaults();
    rig_open(&rig, "");
    rig_elect(&rig);
    for (size_t i = 0; i < COUNT(for_leader); i++) {
        struct raft_msg msg = for_leader[i].msg;
        msg.from = 2;
        expect_rejected(&rig, msg, for_leader[i].what);
    }
    rig_close(&rig);
}

/* The candidate has not sent its requests, because its own vote is not durable yet. Two such grants
 * would be a quorum. */
Test(raft_message, unsolicited_votes)
{
    struct rig rig = rig_defaults();
    rig_open(&rig, "");
    rig_tick(&rig, 0);
    rig_tick(&rig, 3ull * rig.options.election_timeout_ms);
    struct raft_msg response = { .type = RAFT_MSG_VOTE_RESULT,
                                 .from = 2,
                                 .term = 1,
                                 .vote_result = { .pre_vote = true, .granted = true } };
    cr_assert_eq(rig_receive(&rig, response), RAFT_OK);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE);
    response.vote_result.pre_vote = false;
    for (response.from = 2; response.from <= 3; response.from++)
        expect_rejected(&rig, response, "a vote that was not requested yet");
    /* A rejection may respond to a request from an earlier term, so it is valid but ignored. */
    response.vote_result.granted = false;
    for (response.from = 2; response.from <= 3; response.from++)
        cr_assert_eq(rig_receive(&rig, response), RAFT_OK);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_CANDIDATE);
    response.vote_result.granted = true;
    rig_durable(&rig);
    response.from = 3;
    cr_assert_eq(rig_receive(&rig, response), RAFT_OK);
    cr_assert_eq(raft_status(rig.raft).role, RAFT_LEADER);
    rig_close(&rig);
}

Test(raft_message, misdirected)
{
    struct rig rig = follower();
    struct raft_msg msg = { .type = RAFT_MSG_HEARTBEAT, .from = 2, .to = 3, .term = 5 };
    struct raft_event event = { .type = RAFT_EV_MESSAGE, .message = msg };
    cr_assert_eq(rig_step(&rig, event), RAFT_E_MESSAGE, "wrong recipient");
    event.message.to = 1;
    event.message.from = 0;
    cr_assert_eq(rig_step(&rig, event), RAFT_E_MESSAGE, "no sender");
    rig_close(&rig);
}

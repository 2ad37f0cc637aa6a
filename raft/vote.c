/* Voting: deciding whether to grant a vote or pre-vote, sending the grant once it is durable, and
 * recording the responses. */
#include "raft/raft_internal.h"

bool raft_pos_is_up_to_date(struct raft_pos ours, struct raft_pos theirs)
{
    if (theirs.term != ours.term)
        return theirs.term > ours.term;
    return theirs.index >= ours.index;
}

/* Leader stickiness (Raft §6, thesis §4.2.3): a member that has a live leader ignores vote
 * requests. Otherwise a node that merely lost contact, or was removed, could depose that leader.
 * Followers waive the rule if the candidate reports that the leader has died, or for a leadership
 * transfer. The leader waives it only for its own transfer target, and otherwise relies on
 * check-quorum to step down. */
bool raft_vote_is_ignored(const struct raft *r, const struct raft_msg *msg)
{
    if (r->role == RAFT_LEADER)
        return !msg->vote.transfer || msg->from != r->timeout_now_to;
    if (r->leader == 0 || msg->vote.leader_is_dead || msg->vote.transfer)
        return false;
    return r->now_ms < r->leader_heard_ms + r->options.election_timeout_ms;
}

/* The same stickiness protects a candidate, for as long as this node's vote may still elect it. The
 * other votes may take one write longer. The candidate's own timeout allows for that. */
static bool awaits_outcome(const struct raft *r)
{
    uint64_t wait_ms = r->options.election_timeout_ms + raft_peer_write_ms(r);
    bool has_just_voted =
        r->term_leader == 0 && r->vote_sent_ms != 0 && r->now_ms < r->vote_sent_ms + wait_ms;
    return r->role == RAFT_CANDIDATE || raft_is_voting(r) || has_just_voted;
}

static void push_result(struct raft *r, const struct raft_msg *msg, uint64_t term, bool granted)
{
    raft_push_message(r, &(struct raft_msg){
                             .type = RAFT_MSG_VOTE_RESULT,
                             .to = msg->from,
                             .term = term,
                             .vote_result = { .pre_vote = msg->vote.pre_vote, .granted = granted },
                         });
}

/* A pre-vote carries the candidate's next term. The rejection carries at least the candidate's
 * current term, or else a candidate that is ahead of this node would discard it as stale. */
void raft_vote_reject(struct raft *r, const struct raft_msg *msg)
{
    uint64_t term = r->term;
    if (msg->vote.pre_vote && msg->term - 1 > term)
        term = msg->term - 1;
    push_result(r, msg, term, false);
}

static bool is_grantable(const struct raft *r, const struct raft_msg *msg)
{
    bool is_free =
        msg->term > r->term || r->vote == msg->from || (r->vote == 0 && r->term_leader == 0);
    return is_free && raft_pos_is_up_to_date(raft_vote_pos(r), msg->vote.last);
}

/* Handles a vote request. Our term is msg->term by now, or lower for a pre-vote.
 *
 * A learner votes too, and we vote for candidates that are not in our configuration, because ours
 * may be stale and the candidate counts votes by its own (etcd: raft.go, Step). For example:
 *   1. in {1,2} with learner 3, leader 1 promotes 3, commits that with 2, and dies
 *   2. member 2 needs two of {1,2,3}, and so the vote of 3, which has not received that entry.
 * Or, in {1,2}, leader 1 adds 3 and then 4 while 2 is unreachable, and dies. Members 3 and 4 need
 * three of {1,2,3,4}, and so the vote of 2, which has never heard of them. This is safe: the vote
 * still goes to at most one candidate per term, whose log is at least as up-to-date. */
void raft_on_vote(struct raft *r, const struct raft_msg *msg)
{
    /* A rejection suggests that this node could win instead: it keeps the candidate from asking the
     * witness, and can decide the election (raft_quorum_vote). So one that has lost its log, and
     * cannot campaign, stays silent. */
    if (raft_repair_abstains(r) || (r->awaits_repair && !is_grantable(r, msg)))
        return;
    if (msg->vote.pre_vote && awaits_outcome(r))
        return;
    if (!is_grantable(r, msg)) {
        r->has_refused_shorter_log |= !raft_pos_is_up_to_date(r->log.last, msg->vote.last);
        raft_vote_reject(r, msg);
        return;
    }
    /* The vote itself would not follow, so the candidate could only split the remaining votes. */
    if (msg->vote.pre_vote && raft_disk_is_stalled(r))
        return;
    if (msg->vote.pre_vote) { /* a pre-vote promises nothing, so it needs no disk write */
        push_result(r, msg, msg->term, true);
        raft_election_yield_to(r, msg);
        return;
    }
    if (r->vote != msg->from)
        raft_set_hard(r, r->term, msg->from);
    r->pending_vote = msg->from;
    r->role = RAFT_FOLLOWER;
    raft_election_reset(r);
    raft_vote_on_durable(r);
}

/* Sends a granted vote once it is durable. A vote that a crash could undo might be cast twice in
 * one term (I1, I2). */
void raft_vote_on_durable(struct raft *r)
{
    if (r->pending_vote == 0 || r->hard_seq > r->seq_durable)
        return;
    ASSERT(r->pending_vote == r->vote);
    raft_push_message(r, &(struct raft_msg){
                             .type = RAFT_MSG_VOTE_RESULT,
                             .to = r->pending_vote,
                             .term = r->term,
                             .vote_result = { .pre_vote = false, .granted = true },
                         });
    r->pending_vote = 0;
    r->vote_sent_ms = r->now_ms;
}

/* Ignores responses to a past election or to a pre-vote for another term. A response to a request
 * that was not sent yet can only come from a buggy or malicious member. */
static bool is_expected(const struct raft *r, const struct raft_msg *msg)
{
    if (!msg->vote_result.pre_vote)
        return r->role == RAFT_CANDIDATE && r->has_requested_votes;
    if (r->role != RAFT_PRE_CANDIDATE)
        return false;
    return msg->term == (msg->vote_result.granted ? r->term + 1 : r->term);
}

void raft_on_vote_result(struct raft *r, const struct raft_msg *msg)
{
    struct raft_progress *p = raft_member(r, msg->from);
    ASSERT(p); /* responses from non-members were dropped earlier */
    bool is_open = r->has_requested_votes && r->term_leader == 0;
    if (is_open && !msg->vote_result.pre_vote && msg->vote_result.granted)
        raft_election_on_vote(r, p);
    if (!is_expected(r, msg) || p->ballot == RAFT_BALLOT_GRANTED)
        return; /* delayed, or a duplicate */
    p->ballot = msg->vote_result.granted ? RAFT_BALLOT_GRANTED : RAFT_BALLOT_REJECTED;
    raft_tally_votes(r);
}

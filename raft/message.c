/* Validates incoming messages, applies the term rules, and dispatches them. */
#include "raft/raft_internal.h"

/* ---- validation: a peer may be buggy or malicious, so never ASSERT (I9) ---- */

static bool is_append_result_valid(const struct raft *r, const struct raft_msg *msg)
{
    if (msg->term != r->term || r->role != RAFT_LEADER)
        return true; /* not checked */
    const struct raft_msg_append_result *result = &msg->append_result;
    if (!result->rejected)
        return result->match <= r->log.last.index;
    return result->rejected_prev <= r->log.last.index &&
           result->hint.index <= result->rejected_prev && result->hint.term <= r->term;
}

static bool is_from_second_leader(const struct raft *r, const struct raft_msg *msg)
{
    return msg->term == r->term && r->term_leader != 0 && r->term_leader != msg->from;
}

/* A heartbeat's commit index never exceeds what the receiver has acknowledged in this term, which
 * is durable here, however late the heartbeat arrives. In a new term, nothing has been acknowledged
 * yet. A node that awaits repair knows of its loss, and raft_on_heartbeat caps the index. */
bool raft_proves_lost_log(const struct raft *r, const struct raft_msg *msg)
{
    if (msg->type != RAFT_MSG_HEARTBEAT || msg->term < r->term || is_from_second_leader(r, msg) ||
        r->awaits_repair || msg->heartbeat.commit <= r->log.commit)
        return false;
    return msg->term > r->term || msg->heartbeat.commit > r->log.durable;
}

static bool is_heartbeat_valid(const struct raft *r, const struct raft_msg *msg)
{
    return !is_from_second_leader(r, msg) && !raft_proves_lost_log(r, msg);
}

static bool is_heartbeat_result_valid(const struct raft *r, const struct raft_msg *msg)
{
    return msg->term != r->term || r->role != RAFT_LEADER ||
           msg->heartbeat_result.round <= r->round;
}

static bool is_timeout_now_valid(const struct raft *r, const struct raft_msg *msg)
{
    return msg->term != r->term || r->term_leader == 0 || r->term_leader == msg->from;
}

static bool is_vote_valid(const struct raft_msg *msg)
{
    struct raft_pos last = msg->vote.last;
    return last.term < msg->term && last.index <= RAFT_INDEX_MAX &&
           (last.index == 0) == (last.term == 0);
}

/* A candidate requests votes only after its own vote is durable, so an earlier grant is invalid. An
 * earlier rejection is not: it may respond to a request from a previous term, yet carry the term
 * that this node has entered since. */
static bool is_vote_result_valid(const struct raft *r, const struct raft_msg *msg)
{
    return msg->vote_result.pre_vote || !msg->vote_result.granted || msg->term != r->term ||
           r->role != RAFT_CANDIDATE || r->has_requested_votes;
}

enum raft_err raft_message_check(const struct raft *r, const struct raft_msg *msg)
{
    if (msg->to != r->options.id || msg->from == r->options.id || msg->from == 0)
        return RAFT_E_MESSAGE;
    if (msg->term == 0 || msg->term > RAFT_TERM_MAX)
        return RAFT_E_MESSAGE;
    bool is_valid = false;
    switch (msg->type) {
    case RAFT_MSG_VOTE:
        is_valid = is_vote_valid(msg);
        break;
    case RAFT_MSG_APPEND:
        return raft_append_check(r, msg);
    case RAFT_MSG_APPEND_RESULT:
        is_valid = is_append_result_valid(r, msg);
        break;
    case RAFT_MSG_HEARTBEAT:
        is_valid = is_heartbeat_valid(r, msg);
        break;
    case RAFT_MSG_HEARTBEAT_RESULT:
        is_valid = is_heartbeat_result_valid(r, msg);
        break;
    case RAFT_MSG_READ_INDEX_RESULT:
        is_valid = msg->read_index_result.index <= RAFT_INDEX_MAX;
        break;
    case RAFT_MSG_TIMEOUT_NOW:
        is_valid = is_timeout_now_valid(r, msg);
        break;
    case RAFT_MSG_VOTE_RESULT:
        is_valid = is_vote_result_valid(r, msg);
        break;
    case RAFT_MSG_READ_INDEX:
        is_valid = true;
        break;
    } /* unknown types, from a newer version, are invalid */
    return is_valid ? RAFT_OK : RAFT_E_MESSAGE;
}

/* ---- terms (Raft §5.1) ---- */

/* Responds to a request from an earlier term, so that the sender learns the current one. With
 * pre-vote and leader stickiness, our vote requests cannot depose a leader, so a node whose term
 * got ahead could otherwise never rejoin (etcd: raft.go, Step). Stale responses are just
 * dropped. */
static void reject_stale(struct raft *r, const struct raft_msg *msg)
{
    struct raft_msg response = { .to = msg->from };
    switch (msg->type) {
    case RAFT_MSG_VOTE:
        raft_vote_reject(r, msg);
        return;
    case RAFT_MSG_APPEND:
        response.type = RAFT_MSG_APPEND_RESULT;
        response.append_result.rejected = true;
        response.append_result.rejected_prev = msg->append.prev.index;
        response.append_result.repair_id = raft_repair_id(r);
        break;
    case RAFT_MSG_HEARTBEAT:
        response.type = RAFT_MSG_HEARTBEAT_RESULT;
        response.heartbeat_result.repair_id = raft_repair_id(r);
        break;
    case RAFT_MSG_READ_INDEX:
        response.type = RAFT_MSG_READ_INDEX_RESULT;
        response.read_index_result.context = msg->read_index.context;
        response.read_index_result.refused = true;
        break;
    case RAFT_MSG_VOTE_RESULT:
    case RAFT_MSG_APPEND_RESULT:
    case RAFT_MSG_HEARTBEAT_RESULT:
    case RAFT_MSG_READ_INDEX_RESULT:
    case RAFT_MSG_TIMEOUT_NOW:
        return;
    }
    raft_push_message(r, &response);
}

/* Handles a message from a higher term, and returns false if it should be dropped. That includes
 * TIMEOUT_NOW, which is only valid for a member that has acknowledged that term's entries. */
static bool enter_higher_term(struct raft *r, const struct raft_msg *msg)
{
    if (msg->type == RAFT_MSG_TIMEOUT_NOW)
        return false;
    bool is_vote = msg->type == RAFT_MSG_VOTE;
    if (is_vote && raft_vote_is_ignored(r, msg))
        return false;
    if (is_vote && msg->vote.pre_vote)
        return true; /* a pre-vote is for a term that has not started yet */
    if (msg->type == RAFT_MSG_VOTE_RESULT && msg->vote_result.pre_vote && msg->vote_result.granted)
        return true; /* echoes the term of our own pre-vote */
    bool is_leader = msg->type == RAFT_MSG_APPEND || msg->type == RAFT_MSG_HEARTBEAT;
    raft_become_follower(r, msg->term, is_leader ? msg->from : 0);
    return true;
}

static void dispatch(struct raft *r, const struct raft_msg *msg)
{
    switch (msg->type) {
    case RAFT_MSG_VOTE:
        raft_on_vote(r, msg);
        return;
    case RAFT_MSG_VOTE_RESULT:
        raft_on_vote_result(r, msg);
        return;
    case RAFT_MSG_APPEND:
        raft_on_append(r, msg);
        return;
    case RAFT_MSG_APPEND_RESULT:
        raft_on_append_result(r, msg);
        return;
    case RAFT_MSG_HEARTBEAT:
        raft_on_heartbeat(r, msg);
        return;
    case RAFT_MSG_HEARTBEAT_RESULT:
        raft_on_heartbeat_result(r, msg);
        return;
    case RAFT_MSG_READ_INDEX:
        raft_on_read_index(r, msg);
        return;
    case RAFT_MSG_READ_INDEX_RESULT:
        raft_on_read_index_result(r, msg);
        return;
    case RAFT_MSG_TIMEOUT_NOW:
        raft_on_timeout_now(r);
        return;
    }
}

/* ---- messages from non-members ---- */

/* Messages from leaders and candidates are processed even if the sender is not in our
 * configuration, which may be older than theirs (thesis §4.1.2). Responses are accepted only from
 * members, and a removed member's term must not depose a leader. The transport decides which
 * processes may connect at all. */
static bool is_sender_accepted(const struct raft *r, const struct raft_msg *msg)
{
    switch (msg->type) {
    case RAFT_MSG_VOTE:
    case RAFT_MSG_APPEND:
    case RAFT_MSG_HEARTBEAT:
    case RAFT_MSG_TIMEOUT_NOW:
        return true;
    case RAFT_MSG_READ_INDEX:
        return msg->term <= r->term || raft_member(r, msg->from);
    case RAFT_MSG_READ_INDEX_RESULT:
        return msg->from == r->reads_sent_to || raft_member(r, msg->from);
    case RAFT_MSG_VOTE_RESULT:
    case RAFT_MSG_APPEND_RESULT:
    case RAFT_MSG_HEARTBEAT_RESULT:
        return raft_member(r, msg->from);
    }
    ASSERT(false && "a known message type");
}

void raft_on_message(struct raft *r, const struct raft_msg *msg)
{
    if (!is_sender_accepted(r, msg))
        return;
    if (msg->term < r->term)
        reject_stale(r, msg);
    else if (msg->term == r->term || enter_higher_term(r, msg))
        dispatch(r, msg);
}

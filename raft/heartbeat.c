/* Heartbeats maintain and confirm leadership, carry ReadIndex rounds and the commit index, and
 * detect lost appends. */
#include "raft/raft_internal.h"

void raft_heartbeat_send(struct raft *r, const struct raft_progress *member)
{
    /* Capped at the index up to which the member's log is known to match ours. */
    uint64_t commit = r->log.commit < member->match ? r->log.commit : member->match;
    raft_push_message(r, &(struct raft_msg){
                             .type = RAFT_MSG_HEARTBEAT,
                             .to = member->id,
                             .heartbeat = { .commit = commit,
                                            .round = r->round,
                                            .keep_index = raft_keep_index(r),
                                            .state = r->state,
                                            .last_index = r->log.last.index,
                                            .repair_id = member->repairing },
                         });
}

void raft_heartbeat_round(struct raft *r)
{
    r->round++;
    r->round_ms = r->now_ms;
    r->wants_round = false;
    if (r->now_ms > r->heartbeat_due_ms + r->options.heartbeat_ms)
        r->heartbeats_late++;
    r->heartbeat_due_ms = r->now_ms + r->options.heartbeat_ms;
    for (uint32_t i = 0; i < r->member_count; i++) {
        struct raft_progress *p = &r->members[i];
        if (p->id == r->options.id)
            p->round = r->round;
        else
            raft_heartbeat_send(r, p);
    }
}

/* Returns the latest time since which the leader has heard from a quorum. */
uint64_t raft_quorum_contact_ms(const struct raft *r)
{
    uint64_t values[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        values[i] = p->id == r->options.id ? r->now_ms : p->contact_ms;
    }
    return raft_quorum_value(r, values);
}

/* Check-quorum: a leader that has not heard from a quorum steps down (thesis §6.2), so that its
 * clients and followers can find another. A joint configuration requires both majorities, or else:
 *   1. {1,2,3} is changing to {3,4,5}; leader 1 reaches 2 and 3, and only 3 reaches 4 and 5
 *   2. member 1 can neither commit nor confirm reads, whereas member 3 could do both
 *   3. but as long as 1 remains leader, 2 and 3 hear from it and never start an election. */
void raft_on_leader_tick(struct raft *r)
{
    if (r->role == RAFT_LEADER &&
        r->now_ms >= raft_quorum_contact_ms(r) + r->options.election_timeout_ms) {
        raft_become_follower(r, r->term, 0);
        /* It may be able to send but not to receive, and the others would yield to it in vain. */
        r->election_deadline_ms += r->options.election_timeout_ms / 2;
        raft_witness_on_quorum_lost(r);
    }
    raft_witness_on_leader_tick(r);
}

void raft_on_heartbeat(struct raft *r, const struct raft_msg *msg)
{
    r->term_leader = msg->from;
    raft_on_leader_heard(r, msg->from);
    raft_repair_on_heartbeat(r, &msg->heartbeat);
    uint64_t commit = msg->heartbeat.commit;
    if (r->awaits_repair && commit > r->verified)
        commit = r->verified; /* the commit index refers to entries that this node has lost */
    if (commit > r->log.commit)
        r->log.commit = commit;
    r->keep_index = msg->heartbeat.keep_index;
    raft_push_message(r,
                      &(struct raft_msg){
                          .type = RAFT_MSG_HEARTBEAT_RESULT,
                          .to = msg->from,
                          .heartbeat_result = { .round = msg->heartbeat.round,
                                                .state = r->state,
                                                .window_free_bytes = raft_log_free_bytes(&r->log),
                                                .repair_id = raft_repair_id(r),
                                                .is_damaged = r->is_damaged || r->awaits_repair },
                      });
}

/* The member is alive, but if an append has gone unacknowledged for a heartbeat interval, it may
 * have been lost. While pipelining, an empty append after the last one reveals any gap. A slow disk
 * causes no gap, so nothing is retransmitted in that case. A member that is caught up is probed
 * too, because it cannot become the target of a leadership transfer until it has accepted an
 * append. */
static void detect_lost_append(struct raft *r, struct raft_progress *p)
{
    uint64_t quiet_ms = r->now_ms - p->append_ms;
    switch (p->state) {
    case RAFT_PROGRESS_PROBE:
        if (p->probe_sent && quiet_ms < r->options.heartbeat_ms)
            break;
        p->probe_sent = false;
        p->gap_check_due = true; /* elicits a response even if the member is caught up */
        break;
    case RAFT_PROGRESS_REPLICATE:
        if (quiet_ms >= r->options.heartbeat_ms && p->match + 1 < p->next)
            p->gap_check_due = true;
        break;
    case RAFT_PROGRESS_SNAPSHOT: /* the member may have been restored by other means */
        if (quiet_ms >= r->options.election_timeout_ms)
            p->gap_check_due = true;
        break;
    }
}

void raft_on_heartbeat_result(struct raft *r, const struct raft_msg *msg)
{
    if (r->role != RAFT_LEADER)
        return;
    struct raft_progress *p = raft_member(r, msg->from);
    raft_progress_mark_active(r, p);
    if (raft_repair_on_response(r, p, msg->heartbeat_result.repair_id)) {
        p->contact_ms = r->now_ms;
        if (msg->heartbeat_result.round > p->round)
            p->round = msg->heartbeat_result.round;
    }
    if (p->match != p->advanced_match || p->match >= r->log.last.index) {
        p->advanced_ms = r->now_ms;
        p->advanced_match = p->match;
    }
    p->is_damaged = msg->heartbeat_result.is_damaged;
    p->window_free_bytes = msg->heartbeat_result.window_free_bytes;
    if (p->window_free_bytes > 0)
        p->retry_ms = 0;
    detect_lost_append(r, p);
}

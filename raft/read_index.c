/* ReadIndex: linearizable reads without a log entry (thesis §6.4, I11).
 *
 * The leader records the acknowledged index and the next heartbeat round for each read. Once a
 * quorum has been in its term since the read began, no newer leader can have existed by then. The
 * leader knows that of itself, of the members that acknowledge that round or a later one, and of
 * the follower that sent the request. With three voters, a follower's read thus needs no round.
 * Reads also wait until the leader has committed an entry of its own term, because until then it
 * does not know what its predecessors committed.
 *
 * A follower requests a read index from the leader with an increasing sequence number. A response
 * therefore covers all earlier requests, and only the newest request needs to be retransmitted. */
#include "base/number.h"
#include "raft/raft_internal.h"

/* ---- the queue ---- */

static void push_result(struct raft *r, const struct raft_read *read, uint64_t index, bool refused)
{
    if (read->member != r->options.id) {
        raft_push_message(r, &(struct raft_msg){ .type = RAFT_MSG_READ_INDEX_RESULT,
                                                 .to = read->member,
                                                 .read_index_result = { .context = read->context,
                                                                        .index = index,
                                                                        .refused = refused } });
        return;
    }
    ASSERT(r->result_count <= RAFT_READS_WAITING_MAX);
    r->results[r->result_count++] =
        (struct raft_read_result){ .context = read->context, .index = index, .refused = refused };
}

static void drop_reads(struct raft *r, uint32_t first, uint32_t count)
{
    r->read_count -= count;
    memmove(r->reads + first, r->reads + first + count,
            (r->read_count - first) * sizeof r->reads[0]);
}

static void refuse_first(struct raft *r, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        push_result(r, &r->reads[i], 0, true);
    drop_reads(r, 0, count);
}

/* Queues a read, or refuses it if RAFT_READS_WAITING_MAX are pending. The caller may retry. */
static bool add_read(struct raft *r, struct raft_read read)
{
    if (r->read_count == RAFT_READS_WAITING_MAX) {
        push_result(r, &read, 0, true);
        return false;
    }
    if (r->role == RAFT_LEADER) {
        read.index = raft_acknowledged_index(r);
        read.round = r->round + 1;
        r->wants_round |= raft_confirmed_round(r, read.member) < read.round;
    }
    r->reads[r->read_count++] = read;
    return true;
}

void raft_on_read(struct raft *r, uint64_t context)
{
    struct raft_read read = {
        .member = r->options.id,
        .context = context,
        .seq = r->read_seq_last + 1,
        .arrived_ms = r->now_ms,
    };
    if (!add_read(r, read))
        return;
    r->read_seq_last++;
    if (r->role != RAFT_LEADER && r->leader != 0)
        raft_reads_send(r);
}

/* ---- the leader ---- */

/* Returns the last round that a quorum has acknowledged. It uses the configuration now in force,
 * which may be newer than the read. That is safe:
 *   1. in {1,2,3}, leader 1 receives a read, and appends the joint configuration of {1,2,3} and
 *      {1,4,5} before the round is acknowledged
 *   2. 2 and 3 may have elected 2 and committed more entries before the read arrived. 4 and 5 know
 *      nothing of that, so their responses alone prove nothing
 *   3. but the joint configuration also needs two of {1,2,3}, and neither 2 nor 3 acknowledges a
 *      round of 1's term.
 * The same holds for a single-server change, whose majorities overlap those of the previous
 * configuration. No leader can be elected under an even older configuration, because the previous
 * one was committed in this leader's term. */
uint64_t raft_confirmed_round(const struct raft *r, uint64_t requester)
{
    uint64_t values[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        bool is_in_term = p->id == r->options.id || (p->id == requester && p->repairing == 0);
        values[i] = is_in_term ? raft_next_round(r) : p->round;
    }
    return raft_quorum_value(r, values);
}

uint64_t raft_next_round(const struct raft *r)
{
    return r->round + 1;
}

uint64_t raft_round_due_ms(const struct raft *r)
{
    if (!r->wants_round)
        return r->heartbeat_due_ms;
    uint64_t in_flight = r->round - min_u64(raft_confirmed_round(r, 0), r->round);
    return min_u64(r->round_ms + raft_round_gap_ms(in_flight), r->heartbeat_due_ms);
}

/* Each member's reads are confirmed in order, but they may overtake those of another. */
void raft_reads_confirm(struct raft *r)
{
    if (r->read_count == 0 || r->log.commit < r->term_first_index)
        return;
    uint64_t requester = 0;
    uint64_t round = 0;
    uint32_t kept = 0;
    for (const struct raft_read *read = r->reads; read < r->reads + r->read_count; read++) {
        if (read->member != requester)
            round = raft_confirmed_round(r, read->member);
        requester = read->member;
        if (read->round <= round)
            push_result(r, read, read->index, false);
        else
            r->reads[kept++] = *read;
    }
    r->read_count = kept;
}

/* A follower retransmits its newest request until it gets a response; queue it only once. */
static bool is_queued(const struct raft *r, const struct raft_msg *msg)
{
    for (uint32_t i = r->read_count; i-- > 0;)
        if (r->reads[i].member == msg->from)
            return r->reads[i].context == msg->read_index.context;
    return false;
}

void raft_on_read_index(struct raft *r, const struct raft_msg *msg)
{
    struct raft_read read = {
        .member = msg->from,
        .context = msg->read_index.context,
        .arrived_ms = r->now_ms,
    };
    struct raft_progress *p = raft_member(r, msg->from);
    if (r->role != RAFT_LEADER || !p || r->is_halted) { /* it cannot tell if it is fenced */
        push_result(r, &read, 0, true);
        return;
    }
    raft_progress_mark_active(r, p);
    if (p->repairing == 0)
        p->contact_ms = r->now_ms;
    p->read_index = raft_acknowledged_index(r);
    if (!is_queued(r, msg))
        IGNORE(add_read(r, read), "add_read has refused the read");
}

/* A new leader serves the reads that arrived while there was no leader, and refuses those that were
 * already sent to its predecessor. */
void raft_reads_on_elected(struct raft *r)
{
    uint32_t sent = 0;
    while (sent < r->read_count && r->reads[sent].seq <= r->read_seq_sent)
        sent++;
    refuse_first(r, sent);
    for (uint32_t i = 0; i < r->read_count; i++) {
        r->reads[i].index = raft_acknowledged_index(r);
        r->reads[i].round = 1;
    }
}

void raft_reads_on_deposed(struct raft *r)
{
    refuse_first(r, r->read_count);
    r->read_seq_sent = r->read_seq_last;
}

/* ---- followers ---- */

void raft_reads_send(struct raft *r)
{
    if (r->read_count == 0)
        return;
    const struct raft_read *newest = &r->reads[r->read_count - 1];
    raft_push_message(r, &(struct raft_msg){ .type = RAFT_MSG_READ_INDEX,
                                             .to = r->leader,
                                             .read_index = { r->read_seq_base + newest->seq } });
    r->read_seq_sent = newest->seq;
    r->reads_sent_to = r->leader;
    r->reads_sent_ms = r->now_ms;
}

void raft_reads_on_leader(struct raft *r)
{
    if (r->reads_sent_to != r->leader) {
        uint32_t sent = 0;
        while (sent < r->read_count && r->reads[sent].seq <= r->read_seq_sent)
            sent++;
        refuse_first(r, sent);
    }
    raft_reads_send(r);
}

/* Duplicate responses match no pending read. Neither do responses to an earlier process, because
 * sequence numbers start from a different base at each start. */
void raft_on_read_index_result(struct raft *r, const struct raft_msg *msg)
{
    const struct raft_msg_read_index_result *result = &msg->read_index_result;
    uint64_t seq = result->context - r->read_seq_base;
    if (r->role == RAFT_LEADER || msg->from != r->reads_sent_to || seq > r->read_seq_sent)
        return;
    uint32_t count = 0;
    while (count < r->read_count && r->reads[count].seq <= seq)
        count++;
    if (count == 0)
        return;
    if (result->refused) {
        if (r->reads[count - 1].seq != seq)
            return;
        push_result(r, &r->reads[count - 1], 0, true);
        drop_reads(r, count - 1, 1);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        push_result(r, &r->reads[i], result->index, false);
    drop_reads(r, 0, count);
}

void raft_reads_on_tick(struct raft *r)
{
    if (r->role == RAFT_LEADER || r->now_ms < raft_reads_deadline_ms(r))
        return;
    if (r->leader != 0) {
        raft_reads_send(r);
        return;
    }
    uint32_t count = 0;
    while (count < r->read_count &&
           r->now_ms >= r->reads[count].arrived_ms + r->options.election_timeout_ms)
        count++;
    refuse_first(r, count);
}

/* Only needed on followers; a leader sends heartbeats anyway. */
uint64_t raft_reads_deadline_ms(const struct raft *r)
{
    if (r->read_count == 0)
        return RAFT_NEVER_MS;
    if (r->leader != 0)
        return r->reads_sent_ms + r->options.heartbeat_ms;
    return r->reads[0].arrived_ms + r->options.election_timeout_ms;
}

/* Repair (I7): a node whose data is damaged, but whose term and vote are not, recovers that data
 * from a leader. It is in one of three states, depending on what it still knows about its log.
 *
 * 1. HALTED: the state machine is damaged, and the log is intact. Raft's proofs never refer to the
 * state machine, so the node votes and acknowledges as usual, and merely applies nothing. As a
 * leader it could serve nobody, so it campaigns only after it has refused a candidate for a shorter
 * log: the others may then be unable to elect anyone. It appends only its NOOP, and transfers
 * leadership to the first voter that has its whole log. It gives up that log only when another
 * leader allows it, so the only copy of a committed entry is never set aside.
 *
 * 2. DISCARDED: the log is gone, but the position at which it ended is durable. A vote depends only
 * on the term, the vote and that position, so the node votes exactly as it would have: by that
 * position, or by its new log once that is more up-to-date. An acknowledgement promises nothing but
 * such votes, so the earlier ones remain valid and the new ones count. So do its responses to
 * heartbeats, which vouch only for its term. It first makes the leader reset its match index, and
 * acknowledges only what it has received again. It does not campaign until its durable log is as
 * up-to-date as the discarded one, and thus has every entry of that log that can be committed (Raft
 * §5.4.3). If it loses the new log too, the later of the two positions applies.
 *
 * 3. ABSTAINING: it is unknown where the log ended. The node grants no votes, and its responses
 * carry a repair_id, which makes the leader exclude it from commit, ReadIndex and check-quorum
 * decisions. The rest of this comment is about that state.
 *
 * The node has caught up when its log durably matches a leader's up to the repair target: the
 * leader's last index, taken from a heartbeat that was sent after the node restarted.
 *
 * To see why that suffices, call the node p and its term at the restart T. Any entry e that p
 * acknowledged and lost was acknowledged before the restart, and in a term no later than T, because
 * p never acts in a term before it is durable. If e is or ever will be committed, then it is in the
 * leader's log at or below the target:
 *
 *   a. The leader's term is T. If p acknowledged e to this leader, the leader has e. If p
 *      acknowledged it to an earlier one, e was in p's log when p voted in T, if it did, so the
 *      usual election restriction applies (Raft §5.4.3). However, a heartbeat can be older than an
 *      acknowledgement:
 *        1. the leader's log ends at 5, and it sends a heartbeat that is delayed
 *        2. it sends 6 to p, and commits 6 with p's acknowledgement
 *        3. p restarts without 6 and receives the heartbeat. It would consider itself caught up at
 *           5, and could elect a node that has never seen 6.
 *      So in T, a heartbeat counts only if it echoes the repair_id, which is new at each restart.
 *   b. The leader's term is later than T. It was elected without p, because voting would have
 *      raised p's durable term. The quorum that acknowledged e and the quorum that elected the
 *      leader therefore intersect in a node other than p. That node had e when it voted: if it had
 *      ever lost e, it did not vote again until it was repaired, which by the same argument
 *      restored e. So the leader has had e since its election, and any of its heartbeats will do.
 *
 * A new leader's log may be shorter than its predecessor's, so each term sets a new target.
 *
 * The surviving part of the log may consist of entries that had been overwritten, so the persisted
 * commit index cannot be trusted:
 *   1. the journal has 6..8 of term 1, then a write replaces them with 6..7 of term 2 and commit 7
 *   2. the second write is corrupted, leaving 6..8 of term 1, none of which is committed. */
#include "raft/raft_internal.h"

bool raft_repair_abstains(const struct raft *r)
{
    return r->awaits_repair && r->discarded.index == 0;
}

/* A node that has discarded its log reports that only until the leader has reset its match. */
uint64_t raft_repair_id(const struct raft *r)
{
    return raft_repair_abstains(r) || (r->awaits_repair && !r->repair_has_target) ? r->repair_id
                                                                                  : 0;
}

struct raft_pos raft_vote_pos(const struct raft *r)
{
    if (raft_repair_abstains(r))
        return (struct raft_pos){ 0 };
    bool is_behind = r->awaits_repair && !raft_pos_is_up_to_date(r->discarded, r->log.last);
    return is_behind ? r->discarded : r->log.last;
}

bool raft_awaits_repair(const struct raft *r)
{
    return r->awaits_repair;
}

void raft_repair_begin(struct raft *r, struct raft_pos discarded)
{
    r->awaits_repair = true;
    r->discarded = discarded;
    r->repair_id = r->read_seq_base | 1; /* random and nonzero */
    r->repair_start_term = r->term;
}

/* ---- the halted node ---- */

bool raft_repair_may_campaign(const struct raft *r)
{
    return !r->awaits_repair && (!r->is_halted || r->has_refused_shorter_log);
}

/* A successor whose own store is damaged can still serve, unless it is halted too. It then ignores
 * TIMEOUT_NOW, and an intact one takes its place as soon as that has caught up. */
void raft_repair_hand_over(struct raft *r)
{
    const struct raft_progress *best = NULL;
    if (!r->is_halted || r->log.last.index < r->term_first_index)
        return;
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (p->id != r->options.id && (p->roles & RAFT_VOTER) && raft_progress_is_active(r, p) &&
            raft_progress_quorum_index(p) == r->log.last.index && (!best || best->is_damaged))
            best = p;
    }
    if (best)
        raft_on_transfer(r, &(struct raft_event){ .transfer.to = best->id });
}

/* ---- the node under repair ---- */

void raft_repair_on_heartbeat(struct raft *r, const struct raft_msg_heartbeat *heartbeat)
{
    if (!r->awaits_repair || r->repair_has_target)
        return;
    if (r->term == r->repair_start_term && heartbeat->repair_id != r->repair_id)
        return;
    r->repair_has_target = true;
    r->repair_target = heartbeat->last_index;
}

static bool has_caught_up(const struct raft *r)
{
    struct raft_pos durable = { .term = raft_term_at(r, r->log.durable), .index = r->log.durable };
    if (!raft_repair_abstains(r))
        return raft_pos_is_up_to_date(r->discarded, durable);
    uint64_t matched = r->verified > r->log.commit ? r->verified : r->log.commit;
    return r->repair_has_target && matched >= r->repair_target && durable.index >= r->repair_target;
}

/* Called at the end of each step, and whenever a write becomes durable. */
void raft_repair_advance(struct raft *r)
{
    if (!r->awaits_repair || r->repair_is_caught_up || !has_caught_up(r))
        return;
    r->repair_is_caught_up = r->repair_caught_up_now = true;
}

/* Completes the repair. Since catching up, the node has kept everything that it acknowledged, like
 * any follower. */
void raft_on_repaired(struct raft *r)
{
    if (!r->awaits_repair || !r->repair_is_caught_up)
        return;
    r->awaits_repair = false;
    raft_election_reset(r);
    if (r->term_leader != 0)
        raft_append_ack_again(r); /* this node counts toward quorums from now on */
}

/* ---- the leader ---- */

bool raft_can_spare(const struct raft *r, uint64_t member)
{
    uint64_t values[RAFT_MEMBERS_MAX] = { 0 };
    if (r->role != RAFT_LEADER || r->log.commit < r->term_first_index)
        return false;
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (p->id != member && (p->id == r->options.id || raft_progress_is_active(r, p)))
            values[i] = raft_progress_quorum_index(p);
    }
    return raft_quorum_value(r, values) >= r->log.commit;
}

/* Called before each response is processed. Returns false if the member is excluded from quorums.
 * Its match index is reset when it first reports that it is awaiting repair.
 *
 * A delayed response from before the restart may still arrive, and makes the member count until its
 * next response. That is safe: what it acknowledged before the restart was true at the time and is
 * covered by the repair target, and what it has acknowledged since is durable and matches our
 * log. */
bool raft_repair_on_response(struct raft *r, struct raft_progress *p, uint64_t repair_id)
{
    if (repair_id == 0) {
        p->repairing = 0;
        return true;
    }
    if (p->repairing != repair_id) {
        p->repairing = repair_id;
        raft_progress_reset_match(r, p);
    }
    return false;
}

/* Leader election: the four roles and the transitions between them.
 *
 *   FOLLOWER --timeout, or leader dead--> PRE_CANDIDATE --pre-votes--> CANDIDATE --votes--> LEADER
 *
 * Any role reverts to FOLLOWER on seeing a higher term or a leader of the current term, on losing
 * an election, or, for a leader, on losing its quorum. A node increments its term only when it
 * becomes CANDIDATE (thesis §9.6), so one that cannot reach a majority does not disrupt the
 * cluster.
 *
 * An election takes two round trips and two disk writes, which may add up to far more than the
 * election timeout. Three rules let it finish anyway, without knowing how long it will take:
 *   - Of two members that campaign at once, the worse candidate yields (raft_election_yield_to).
 *   - A member takes no part in the next election while it is still voting (raft_is_voting).
 *   - A vote counts even if it arrives after the candidate's timeout (raft_election_on_vote). */
#include "base/number.h"
#include "raft/raft_internal.h"

/* A disk that is merely slow must not count, because every member's may be. */
bool raft_disk_is_stalled(const struct raft *r)
{
    uint64_t limit_ms = RAFT_STALL_TIMEOUTS * (uint64_t)r->options.election_timeout_ms;
    return r->seq_durable < r->seq_last && r->now_ms >= r->disk_ms + limit_ms;
}

/* Such a member could win a pre-vote, and then keep the others waiting for its vote to be synced.
 */
static bool has_overdue_write(const struct raft *r)
{
    return r->seq_durable < r->seq_last &&
           r->now_ms >= r->disk_ms + r->options.election_timeout_ms + 2 * r->write_ms;
}

bool raft_is_promotable(const struct raft *r)
{
    if (r->is_passive || !raft_pos_is_up_to_date(r->campaign_floor, r->log.last))
        return false;
    return r->may_vote && raft_repair_may_campaign(r) && raft_is_voter(r) &&
           !raft_disk_is_stalled(r) && !has_overdue_write(r);
}

static bool leader_is_dead(const struct raft *r)
{
    return r->dead_leader != 0;
}

/* Returns this node's rank among the members, and their count, excluding a dead leader. Ranks
 * rotate with the term, so that no member is always first. */
static uint64_t rank_of(const struct raft *r, uint64_t *ret_count)
{
    uint64_t before = 0;
    uint64_t count = 0;
    for (uint32_t i = 0; i < r->member_count; i++) {
        if (r->members[i].id == r->dead_leader)
            continue;
        count++;
        before += r->members[i].id < r->options.id;
    }
    *ret_count = count > 0 ? count : 1;
    return (before + r->term) % *ret_count;
}

/* Returns the election jitter. The range is divided into one slot per member, and each member picks
 * a random time near the middle of its slot, so that the first candidate has its votes before the
 * next one starts. Purely random timeouts (Raft §5.2) need a range of a whole election timeout to
 * make split votes rare, and in the worst case clients wait for almost two. */
static uint64_t slot_ms(struct raft *r, uint64_t spread_ms)
{
    uint64_t count;
    uint64_t rank = rank_of(r, &count);
    uint64_t each_ms = spread_ms / count;
    return rank * each_ms + each_ms / 4 + prng_below(&r->prng, each_ms / 2 + 1);
}

void raft_election_reset(struct raft *r)
{
    uint64_t base_ms = r->options.election_timeout_ms;
    r->election_restart = false;
    if (raft_quorum_is_self(r) && !r->is_passive)
        r->election_deadline_ms = r->now_ms; /* no other member to wait for */
    else
        r->election_deadline_ms = r->now_ms + base_ms + slot_ms(r, base_ms / 2);
    r->election_deadline_ms = max_u64(r->election_deadline_ms, r->resigned_until_ms);
}

/* Returns whether this node is writing its term or vote for an election that is still open. Its
 * election timer does not run meanwhile. */
bool raft_is_voting(const struct raft *r)
{
    return r->term_leader == 0 && r->hard_seq > r->seq_durable;
}

static void set_leader(struct raft *r, uint64_t leader)
{
    if (leader == r->leader)
        return;
    r->leader = leader;
    if (leader == 0)
        return;
    r->dead_leader = 0;
    r->yielded_term = 0;
    r->resigned_until_ms = 0;
    r->has_refused_shorter_log = false;
    if (leader != r->options.id)
        raft_reads_on_leader(r);
}

/* ---- becoming a follower ---- */

static void enter_term(struct raft *r, uint64_t term)
{
    raft_set_hard(r, term, 0);
    r->term_leader = 0;
    r->pending_vote = 0;
    r->has_requested_votes = false;
    r->vote_sent_ms = 0;
    r->is_transfer_election = false;
    r->repair_has_target = false;
    r->verified = 0;
    r->offered = 0;
    r->acked = 0;
    r->is_ack_pending = false;
    r->sent_window_full = false;
}

void raft_become_follower(struct raft *r, uint64_t term, uint64_t leader)
{
    ASSERT(term >= r->term);
    enum raft_role before = r->role;
    if (term > r->term)
        enter_term(r, term);
    r->role = RAFT_FOLLOWER;
    if (before == RAFT_LEADER) {
        raft_reads_on_deposed(r);
        raft_transfer_end(r);
    }
    set_leader(r, leader);
    if (leader != 0)
        r->term_leader = leader;
    if (before != RAFT_FOLLOWER)
        raft_election_reset(r);
}

/* Handles a valid message from this term's leader. Messages that a dead leader sent before it died
 * may still arrive. We accept their entries, but must not consider the leader alive again, because
 * that would abort the fast election. If messages keep arriving after the grace period, the report
 * of its death was wrong. */
void raft_on_leader_heard(struct raft *r, uint64_t from)
{
    ASSERT(r->role != RAFT_LEADER);
    if (r->dead_leader == from && r->dead_term == r->term && r->now_ms < r->dead_grace_ms)
        return;
    raft_become_follower(r, r->term, from);
    r->leader_heard_ms = r->now_ms;
    raft_election_reset(r);
}

/* ---- requesting votes ---- */

/* Sets leader_is_dead only in the election that immediately follows the dead leader's term. A later
 * leader may be alive, and its followers must stay with it. */
static void request_vote(struct raft *r, const struct raft_progress *member)
{
    bool is_pre = r->role == RAFT_PRE_CANDIDATE;
    uint64_t request_term = is_pre ? r->term + 1 : r->term;
    raft_push_message(
        r, &(struct raft_msg){
               .type = RAFT_MSG_VOTE,
               .to = member->id,
               .term = request_term,
               .vote = { .pre_vote = is_pre,
                         .leader_is_dead = leader_is_dead(r) && request_term == r->dead_term + 1,
                         .transfer = !is_pre && r->is_transfer_election,
                         .last = r->log.last },
           });
}

static bool needs_vote_request(const struct raft *r, const struct raft_progress *p)
{
    return p->id != r->options.id && (p->roles & (RAFT_VOTER | RAFT_VOTER_OUTGOING)) &&
           p->ballot == RAFT_BALLOT_NONE;
}

static void request_votes(struct raft *r)
{
    for (uint32_t i = 0; i < r->member_count; i++)
        if (needs_vote_request(r, &r->members[i]))
            request_vote(r, &r->members[i]);
}

/* Resends the vote request, which was lost while the link was down and would not otherwise be
 * retried in time. A candidate waits until its own vote is durable (raft_election_on_durable). */
void raft_election_on_link_up(struct raft *r, struct raft_progress *member)
{
    bool is_candidate = r->role == RAFT_CANDIDATE && r->has_requested_votes;
    if ((is_candidate || r->role == RAFT_PRE_CANDIDATE) && needs_vote_request(r, member))
        request_vote(r, member);
}

static void clear_ballots(struct raft *r)
{
    for (uint32_t i = 0; i < r->member_count; i++)
        r->members[i].ballot = RAFT_BALLOT_NONE;
}

static void cast_own_ballot(struct raft *r)
{
    struct raft_progress *self = raft_member(r, r->options.id);
    if (self)
        self->ballot = RAFT_BALLOT_GRANTED;
    raft_tally_votes(r);
}

static void become_pre_candidate(struct raft *r)
{
    clear_ballots(r);
    raft_witness_on_pre_vote(r);
    r->role = RAFT_PRE_CANDIDATE;
    r->campaign_ms = r->now_ms;
    set_leader(r, 0);
    raft_election_reset(r);
    cast_own_ballot(r);
    if (r->role == RAFT_PRE_CANDIDATE)
        request_votes(r);
}

/* Does not request votes yet. The term, vote and log must be durable first, or else:
 *   1. the candidate requests votes in term 3 with index 10, which is only in memory, and crashes
 *   2. it restarts with term 2 and index 9, and campaigns in term 3 again
 *   3. a vote granted to the first request arrives and elects a log without index 10, which the
 *      voter and the old leader had committed. */
static void become_candidate(struct raft *r)
{
    if (r->term == RAFT_TERM_MAX)
        return;
    enter_term(r, r->term + 1);
    raft_set_hard(r, r->term, r->options.id);
    raft_witness_on_campaign(r);
    r->role = RAFT_CANDIDATE;
    set_leader(r, 0);
    clear_ballots(r);
}

/* Estimates how long a write takes on another member. Its disk is probably like ours. */
uint64_t raft_peer_write_ms(const struct raft *r)
{
    return min_u64(r->write_ms, RAFT_STALL_TIMEOUTS * (uint64_t)r->options.election_timeout_ms);
}

/* A member may have to finish another write before it syncs its vote. */
static uint64_t vote_ms(const struct raft *r)
{
    return 2 * raft_peer_write_ms(r);
}

/* Called when raft_is_voting ceases to hold. */
void raft_election_on_durable(struct raft *r)
{
    raft_election_reset(r);
    if (r->role != RAFT_CANDIDATE)
        return;
    ASSERT(r->log.durable == r->log.last.index);
    uint64_t wait_ms = max_u64(vote_ms(r), r->witness.vote_ms);
    r->election_deadline_ms += wait_ms;
    r->witness.wait_until_ms = r->now_ms + wait_ms + r->options.election_timeout_ms / 2;
    r->has_requested_votes = true;
    cast_own_ballot(r);
    if (r->role == RAFT_CANDIDATE)
        request_votes(r);
}

/* Records a vote for this node, and resumes its candidacy if that had timed out. It may, because
 * its vote is still its own, and its log cannot change until the term has a leader. */
void raft_election_on_vote(struct raft *r, struct raft_progress *voter)
{
    bool is_new = voter->vote_term != r->term;
    voter->vote_term = r->term;
    if (r->role == RAFT_CANDIDATE || !is_new || !raft_is_promotable(r))
        return;
    r->role = RAFT_CANDIDATE;
    r->witness.ballot = RAFT_BALLOT_NONE;
    for (struct raft_progress *p = r->members; p < r->members + r->member_count; p++) {
        bool has_voted = p->id == r->options.id || p->vote_term == r->term;
        p->ballot = has_voted && p != voter ? RAFT_BALLOT_GRANTED : RAFT_BALLOT_NONE;
    }
    raft_election_reset(r);
}

/* Called when this node grants a pre-vote. Distant members that lose their leader at the same time
 * all campaign before they hear from each other, and would split the vote. So a pre-candidate gives
 * way to a longer log, or to an equal log and a lower ID, and a follower postpones its campaign,
 * but only once per term, because the other may be unable to win. */
void raft_election_yield_to(struct raft *r, const struct raft_msg *pre_vote)
{
    bool is_tie = raft_pos_is_up_to_date(pre_vote->vote.last, r->log.last);
    bool is_better = !is_tie || pre_vote->from < r->options.id;
    if (r->role == RAFT_PRE_CANDIDATE && is_better)
        r->role = RAFT_FOLLOWER;
    else if (r->role != RAFT_FOLLOWER || r->yielded_term == r->term + 1)
        return;
    r->yielded_term = r->term + 1;
    raft_election_reset(r);
    r->election_deadline_ms += vote_ms(r);
}

/* ---- election outcome ---- */

/* The caller proposes the first entry of the new term in this turn (raft.h). Heartbeats are sent
 * immediately; appends start with that entry. */
static void become_leader(struct raft *r)
{
    ASSERT(r->vote == r->options.id);
    ASSERT(r->hard_seq <= r->seq_durable);
    r->role = RAFT_LEADER;
    r->term_leader = r->options.id;
    r->leader_heard_ms = r->now_ms; /* it has seen a leader now (raft_on_started) */
    r->term_first_index = r->log.last.index + 1;
    r->round = 0;
    r->heartbeat_due_ms = r->now_ms;
    for (uint32_t i = 0; i < r->member_count; i++)
        raft_progress_reset(r, &r->members[i], r->log.last.index + 1);
    r->transferee = 0;
    r->timeout_now_to = 0;
    set_leader(r, r->options.id);
    raft_reads_on_elected(r);
    raft_witness_on_elected(r);
}

/* A rival's pre-vote request precedes its response to ours. So if the survivors all campaign at
 * once, one that has won waits for the rest, but only as long again as it took to win. Two members
 * of five could otherwise both win, and then split the vote. */
static bool awaits_rival(struct raft *r)
{
    bool has_all = true;
    for (uint32_t i = 0; i < r->member_count; i++)
        has_all &= r->members[i].id == r->dead_leader || !needs_vote_request(r, &r->members[i]);
    if (has_all || !leader_is_dead(r) || r->witness.ballot == RAFT_BALLOT_GRANTED)
        return false;
    uint64_t until_ms = r->now_ms + (r->now_ms - r->campaign_ms) + 2; /* the clock counts ms */
    r->election_deadline_ms = min_u64(r->election_deadline_ms, until_ms);
    return true;
}

void raft_tally_votes(struct raft *r)
{
    switch (raft_quorum_vote(r)) {
    case RAFT_QUORUM_PENDING:
        return;
    case RAFT_QUORUM_LOST:
        raft_election_reset(r);
        if (r->role == RAFT_CANDIDATE && leader_is_dead(r) && r->options.pre_vote)
            r->election_deadline_ms = r->now_ms; /* the vote was split */
        r->role = RAFT_FOLLOWER;
        return;
    case RAFT_QUORUM_WON:
        if (r->role == RAFT_CANDIDATE)
            become_leader(r);
        else if (!awaits_rival(r))
            become_candidate(r);
        return;
    }
}

static void campaign(struct raft *r)
{
    if (r->options.pre_vote)
        become_pre_candidate(r);
    else
        become_candidate(r);
}

static void candidacy_extend(struct raft *r)
{
    raft_election_reset(r);
    request_votes(r);
}

/* ---- election triggers ---- */

/* A member that may not campaign still forgets a leader that has timed out, so that its reads wait
 * for a new one. */
void raft_on_election_tick(struct raft *r)
{
    if (r->role == RAFT_LEADER || raft_is_voting(r) || r->now_ms < r->election_deadline_ms)
        return;
    if (!raft_is_promotable(r))
        raft_become_follower(r, r->term, 0);
    else if (r->role == RAFT_PRE_CANDIDATE && raft_quorum_vote(r) == RAFT_QUORUM_WON)
        become_candidate(r);
    else if (raft_witness_is_awaited(r))
        candidacy_extend(r);
    else
        campaign(r);
}

/* Skips the pre-vote: the leader requested this election, and the others still hear from it. The
 * leader may also be this node (witness.c). */
void raft_campaign_for_transfer(struct raft *r)
{
    become_candidate(r);
    r->is_transfer_election = r->role == RAFT_CANDIDATE;
}

/* A leader stands again at once. Otherwise its clients would wait for an election timeout, and the
 * member that it had taken over from might win. */
void raft_on_raise_term(struct raft *r, uint64_t term)
{
    bool was_leader = r->role == RAFT_LEADER;
    if (term <= r->term)
        return;
    raft_become_follower(r, term, 0);
    if (was_leader && raft_is_promotable(r))
        raft_campaign_for_transfer(r);
}

void raft_on_started(struct raft *r)
{
    bool never_had_leader = r->role == RAFT_FOLLOWER && r->leader == 0 && r->leader_heard_ms == 0;
    if (never_had_leader && r->options.pre_vote && raft_is_promotable(r) && !raft_is_voting(r))
        campaign(r);
}

/* All members campaign at once, since none knows which of the others are alive. */
void raft_on_leader_dead(struct raft *r)
{
    if (r->leader == 0 || r->role == RAFT_LEADER)
        return;
    r->dead_leader = r->leader;
    r->dead_term = r->term;
    r->dead_grace_ms = r->now_ms + 2 * (uint64_t)r->options.heartbeat_ms;
    set_leader(r, 0);
    if (r->yielded_term != r->term + 1 && raft_is_promotable(r))
        campaign(r);
}

uint64_t raft_election_deadline_ms(const struct raft *r)
{
    bool needs_timer = raft_is_promotable(r) || r->role != RAFT_FOLLOWER || r->leader != 0;
    return needs_timer && !raft_is_voting(r) ? r->election_deadline_ms : RAFT_NEVER_MS;
}

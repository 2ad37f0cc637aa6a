/* The witness: a voter that has no log and never leads. It is a sequence of records in a
 * repository, each of which is one vote, and it lets either of two sites continue without the
 * other. The idea is that of "Extended Raft" (Zhang, 2023), with terms in place of its subterms, so
 * that log entries are unchanged. tests/model/witness.pml checks the rules in this file.
 *
 * A candidate asks the witness only if it lacks just that vote, and the members that respond are
 * not a quorum. The record names the term and the *half*: the candidate and the members that voted
 * for it. In a term that was won this way, the witness counts as having whatever the whole half has
 * (quorum.c), so the repository is not needed again.
 *
 * Raft's proofs carry over if the witness refuses every candidate that may lack such an entry, and
 * if the half stops acknowledging once the witness has voted in a later term. Each case of
 * raft_witness_grants ensures both:
 *
 *   1. The candidate has an entry of a later term than the record. The leader of that term had all
 *      committed entries, and its election deposed the earlier leaders.
 *   2. It has an entry of the record's term, and so everything that was committed before that term.
 *      One of its voters is in the record's half, and so has what was committed in it.
 *   3. The whole of the record's half has voted for it. That includes the record's candidate, which
 *      had whatever the witness counted for until then. This case covers a vote that never produced
 *      a leader, for example because the response was lost.
 *
 * A candidate belongs to its half even if it is not a voter (raft_is_voter), or else:
 *   1. in {1,2,W}, leader 1 commits an entry with the half {1}, and then starts to replace itself
 *   2. it campaigns with the vote of 2 alone, and the witness records the half {2}
 *   3. 1 dies, and 2 wins the witness by case 3 without that entry. */
#include "base/number.h"
#include "raft/raft_internal.h"

/* ---- the rule ---- */

bool raft_half_contains(const struct raft_half *half, uint64_t id)
{
    for (uint32_t i = 0; i < half->count; i++)
        if (half->ids[i] == id)
            return true;
    return false;
}

bool raft_witness_grants(const struct raft_witness_vote *newest, const struct raft_witness_ask *ask)
{
    uint32_t shared = 0;
    for (uint32_t i = 0; i < newest->half.count; i++)
        shared += raft_half_contains(&ask->vote.half, newest->half.ids[i]);
    if (ask->vote.term <= newest->term)
        return false;
    if (ask->last_term > newest->term)
        return true;
    if (ask->last_term == newest->term && shared > 0)
        return true;
    return shared == newest->half.count;
}

/* ---- the candidate ---- */

static bool has_witness(const struct raft *r)
{
    return r->config.config.witness.id != 0;
}

/* A witness that is added later in the term has a new ID, and no record of this term. */
static bool has_asked_in_term(const struct raft *r)
{
    const struct raft_witness_ask *ask = &r->witness.ask;
    return has_witness(r) && ask->witness == r->config.config.witness.id && !ask->pre_vote &&
           ask->vote.term == r->term;
}

static uint64_t election_term(const struct raft *r)
{
    return r->role == RAFT_PRE_CANDIDATE ? r->term + 1 : r->term;
}

/* The wait gives a leader that has lost its quorum, and does not wait, the first chance at the
 * witness, so that a broken link between the sites does not also move the leader.
 *
 * The next request replaces what this node knows of the last, so that candidacy cannot resume. */
void raft_witness_on_pre_vote(struct raft *r)
{
    if (has_asked_in_term(r))
        r->has_requested_votes = false;
    r->witness.ballot = RAFT_BALLOT_NONE;
    r->witness.wait_until_ms = r->now_ms + r->options.election_timeout_ms / 4;
    for (uint32_t i = 0; i < r->member_count; i++)
        r->members[i].is_absent = r->members[i].id == r->dead_leader;
}

/* Waits for the members that granted the pre-vote, since case 3 may need all of them. The wait
 * begins when their votes are requested (raft_election_on_durable). */
void raft_witness_on_campaign(struct raft *r)
{
    r->witness.ballot = RAFT_BALLOT_NONE;
    r->witness.vote_ms = 0;
    for (struct raft_progress *p = r->members; p < r->members + r->member_count; p++) {
        p->is_absent = r->role == RAFT_PRE_CANDIDATE && p->ballot != RAFT_BALLOT_GRANTED;
        p->is_ignored = false;
    }
}

static bool awaits_member(const struct raft *r)
{
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (p->ballot == RAFT_BALLOT_NONE && !p->is_absent &&
            raft_config_has_voter(&r->config.config, p->id))
            return true;
    }
    return false;
}

uint64_t raft_witness_deadline_ms(const struct raft *r)
{
    bool is_pre = r->role == RAFT_PRE_CANDIDATE;
    bool is_candidate = r->role == RAFT_CANDIDATE && r->has_requested_votes;
    if (!has_witness(r) || !r->may_vote || !(is_pre || (is_candidate && !has_asked_in_term(r))))
        return RAFT_NEVER_MS;
    if (r->witness.ballot != RAFT_BALLOT_NONE || !raft_quorum_needs_witness(r))
        return RAFT_NEVER_MS;
    uint64_t due_ms = awaits_member(r) ? r->witness.wait_until_ms : 0;
    return max_u64(due_ms, is_pre ? r->witness.pre_vote_retry_ms : 0);
}

static struct raft_half half_of_ballots(const struct raft *r)
{
    struct raft_half half = { .count = 1, .ids = { r->options.id } };
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        if (p->id == r->options.id || p->ballot != RAFT_BALLOT_GRANTED)
            continue;
        ASSERT(half.count < RAFT_MEMBERS_MAX); /* some voter has not voted */
        half.ids[half.count++] = p->id;
    }
    return half;
}

/* Pre-votes are limited to one request per election timeout, however often they are retried. A
 * candidate outlasts its request, because a slow repository would otherwise never elect anyone. */
static void ask_witness(struct raft *r)
{
    bool is_pre = r->role == RAFT_PRE_CANDIDATE;
    uint64_t timeout_ms = r->options.election_timeout_ms;
    r->witness.ask = (struct raft_witness_ask){
        .witness = r->config.config.witness.id,
        .pre_vote = is_pre,
        .last_term = r->log.last.term,
        .vote = { .term = election_term(r), .half = half_of_ballots(r) },
    };
    r->witness.asks_now = true;
    r->witness.asked_ms = r->now_ms;
    if (is_pre)
        r->witness.pre_vote_retry_ms = r->now_ms + timeout_ms;
    else
        r->election_deadline_ms = r->now_ms + RAFT_WITNESS_TIMEOUTS * timeout_ms;
}

/* A new election would discard the vote, and then wait just as long for the next. It can only help
 * if enough members respond, which an ignored one might. */
bool raft_witness_is_awaited(const struct raft *r)
{
    uint64_t limit_ms = RAFT_WITNESS_TIMEOUTS_MAX * (uint64_t)r->options.election_timeout_ms;
    for (uint32_t i = 0; i < r->member_count; i++)
        if (r->members[i].is_ignored)
            return false;
    return r->role == RAFT_CANDIDATE && has_asked_in_term(r) &&
           r->witness.ballot == RAFT_BALLOT_NONE && raft_quorum_needs_witness(r) &&
           r->now_ms < r->witness.asked_ms + limit_ms;
}

void raft_on_witness(struct raft *r, uint64_t term, bool is_pre, bool granted)
{
    bool is_expected =
        is_pre ? r->role == RAFT_PRE_CANDIDATE : r->role == RAFT_CANDIDATE && has_asked_in_term(r);
    if (!is_expected || term != election_term(r) || r->witness.ballot == RAFT_BALLOT_GRANTED)
        return;
    r->witness.ballot = granted ? RAFT_BALLOT_GRANTED : RAFT_BALLOT_REJECTED;
    if (!is_pre && !granted)
        raft_election_reset(r);
    raft_tally_votes(r);
}

/* ---- the leader ---- */

const struct raft_half *raft_witness_half(const struct raft *r)
{
    bool has_won = r->role == RAFT_LEADER && r->witness.ballot == RAFT_BALLOT_GRANTED;
    return has_won && has_asked_in_term(r) ? &r->witness.ask.vote.half : NULL;
}

bool raft_witness_is_in_use(const struct raft *r)
{
    return r->role == RAFT_LEADER && has_asked_in_term(r);
}

static void begin_round(struct raft *r, uint64_t index, uint64_t last_round_ms)
{
    r->witness.last_round_ms = last_round_ms;
    r->witness.round_index = index;
    r->witness.round_began_ms = r->now_ms;
}

void raft_witness_on_elected(struct raft *r)
{
    begin_round(r, r->term_first_index, RAFT_NEVER_MS);
}

/* Until there is an entry of a later term, only the half can win the witness. That also holds if
 * the request failed or the members elected this node after all, because the put may still land. So
 * the leader starts a new term once a quorum of members has caught up. They have when they complete
 * a round of replication quickly (thesis §4.2.1): under load, they never have the last entry. With
 * a slow disk no round is quick, but they stop getting shorter. Its vote will be just as slow. */
static void renew_term_if_due(struct raft *r)
{
    if (!has_asked_in_term(r) || r->transferee != 0 || r->config.index > r->log.commit)
        return;
    uint64_t matches[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        matches[i] = raft_progress_quorum_index(&r->members[i]);
    uint64_t reached = raft_quorum_value_with(r, matches, 0);
    if (reached < r->witness.round_index)
        return;
    uint64_t took_ms = r->now_ms - r->witness.round_began_ms;
    uint64_t took_ms_max = 2 * RAFT_STALL_TIMEOUTS * (uint64_t)r->options.election_timeout_ms;
    bool was_quick = took_ms <= r->options.election_timeout_ms / 2;
    bool is_steady = took_ms <= took_ms_max && took_ms >= r->witness.last_round_ms / 4 * 3;
    if (!was_quick && !is_steady && reached < r->log.last.index) {
        begin_round(r, r->log.last.index, took_ms);
    } else if (raft_is_promotable(r)) {
        raft_become_follower(r, r->term, 0);
        raft_campaign_for_transfer(r);
        r->witness.vote_ms = min_u64(2 * took_ms, took_ms_max);
    }
}

static bool is_in_contact(const struct raft *r, const struct raft_progress *p)
{
    return p->id == r->options.id || r->now_ms < p->contact_ms + r->options.election_timeout_ms;
}

/* The members that are still in contact would ignore a pre-vote, since they have just heard from
 * this node, and the others have had an election timeout to respond. */
void raft_witness_on_quorum_lost(struct raft *r)
{
    uint64_t in_contact[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        in_contact[i] = is_in_contact(r, &r->members[i]);
    if (!has_witness(r) || !raft_is_promotable(r) || raft_quorum_value_with(r, in_contact, 1) == 0)
        return;
    raft_campaign_for_transfer(r);
    for (uint32_t i = 0; i < r->member_count; i++)
        r->members[i].is_absent = !in_contact[i];
}

/* A member that answers heartbeats but receives no entries blocks commits like a lost one, so the
 * leader campaigns without it. If the witness is unreachable too, that only interrupts a transfer
 * that may merely be slow. Each attempt therefore waits twice as long, and none aborts a snapshot,
 * except that the first does not wait for a repair. */
void raft_witness_on_leader_tick(struct raft *r)
{
    enum { DOUBLINGS_MAX = 6 };
    if (r->role != RAFT_LEADER || !has_witness(r) || !raft_is_promotable(r))
        return;
    uint64_t attempts = r->witness.stall_commit == r->log.commit ? r->witness.stall_count : 0;
    uint64_t periods = (uint64_t)1 << min_u64(attempts, DOUBLINGS_MAX);
    uint64_t usable[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        bool is_worth_waiting = p->state == RAFT_PROGRESS_SNAPSHOT
                                    ? !p->is_damaged || attempts > 0
                                    : !raft_progress_is_stalled(r, p, periods);
        usable[i] = is_in_contact(r, p) && is_worth_waiting;
    }
    if (raft_quorum_value(r, usable) != 0 || raft_quorum_value_with(r, usable, 1) == 0)
        return;
    r->witness.stall_commit = r->log.commit;
    r->witness.stall_count = (uint32_t)attempts + 1;
    raft_become_follower(r, r->term, 0);
    raft_campaign_for_transfer(r);
    for (uint32_t i = 0; i < r->member_count; i++)
        r->members[i].is_absent = r->members[i].is_ignored = !usable[i];
}

/* Without a witness, stepping down early would gain nothing. */
void raft_on_member_dead(struct raft *r, uint64_t id)
{
    struct raft_progress *p = raft_member(r, id);
    if (r->role != RAFT_LEADER || !has_witness(r) || !p || id == r->options.id)
        return;
    p->contact_ms = 0;
    raft_on_leader_tick(r);
}

/* ---- every role ---- */

/* A member that responds keeps the others from turning to the witness, although nothing can be
 * committed without its disk. */
bool raft_witness_mutes(const struct raft *r, uint64_t from)
{
    const struct raft_progress *p = r->role == RAFT_CANDIDATE ? raft_member(r, from) : NULL;
    if (p && p->is_ignored)
        return true;
    return has_witness(r) && r->role != RAFT_LEADER && raft_disk_is_stalled(r);
}

void raft_witness_advance(struct raft *r)
{
    if (!has_witness(r))
        return;
    if (r->role == RAFT_LEADER)
        renew_term_if_due(r);
    else if (r->now_ms >= raft_witness_deadline_ms(r))
        ask_witness(r);
}

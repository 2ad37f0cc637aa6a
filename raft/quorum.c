/* Quorums: a majority of the voters or, in a joint configuration, of both halves (Raft §6). All
 * quorum decisions are made here: commit, elections, ReadIndex rounds and check-quorum. */
#include "base/number.h"
#include "raft/raft_internal.h"

/* Returns the highest value that a majority of the members with this role have reached, or
 * UINT64_MAX if there are none, so that an absent half imposes no constraint. */
static uint64_t majority_value(const struct raft *r, const uint64_t values[RAFT_MEMBERS_MAX],
                               uint64_t witness_value, enum raft_member_role half)
{
    uint64_t sorted[RAFT_MEMBERS_MAX + 1]; /* descending */
    uint32_t count = 0;
    if (r->config.config.witness.roles & half)
        sorted[count++] = witness_value;
    for (uint32_t i = 0; i < r->member_count; i++) {
        if (!(r->members[i].roles & half))
            continue;
        uint32_t place = count++;
        for (; place > 0 && sorted[place - 1] < values[i]; place--)
            sorted[place] = sorted[place - 1];
        sorted[place] = values[i];
    }
    return count == 0 ? UINT64_MAX : sorted[count / 2];
}

uint64_t raft_quorum_value_with(const struct raft *r, const uint64_t values[RAFT_MEMBERS_MAX],
                                uint64_t witness_value)
{
    uint64_t a = majority_value(r, values, witness_value, RAFT_VOTER);
    uint64_t b = majority_value(r, values, witness_value, RAFT_VOTER_OUTGOING);
    return a < b ? a : b;
}

/* The witness has what the whole half has (witness.c). A member that has been removed still belongs
 * to the half and has nothing, because it may yet vote under an older configuration. A leader that
 * is removing itself has no value here, but is never behind in rounds or contact, and
 * raft_commit_advance accounts for its log. */
static uint64_t half_value(const struct raft *r, const struct raft_half *half,
                           const uint64_t values[RAFT_MEMBERS_MAX])
{
    uint64_t value = UINT64_MAX;
    for (uint32_t i = 0; i < half->count; i++) {
        const struct raft_progress *p = raft_member(r, half->ids[i]);
        if (p)
            value = min_u64(value, values[p - r->members]);
        else if (half->ids[i] != r->options.id)
            return 0;
    }
    return value;
}

uint64_t raft_quorum_value(const struct raft *r, const uint64_t values[RAFT_MEMBERS_MAX])
{
    const struct raft_half *half = r->config.config.witness.id ? raft_witness_half(r) : NULL;
    return raft_quorum_value_with(r, values, half ? half_value(r, half, values) : 0);
}

/* If a quorum of members responds, the most up-to-date of them can win without the witness. */
static bool has_quorum_responded(const struct raft *r)
{
    uint64_t responded[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        responded[i] = r->members[i].ballot != RAFT_BALLOT_NONE;
    return raft_quorum_value_with(r, responded, 0) > 0;
}

bool raft_quorum_needs_witness(const struct raft *r)
{
    uint64_t votes[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        votes[i] = r->members[i].ballot == RAFT_BALLOT_GRANTED;
    return !has_quorum_responded(r) && raft_quorum_value_with(r, votes, 1) > 0;
}

static bool has_rejection(const struct raft *r)
{
    for (uint32_t i = 0; i < r->member_count; i++)
        if (r->members[i].ballot == RAFT_BALLOT_REJECTED)
            return true;
    return false;
}

/* After the first rejection, a leader that is known to be dead no longer counts as undecided.
 * Otherwise, after a split vote between two survivors of three, both would wait a whole election
 * timeout for it. Until then it does count, because it may have restarted. */
enum raft_quorum_vote raft_quorum_vote(const struct raft *r)
{
    uint64_t granted[RAFT_MEMBERS_MAX] = { 0 };
    uint64_t possible[RAFT_MEMBERS_MAX] = { 0 };
    bool awaits_dead = !has_rejection(r);
    for (uint32_t i = 0; i < r->member_count; i++) {
        const struct raft_progress *p = &r->members[i];
        bool is_undecided =
            p->ballot == RAFT_BALLOT_NONE && (p->id != r->dead_leader || awaits_dead);
        granted[i] = p->ballot == RAFT_BALLOT_GRANTED;
        possible[i] = granted[i] || is_undecided;
    }
    bool has_witness = r->witness.ballot == RAFT_BALLOT_GRANTED;
    bool may_get_witness = r->witness.ballot == RAFT_BALLOT_NONE && !has_quorum_responded(r);
    if (raft_quorum_value_with(r, granted, has_witness) > 0)
        return RAFT_QUORUM_WON;
    bool may_win = raft_quorum_value_with(r, possible, has_witness || may_get_witness) > 0;
    return may_win ? RAFT_QUORUM_PENDING : RAFT_QUORUM_LOST;
}

bool raft_quorum_is_self(const struct raft *r)
{
    uint64_t values[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < r->member_count; i++)
        values[i] = r->members[i].id == r->options.id;
    /* A joining member's configuration is empty, and an empty configuration has no quorum. */
    return raft_config_has_voter(&r->config.config, r->options.id) &&
           raft_quorum_value_with(r, values, 0) > 0;
}

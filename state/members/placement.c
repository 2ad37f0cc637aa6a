/* The rule, in order of precedence:
 *   1. a leader whose disk is hung is replaced;
 *   2. the leader serves as many members of fully connected majorities as any voter could, and is
 *      in maintenance only if no other does;
 *   3. it is not demonstrably slower than the fastest of those voters;
 *   4. among the remaining ones, it reaches the most members, and then has the highest priority;
 *   5. all else being equal, its zone lacks at most one voter for a quorum, so that a distant
 *      member's requests take one round trip (raft/offer.c).
 *
 * A plain count of the members reached would not do for step 2. Of five members with A-B, C-D and
 * C-E cut, both A and D reach four, but A leaves out B, which forms a majority with D and E. */
#include "state/members/placement.h"

#include "base/number.h"

enum { ZONE_DISTANCE_MIN_US = 10 * 1000 };  /* a shorter round trip is not worth a transfer */
enum { WORKING_DISK_MAX_US = 3500 * 1000 }; /* L1's three seconds, and a margin */

const char *placement_cause_name(enum placement_cause cause)
{
    static const char *const names[PLACEMENT_CAUSES] = { "none",     "disk",        "link", "reach",
                                                         "priority", "maintenance", "zone" };
    return names[cause];
}

bool placement_is_slower(uint64_t us, uint64_t than_us)
{
    return us >= 2 * than_us && us >= than_us + PLACEMENT_MARGIN_US;
}

/* ---- sets of members, as bitmasks ---- */

static bool has(uint32_t set, uint32_t member)
{
    return set >> member & 1;
}

static uint32_t size_of(uint32_t set)
{
    return (uint32_t)__builtin_popcount(set);
}

static uint32_t voters_of(const struct placement_matrix *m)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < m->count; i++)
        set |= (uint32_t)m->members[i].votes << i;
    return set;
}

static uint32_t majority_of(const struct placement_matrix *m)
{
    return size_of(voters_of(m)) / 2 + 1;
}

/* Returns the member and those to which its round trip is below the limit. */
static uint32_t within(const struct placement_matrix *m, uint32_t member, uint32_t limit_us)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < m->count; i++)
        set |= (uint32_t)(m->rtt_us[member][i] < limit_us) << i;
    return set;
}

static uint32_t reached_by(const struct placement_matrix *m, uint32_t member)
{
    return within(m, member, PLACEMENT_UNKNOWN);
}

/* A leader cannot see the link between two members that it does not reach. It assumes that the link
 * works, because they might be part of a majority that it has to make way for. */
static uint32_t maybe_reached_by(const struct placement_matrix *m, uint32_t member)
{
    return within(m, member, PLACEMENT_BROKEN);
}

/* Whether `size` members of the set all reach each other. */
static bool has_clique(const struct placement_matrix *m, uint32_t set, uint32_t size)
{
    while (size > 0 && size_of(set) >= size) {
        uint32_t first = (uint32_t)__builtin_ctz(set);
        set &= set - 1;
        if (has_clique(m, set & maybe_reached_by(m, first), size - 1))
            return true;
    }
    return size == 0;
}

/* Returns the nth lowest value of the members in the set, or PLACEMENT_BROKEN if it has fewer. */
static uint64_t nth_lowest(const uint64_t *values, uint32_t set, uint32_t n)
{
    uint64_t sorted[RAFT_MEMBERS_MAX];
    uint32_t count = 0;
    for (; set != 0; set &= set - 1) {
        uint64_t value = values[__builtin_ctz(set)];
        uint32_t place = count++;
        for (; place > 0 && sorted[place - 1] > value; place--)
            sorted[place] = sorted[place - 1];
        sorted[place] = value;
    }
    return n > 0 && n <= count ? sorted[n - 1] : PLACEMENT_BROKEN;
}

/* ---- scores ---- */

/* Returns the slowest disk that the best-placed voter would have to wait for. Unknown disks count
 * as fast and the witness as one more, since a hung leader must not stay for lack of evidence. */
static uint64_t quorum_disk_us(const struct placement_matrix *m)
{
    uint32_t voters = voters_of(m);
    uint32_t needed = (size_of(voters) + m->has_witness) / 2 + 1 - m->has_witness;
    uint64_t disks_us[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < m->count; i++)
        disks_us[i] = m->members[i].disk_us;
    uint64_t best_us = PLACEMENT_BROKEN;
    for (uint32_t i = 0; i < m->count; i++) {
        if (!has(voters, i) || m->members[i].source == PLACEMENT_SILENT)
            continue;
        uint64_t others_us = nth_lowest(disks_us, voters & maybe_reached_by(m, i), needed);
        best_us = min_u64(best_us, max_u64(disks_us[i], others_us));
    }
    return best_us;
}

static uint32_t quorum_link_us(const struct placement_matrix *m, uint32_t member)
{
    uint64_t rtts_us[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < m->count; i++)
        rtts_us[i] = m->rtt_us[member][i];
    return (uint32_t)nth_lowest(rtts_us, voters_of(m) & reached_by(m, member), majority_of(m));
}

/* With PLACEMENT_LINK or PLACEMENT_DISK, the links or the disks count by their slowest samples. */
static uint64_t commit_us(const struct placement_matrix *m, uint32_t leader,
                          enum placement_cause at_worst)
{
    uint64_t acks_us[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < m->count; i++) {
        uint64_t link_peak_us = at_worst == PLACEMENT_LINK ? m->peak_us[leader][i] : 0;
        uint64_t disk_peak_us = at_worst == PLACEMENT_DISK ? m->members[i].disk_peak_us : 0;
        acks_us[i] = max_u64(m->rtt_us[leader][i], link_peak_us) +
                     max_u64(m->members[i].disk_us, disk_peak_us);
    }
    uint32_t set = voters_of(m) & reached_by(m, leader);
    return max_u64(acks_us[leader], nth_lowest(acks_us, set, majority_of(m)));
}

static uint32_t zone_of(const struct placement_matrix *m, uint32_t member)
{
    uint32_t set = 1u << member;
    for (uint32_t i = 0; i < m->count && m->members[member].zone != 0; i++)
        set |= (uint32_t)(m->members[i].zone == m->members[member].zone) << i;
    return set;
}

static void score_all(const struct placement_matrix *m, struct placement_score *scores)
{
    uint64_t hung_us = m->stall_us + 2 * quorum_disk_us(m);
    uint32_t working = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        scores[i] = (struct placement_score){ .is_hung = m->members[i].disk_us >= hung_us };
        /* A member may be too slow to lead, and yet have to be served. */
        bool works = !scores[i].is_hung || m->members[i].disk_us <= WORKING_DISK_MAX_US;
        working |= (uint32_t)(m->members[i].votes && works) << i;
    }
    uint32_t connected = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        uint32_t others = working & maybe_reached_by(m, i) & ~(1u << i);
        connected |= (uint32_t)(has(working, i) && has_clique(m, others, majority_of(m) - 1)) << i;
    }
    for (uint32_t i = 0; i < m->count; i++) {
        scores[i].served = size_of(connected & reached_by(m, i));
        scores[i].reached = size_of(reached_by(m, i));
        scores[i].commit_us = commit_us(m, i, PLACEMENT_NONE);
        scores[i].link_us = quorum_link_us(m, i);
        scores[i].has_peers =
            size_of(zone_of(m, i) & working & reached_by(m, i)) + 1 >= majority_of(m);
    }
}

enum placement_cause placement_degradation(const struct placement_matrix *m, uint32_t member)
{
    const struct placement_member *own = &m->members[member];
    if (own->source == PLACEMENT_REPORTED && !own->is_idle &&
        placement_is_slower(own->disk_us, quorum_disk_us(m)))
        return PLACEMENT_DISK;
    if (size_of(reached_by(m, member)) == 1)
        return PLACEMENT_NONE;
    uint64_t best_us = PLACEMENT_BROKEN;
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->rtt_us[member][i] == PLACEMENT_BROKEN && size_of(reached_by(m, i)) > 1)
            return PLACEMENT_REACH;
        if (m->members[i].votes)
            best_us = min_u64(best_us, quorum_link_us(m, i));
    }
    bool is_slow = own->votes && placement_is_slower(quorum_link_us(m, member), best_us);
    return is_slow ? PLACEMENT_LINK : PLACEMENT_NONE;
}

bool placement_has_backlog(const struct placement_matrix *m, uint64_t best_us)
{
    enum { BACKLOG_US = 500 * 1000, BACKLOG_COMMITS = 4 };
    for (uint32_t i = 0; i < m->count; i++) {
        const struct placement_member *p = &m->members[i];
        if (p->backlog_us > BACKLOG_US + BACKLOG_COMMITS * (best_us + p->disk_us) &&
            placement_degradation(m, i) != PLACEMENT_DISK)
            return true;
    }
    return false;
}

/* ---- the rule ---- */

void placement_assume_loss(struct placement_matrix *m, uint32_t leader)
{
    uint64_t peaks_us[RAFT_MEMBERS_MAX] = { 0 };
    for (uint32_t i = 0; i < m->count; i++)
        peaks_us[i] = m->peak_us[leader][i];
    uint32_t set = voters_of(m) & reached_by(m, leader);
    uint64_t worst_us =
        nth_lowest(peaks_us, set, (uint32_t)min_u64(majority_of(m) + 1, size_of(set)));
    for (uint32_t a = 0; a < m->count; a++)
        for (uint32_t b = 0; b < m->count; b++)
            if (a != b)
                m->rtt_us[a][b] = (uint32_t)max_u64(
                    m->rtt_us[a][b], a == leader || b == leader ? worst_us : m->peak_us[a][b]);
}

/* Returns the candidates without those in maintenance, except any that serve more than the rest. */
static uint32_t spare_maintenance(const struct placement_matrix *m, uint32_t leader,
                                  const struct placement_score *scores, uint32_t candidates)
{
    uint32_t rest = 0;
    uint32_t served = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        if (has(candidates, i) && !m->members[i].is_in_maintenance) {
            rest |= 1u << i;
            served = (uint32_t)max_u64(served, scores[i].served);
        }
    }
    if (rest == 0 && has(candidates, leader))
        served = scores[leader].served;
    for (uint32_t i = 0; i < m->count; i++)
        rest |= (uint32_t)(has(candidates, i) && scores[i].served > served) << i;
    return rest;
}

/* Returns the candidates that pass steps 2 and 3. */
static uint32_t fit_of(const struct placement_matrix *m, const struct placement_score *scores,
                       uint32_t candidates)
{
    const struct placement_score *best = NULL;
    for (uint32_t i = 0; i < m->count; i++) {
        const struct placement_score *s = &scores[i];
        if (has(candidates, i) && (!best || s->served > best->served ||
                                   (s->served == best->served && s->commit_us < best->commit_us)))
            best = s;
    }
    uint32_t fit = 0;
    for (uint32_t i = 0; best && i < m->count; i++)
        if (has(candidates, i) && scores[i].served == best->served &&
            !placement_is_slower(scores[i].commit_us, best->commit_us))
            fit |= 1u << i;
    return fit;
}

/* Step 4. */
static uint64_t rank_of(const struct placement_matrix *m, const struct placement_score *scores,
                        uint32_t member)
{
    return (uint64_t)scores[member].reached << 32 | m->members[member].priority;
}

/* Returns what makes the leader slower than the candidate. If all members suffer from sporadic
 * delays, such as packet loss, chance decides whose percentile shows them. So the candidate must be
 * faster even at its worst. */
static enum placement_cause slowness_of(const struct placement_matrix *m,
                                        const struct placement_score *scores, uint32_t leader,
                                        uint32_t candidate, uint64_t load_us)
{
    uint64_t ours_us = scores[leader].commit_us;
    enum placement_cause cause =
        m->members[leader].disk_us == ours_us ? PLACEMENT_DISK : PLACEMENT_LINK;
    ours_us -= min_u64(load_us, ours_us);
    bool is_slower = placement_is_slower(ours_us, scores[candidate].commit_us) &&
                     4 * ours_us > 5 * commit_us(m, candidate, cause);
    return is_slower ? cause : PLACEMENT_NONE;
}

/* Returns why a fit candidate should replace the leader. */
static enum placement_cause cause_of(const struct placement_matrix *m,
                                     const struct placement_score *scores, uint32_t leader,
                                     uint32_t candidate, uint64_t load_us)
{
    const struct placement_score *ours = &scores[leader];
    const struct placement_score *theirs = &scores[candidate];
    if (ours->is_hung)
        return PLACEMENT_DISK;
    if (m->members[leader].is_in_maintenance && !m->members[candidate].is_in_maintenance)
        return PLACEMENT_MAINTENANCE;
    if (theirs->served > ours->served)
        return PLACEMENT_REACH;
    enum placement_cause slowness = slowness_of(m, scores, leader, candidate, load_us);
    if (slowness != PLACEMENT_NONE)
        return slowness;
    if (rank_of(m, scores, candidate) < rank_of(m, scores, leader))
        return PLACEMENT_NONE;
    bool is_distant = m->rtt_us[leader][candidate] >= load_us + ZONE_DISTANCE_MIN_US;
    if (rank_of(m, scores, candidate) == rank_of(m, scores, leader))
        return is_distant && theirs->has_peers && !ours->has_peers ? PLACEMENT_ZONE
                                                                   : PLACEMENT_NONE;
    return theirs->reached > ours->reached ? PLACEMENT_REACH : PLACEMENT_PRIORITY;
}

void placement_judge(const struct placement_matrix *m, uint32_t leader, uint32_t eligible,
                     uint64_t load_us, struct placement_verdict *ret_verdict)
{
    struct placement_verdict *v = ret_verdict;
    const struct placement_score *scores = v->scores;
    *v = (struct placement_verdict){ .successor = leader };
    score_all(m, v->scores);
    uint32_t candidates = 0;
    for (uint32_t i = 0; i < m->count; i++)
        if (has(eligible | 1u << leader, i) && m->members[i].votes && !scores[i].is_hung &&
            m->rtt_us[leader][i] != PLACEMENT_BROKEN)
            candidates |= 1u << i;
    candidates = spare_maintenance(m, leader, scores, candidates);
    uint32_t fit = fit_of(m, scores, candidates) & ~(1u << leader);
    for (uint32_t i = 0; i < m->count; i++) {
        v->causes[i] = has(fit, i) ? cause_of(m, scores, leader, i, load_us) : PLACEMENT_NONE;
        uint64_t rank = rank_of(m, scores, i);
        uint64_t best_rank = rank_of(m, scores, v->successor);
        if (v->causes[i] != PLACEMENT_NONE &&
            (v->successor == leader || rank > best_rank ||
             (rank == best_rank && scores[i].commit_us < scores[v->successor].commit_us)))
            v->successor = i;
    }
    v->has_slow_links = slowness_of(m, scores, leader, v->successor, load_us) == PLACEMENT_LINK;
    v->is_needed = scores[leader].is_hung || scores[v->successor].served > scores[leader].served;
}

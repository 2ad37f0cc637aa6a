/* Verifies quorums independently of the Raft core. Every applied entry must have been durable on a
 * majority of voters while they were intact, and every leader must have won a majority of the
 * votes. A member that awaits repair (I7) does not count, unless it has kept its log position. The
 * witness counts if its repository holds a vote whose whole half does.
 *
 * Past promises remain valid: an entry that a member later lost to damage may already have been
 * counted. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "raft/raft_internal.h"
#include "tests/sim/check_internal.h"
#include "tests/sim/fake_witness.h"

static struct check_member *member_of(struct sim_check *check, uint64_t id)
{
    for (uint32_t i = 0; i < check->member_count; i++) {
        if (check->members[i].id == id)
            return &check->members[i];
    }
    return NULL;
}

static struct check_member *member_add(struct sim_check *check, uint64_t id)
{
    struct check_member *known = member_of(check, id);
    if (known)
        return known;
    ASSERT(check->member_count < CHECK_MEMBERS_MAX);
    struct check_member *m = &check->members[check->member_count++];
    *m = (struct check_member){ .id = id };
    return m;
}

void check_config_learn(struct sim_check *check, struct check_timeline *timeline,
                        const struct raft_config *config)
{
    timeline->config = *config;
    for (uint32_t i = 0; i < config->member_count; i++)
        member_add(check, config->members[i].id);
}

void check_quorum_done(struct sim_check *check)
{
    for (uint32_t i = 0; i < check->member_count; i++)
        free(check->members[i].terms);
}

const struct raft_config *sim_check_config(const struct sim *sim)
{
    return &check_timeline_newest(sim->check)->config;
}

static bool is_in(const struct raft_config *config, uint64_t id)
{
    for (uint32_t i = 0; i < config->member_count; i++) {
        if (config->members[i].id == id)
            return true;
    }
    return false;
}

bool sim_check_is_member(const struct sim *sim, uint64_t id)
{
    return is_in(sim_check_config(sim), id);
}

/* Returns true if the ID has ever been seen, in a configuration or as a running process. */
static bool was_member(const struct sim_check *check, uint64_t id)
{
    for (uint32_t i = 0; i < check->member_count; i++) {
        if (check->members[i].id == id)
            return true;
    }
    return false;
}

bool sim_check_was_removed(const struct sim *sim, uint64_t id)
{
    return was_member(sim->check, id) && !is_in(sim_check_config(sim), id);
}

/* ---- majorities ---- */

typedef bool promised_fn(const struct check_member *m, uint64_t a, uint64_t b);

static bool has_held(const struct check_member *m, uint64_t index, uint64_t term)
{
    return index <= m->base || (index <= m->terms_capacity && m->terms[index - 1] == term);
}

static bool half_has(struct sim_check *check, const struct raft_half *half, promised_fn *promised,
                     uint64_t a, uint64_t b)
{
    for (uint32_t i = 0; i < half->count; i++) {
        const struct check_member *m = member_of(check, half->ids[i]);
        if (!m || !promised(m, a, b))
            return false;
    }
    return half->count > 0;
}

/* An entry may be committed in a later term than its own. */
static bool witness_has(struct sim_check *check, uint64_t id, promised_fn *promised, uint64_t a,
                        uint64_t b)
{
    const struct witness_record *record;
    for (size_t i = 0; (record = fake_witness_record(check->sim->fake_witness, i)) != NULL; i++) {
        bool is_in_term = promised == has_held ? record->vote.term >= b : record->vote.term == a;
        if (record->witness == id && is_in_term &&
            half_has(check, &record->vote.half, promised, a, b))
            return true;
    }
    return false;
}

static bool voter_set_has(struct sim_check *check, const struct raft_config *config, unsigned role,
                          promised_fn *promised, uint64_t a, uint64_t b)
{
    uint32_t voters = (config->witness.roles & role) != 0;
    uint32_t count = voters > 0 && witness_has(check, config->witness.id, promised, a, b);
    for (uint32_t i = 0; i < config->member_count; i++) {
        if (!(config->members[i].roles & role))
            continue;
        const struct check_member *m = member_of(check, config->members[i].id);
        voters++;
        count += m && promised(m, a, b);
    }
    return voters == 0 || count > voters / 2;
}

static bool majority_has(struct sim_check *check, const struct raft_config *config,
                         promised_fn *promised, uint64_t a, uint64_t b)
{
    return voter_set_has(check, config, RAFT_VOTER, promised, a, b) &&
           voter_set_has(check, config, RAFT_VOTER_OUTGOING, promised, a, b);
}

static bool has_voted(const struct check_member *m, uint64_t term, uint64_t vote)
{
    for (uint32_t i = 0; i < CHECK_VOTES; i++) {
        if (m->votes[i].term == term && m->votes[i].vote == vote)
            return true;
    }
    return false;
}

/* Accepts a quorum of the committed configuration, or of one that a leader may already be using. */
void check_commit(struct sim_host *h, const struct check_timeline *timeline, struct raft_pos pos)
{
    struct sim *sim = h->sim;
    struct sim_check *check = sim->check;
    if (timeline->config.member_count == 0 ||
        majority_has(check, &timeline->config, has_held, pos.index, pos.term))
        return;
    for (uint32_t i = 0; i < sim->host_count; i++) {
        const struct sim_host *other = &sim->hosts[i];
        const struct node_debug_state *node = other->is_node ? sim_host_inspect(other) : NULL;
        if (!node)
            continue;
        struct raft_config config = raft_config_in_force(node->raft).config;
        if (config.member_count > 0 && majority_has(check, &config, has_held, pos.index, pos.term))
            return;
    }
    sim_fail(sim,
             "%s applied entry %" PRIu64 " of term %" PRIu64
             ", which was never durable on a majority of intact voters",
             h->name, pos.index, pos.term);
}

void check_election(struct sim_host *h, const struct node_debug_state *node)
{
    uint64_t term = node->status.term;
    struct raft_config config = raft_config_in_force(node->raft).config;
    if (raft_awaits_repair(node->raft))
        sim_fail(h->sim, "%s leads term %" PRIu64 " while it awaits repair", h->name, term);
    else if (!majority_has(h->sim->check, &config, has_voted, term, node->member_id))
        sim_fail(h->sim, "%s leads term %" PRIu64 " without a majority of the votes", h->name,
                 term);
}

void check_halted(struct sim_host *h, const struct node_debug_state *node)
{
    if (!node->raft->is_halted)
        return;
    if (h->damage == DAMAGE_NONE)
        sim_fail(h->sim, "%s is halted although it was not damaged", h->name);
    if (node_auth_is_known(sim_host_node(h)))
        sim_fail(h->sim, "%s authorises requests although it is halted", h->name);
    if (node->is_serving || node->is_flushing || node->status.role == RAFT_LEADER ||
        node->newest->applied.index != store_published(node->store)->applied.index)
        sim_fail(h->sim, "%s uses its damaged store", h->name);
}

/* R3. A forbidden offer loses data only after several further faults, so it is caught as it is
 * made. */
void check_offers(struct sim_host *h, const struct node_debug_state *node)
{
    const struct raft *r = node->raft;
    if (r->role != RAFT_LEADER || r->offered == 0)
        return;
    if (r->log.commit < r->term_first_index)
        sim_fail(h->sim, "%s has an offer from before its term's first commit", h->name);
    if (r->config.index > r->log.commit && r->offered >= r->config.index)
        sim_fail(h->sim, "%s offered a membership change", h->name);
    if (raft_witness_half(r))
        sim_fail(h->sim, "%s made an offer in a term won with the witness", h->name);
}

/* ---- recording votes and durable entries ---- */

static void note_vote(struct sim_host *h, struct check_member *m, const struct raft *r,
                      bool is_first)
{
    if (r->vote == 0 || has_voted(m, r->term, r->vote))
        return;
    if (raft_repair_abstains(r) && !is_first)
        sim_fail(h->sim, "%s voted in term %" PRIu64 " while it awaits repair", h->name, r->term);
    m->votes[m->vote_count % CHECK_VOTES].term = r->term;
    m->votes[m->vote_count++ % CHECK_VOTES].vote = r->vote;
}

static void terms_reserve(struct check_member *m, uint64_t index)
{
    if (index <= m->terms_capacity)
        return;
    uint64_t capacity = m->terms_capacity ? m->terms_capacity : 1024;
    while (capacity < index)
        capacity *= 2;
    m->terms = realloc(m->terms, capacity * sizeof *m->terms);
    ASSERT(m->terms);
    memset(m->terms + m->terms_capacity, 0, (capacity - m->terms_capacity) * sizeof *m->terms);
    m->terms_capacity = capacity;
}

void check_promises(struct sim_host *h, const struct node_debug_state *node, bool is_first)
{
    const struct raft *r = node->raft;
    struct check_member *m = member_add(h->sim->check, node->member_id);
    note_vote(h, m, r, is_first);
    if (is_first)
        m->up_to = r->log.start.index;
    if (raft_repair_abstains(r))
        return;
    if (m->base < r->log.start.index)
        m->base = r->log.start.index;
    uint64_t durable = r->log.durable;
    if (m->up_to > durable)
        m->up_to = durable;
    terms_reserve(m, durable);
    for (uint64_t i = m->up_to + 1; i <= durable; i++)
        m->terms[i - 1] = raft_term_at(r, i);
    m->up_to = durable;
}

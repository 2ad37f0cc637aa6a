/* The damage budget: in every configuration that is in force, or that can come into force without
 * another fault, a majority of the voters stays intact (fault.h).
 *
 * The leader cannot enforce this, because damage is latent until the row is read. Checking only the
 * configurations of the running nodes is not enough either:
 *   1. one voter of five has latent damage, and a request to demote another is within the budget
 *   2. the request waits for the leader to apply its log, and a second voter is damaged meanwhile
 *   3. the leader commits the demotion with three of four voters, and then reads its damaged row
 *   4. two of four voters await repair, so no leader can be elected to repair them. */
#include "base/assert.h"
#include "server/node/inspect.h"
#include "server/node/replica/config.h"
#include "tests/sim/check.h"
#include "tests/sim/fault_internal.h"

/* ---- one configuration ---- */

/* Returns true if the member cannot count towards a quorum: it is damaged, gone, or blank and not
 * yet allowed to vote. */
static bool is_damaged(const struct fault_state *p, uint64_t id)
{
    const struct sim_host *h = fault_host_of(p, id);
    return !h || h->damage != DAMAGE_NONE || !h->could_vote;
}

static bool voter_set_survives(const struct fault_state *p, const struct sim_host *more,
                               const struct raft_config *config, unsigned role)
{
    /* The witness cannot replace a damaged member, which may belong to its half. */
    uint32_t voters = (config->witness.roles & role) != 0;
    uint32_t damaged = voters;
    for (uint32_t i = 0; i < config->member_count; i++) {
        uint64_t id = config->members[i].id;
        if (!(config->members[i].roles & role))
            continue;
        voters++;
        damaged += is_damaged(p, id) || (more && more->member_id == id);
    }
    return voters == 0 || damaged <= (voters - 1) / 2;
}

static bool survives(const struct fault_state *p, const struct sim_host *more,
                     const struct raft_config *config)
{
    return voter_set_survives(p, more, config, RAFT_VOTER) &&
           voter_set_survives(p, more, config, RAFT_VOTER_OUTGOING);
}

/* ---- future configurations ---- */

/* A search through the memberships that one node can reach as the leader. */
struct search {
    const struct fault_state *p;
    const struct sim_host *more;
    /* The node's pending requests. NULL: already applied on the current path. */
    const struct fault_change *requests[SIM_FAULTS_MAX];
    uint32_t request_count;
};

static bool successors_survive(struct search *s, const struct membership *m);

static bool change_survives(struct search *s, const struct membership *m,
                            const struct member_change *changes, size_t change_count)
{
    struct membership next;
    membership_init(&next);
    bool holds = true; /* the leader must reject an invalid change */
    if (membership_change(m, changes, change_count, SIM_NODES_MAX, &next) == ETCD_OK) {
        struct raft_config config = membership_to_raft_config(&next);
        holds = survives(s->p, s->more, &config) && successors_survive(s, &next);
    }
    membership_done(&next);
    return holds;
}

/* Any request may fail or time out, so this tries every subset, in every order. */
static bool requests_survive(struct search *s, const struct membership *m)
{
    bool holds = true;
    for (uint32_t i = 0; i < s->request_count && holds; i++) {
        const struct fault_change *c = s->requests[i];
        if (!c)
            continue;
        s->requests[i] = NULL;
        holds = change_survives(s, m, c->changes, c->request.change_count);
        s->requests[i] = c;
    }
    return holds;
}

/* The leader promotes some learners automatically (server/cluster/promote.c). That uses up the
 * budget only if the learner is damaged. */
static bool promotions_survive(struct search *s, const struct membership *m)
{
    for (uint32_t i = 0; i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        const struct sim_host *h = fault_host_of(s->p, member->id);
        if (!(member->roles & RAFT_LEARNER) || member->auto_promote == AUTO_PROMOTE_NO || !h ||
            (h->damage == DAMAGE_NONE && h != s->more))
            continue;
        const struct member_change changes[] = {
            { .type = MEMBER_PROMOTE, .id = member->id },
            { .type = MEMBER_REMOVE, .id = member->replaces },
        };
        if (!change_survives(s, m, changes, membership_by_id(m, member->replaces) ? 2 : 1))
            return false;
    }
    return true;
}

static bool successors_survive(struct search *s, const struct membership *m)
{
    if (!membership_is_joint(m))
        return requests_survive(s, m) && promotions_survive(s, m);
    struct membership left;
    membership_init(&left);
    enum membership_err err = membership_leave_joint(m, &left);
    ASSERT(err == MEMBERSHIP_OK);
    bool holds = successors_survive(s, &left);
    membership_done(&left);
    return holds;
}

/* ---- the cluster ---- */

/* `request`, if not NULL, counts as pending on this host. */
static bool host_survives(const struct fault_state *p, const struct sim_host *more,
                          const struct sim_host *h, const struct fault_change *request)
{
    const struct node_debug_state *state = sim_host_inspect(h);
    /* A stopped node may return with a configuration that no running node has. Once that index has
     * been applied, the configuration is either committed or replaced. */
    if (!state)
        return h->last_config.index <= sim_check_applied(h->sim) ||
               survives(p, more, &h->last_config.config);
    const struct node *node = sim_host_node(h);
    struct search s = { .p = p, .more = more };
    for (uint32_t i = 0; i < p->nemesis->plan.count; i++) {
        const struct fault_state *other = &p->nemesis->planned[i];
        const struct fault_change *c = &other->change;
        if (c == request ||
            (c->is_in_flight && c->node == node && other->fault->kind != FAULT_TRANSFER))
            s.requests[s.request_count++] = c;
    }
    struct raft_config config = raft_config_in_force(state->raft).config;
    return survives(p, more, &config) && successors_survive(&s, node_config_current(node));
}

/* `leader`, if not NULL, is about to receive p's request. */
static bool cluster_survives(const struct fault_state *p, const struct sim_host *more,
                             const struct sim_host *leader)
{
    const struct raft_config *applied = sim_check_config(p->nemesis->sim);
    if (applied->member_count == 0 || !survives(p, more, applied))
        return false;
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        const struct sim_host *h = fault_host(p, i);
        if (!host_survives(p, more, h, h == leader ? &p->change : NULL))
            return false;
    }
    return true;
}

bool fault_may_damage(const struct fault_state *p, const struct sim_host *h)
{
    return cluster_survives(p, h, NULL);
}

bool fault_may_request(const struct fault_state *p, const struct sim_host *leader)
{
    return cluster_survives(p, NULL, leader);
}

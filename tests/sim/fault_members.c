/* Membership changes and leadership transfers, through the node's internal interface. Each request
 * is retried on the current leader until it succeeds or the fault expires.
 *
 * A spare host starts to join as soon as the request is made, which may be before or after its
 * member is added. If the member is never added, the next change tries the same host again. */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "server/cluster/change.h"
#include "server/cluster/transfer.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fault_internal.h"

enum { RETRY_US = 250000, JOIN_LATER_US = 1500000, VOTERS_MIN = 2 };

static uint32_t voter_count(const struct raft_config *config)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < config->member_count; i++)
        count += (config->members[i].roles & RAFT_VOTER) != 0;
    return count;
}

static bool is_chosen(const struct fault_state *p, size_t count, uint64_t id)
{
    for (size_t i = 0; i < count; i++) {
        if (p->change.changes[i].id == id)
            return true;
    }
    return false;
}

/* Returns a member with one of these roles that the change does not use yet, or 0. */
static uint64_t member_pick(struct fault_state *p, size_t count, unsigned roles)
{
    const struct raft_config *config = sim_check_config(p->nemesis->sim);
    uint64_t ids[RAFT_MEMBERS_MAX];
    uint32_t id_count = 0;
    for (uint32_t i = 0; i < config->member_count; i++) {
        if ((config->members[i].roles & roles) && !is_chosen(p, count, config->members[i].id))
            ids[id_count++] = config->members[i].id;
    }
    return id_count > 0 ? ids[prng_below(&p->rng, id_count)] : 0;
}

static struct membership_urls urls_of(const struct sim_host *h, bool both, uint32_t first)
{
    struct membership_urls urls = { .count = both ? SIM_PEER_PORTS : 1 };
    for (uint32_t i = 0; i < urls.count; i++)
        urls.urls[i] = h->peer_urls[both ? i : first % SIM_PEER_PORTS];
    return urls;
}

/* ---- joining hosts ---- */

static uint64_t cluster_id(const struct fault_state *p)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        const struct node_debug_state *node = sim_host_inspect(fault_host(p, i));
        if (node)
            return node->cluster_id;
    }
    return 0;
}

static void join_begin(struct fault_state *p, struct sim_host *h)
{
    uint64_t cluster = cluster_id(p);
    if (cluster == 0)
        return;
    sim_host_assign_member(h, cluster, prng_next(&p->rng) | 1);
    sim_host_start_later(h, prng_below(&p->rng, JOIN_LATER_US));
}

/* Kills a member that was added and removed before any peer reached it, since it would never learn
 * of its removal. */
static void retire_uncontacted(struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    if (!node || node->membership->member_count > 0 || !sim_check_was_removed(h->sim, h->member_id))
        return;
    sim_host_kill(h);
    if (!h->proc)
        sim_host_retire(h);
}

/* Returns a host that is waiting to be added, or else a spare. Returns NULL if all are in use. */
static struct sim_host *host_to_add(struct fault_state *p, size_t count)
{
    struct sim *sim = p->nemesis->sim;
    struct sim_host *spare = NULL;
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        struct sim_host *h = fault_host(p, i);
        retire_uncontacted(h);
        bool waits = h->is_used && h->join.cluster_id != 0 &&
                     !sim_check_is_member(sim, h->member_id) &&
                     !sim_check_was_removed(sim, h->member_id);
        if (waits && !is_chosen(p, count, h->member_id))
            return h;
        if (!h->is_used && !h->proc && h->has_power)
            spare = h;
    }
    if (spare)
        join_begin(p, spare);
    return spare && spare->is_used ? spare : NULL;
}

/* ---- building requests ---- */

static bool part_make(struct fault_state *p, size_t at, enum member_change_type type)
{
    struct member_change *c = &p->change.changes[at];
    struct sim_host *h;
    *c = (struct member_change){ .type = type };
    switch (type) {
    case MEMBER_ADD_LEARNER:
    case MEMBER_ADD_VOTER:
        h = host_to_add(p, at);
        c->id = h ? h->member_id : 0;
        if (h)
            c->peer = urls_of(h, false, 0);
        if (type == MEMBER_ADD_LEARNER) /* a learner may be promoted automatically */
            c->auto_promote = (enum auto_promote)(p->fault->size / 3 % 3);
        break;
    case MEMBER_PROMOTE:
        c->id = member_pick(p, at, RAFT_LEARNER);
        break;
    case MEMBER_DEMOTE:
        c->id = member_pick(p, at, RAFT_VOTER);
        break;
    case MEMBER_REMOVE:
        c->id = member_pick(p, at, RAFT_VOTER | RAFT_LEARNER);
        break;
    case MEMBER_SET_MAINTENANCE:
        c->id = member_pick(p, at, RAFT_VOTER | RAFT_LEARNER);
        c->is_in_maintenance = p->fault->size % 2;
        break;
    case MEMBER_SET_PEER_URLS:
        c->id = member_pick(p, at, RAFT_VOTER | RAFT_LEARNER);
        h = fault_host_of(p, c->id);
        if (h)
            c->peer = urls_of(h, p->fault->size % 3 == 0, (uint32_t)p->fault->size);
        else
            c->id = 0;
        break;
    case MEMBER_REMOVE_WITNESS:
        c->id = p->nemesis->sim->fake_witness != NULL;
        break;
    case MEMBER_WANT_WITNESS: /* fake_witness_want */
    case MEMBER_ADD_WITNESS:
    case MEMBER_FORGET_WITNESS:
    case MEMBER_MOVE:
    case MEMBER_DROP:
        break;
    }
    return c->id != 0;
}

static void joint_make(struct fault_state *p)
{
    struct fault_change *c = &p->change;
    size_t wanted = 2 + p->fault->size % (FAULT_CHANGES_MAX - 1);
    size_t count = 0;
    for (size_t i = 0; i < wanted; i++) {
        static const enum member_change_type types[] = { MEMBER_ADD_LEARNER, MEMBER_ADD_VOTER,
                                                         MEMBER_PROMOTE,     MEMBER_DEMOTE,
                                                         MEMBER_REMOVE,      MEMBER_ADD_VOTER,
                                                         MEMBER_PROMOTE,     MEMBER_REMOVE };
        count += part_make(p, count, types[prng_below(&p->rng, 8)]);
    }
    if (count < FAULT_CHANGES_MAX && p->fault->size % 4 == 0)
        count += part_make(p, count, MEMBER_REMOVE_WITNESS);
    c->request.change_count = count;
}

/* Discards a member's disk, and builds a single change that replaces the member. */
static void replace_make(struct fault_state *p)
{
    struct fault_change *c = &p->change;
    struct sim_host *h;
    if (!c->must_succeed) {
        for (uint32_t i = 0; i < fault_node_count(p) && c->gone_id == 0; i++) {
            h = fault_host(p, i);
            if (!h->proc && h->is_used && (h->damage == DAMAGE_VOTE || h->damage == DAMAGE_BLANK))
                c->gone_id = h->member_id;
        }
        if (c->gone_id == 0)
            c->gone_id = member_pick(p, 0, RAFT_VOTER);
        h = fault_host_of(p, c->gone_id);
        if (!h || !h->has_power || (h->damage == DAMAGE_NONE && !fault_may_damage(p, h)))
            return;
        sim_host_kill(h);
        if (h->proc)
            return;
        sim_trace_line(h->sim, "%s is lost and will be replaced", h->name);
        sim_host_retire(h);
        join_begin(p, h);
        c->must_succeed = true;
        c->replacement = h;
    }
    h = c->replacement;
    if (!h->is_used)
        return;
    if (p->fault->size % 3 == 0) { /* the leader swaps them once the new member has caught up */
        c->changes[0] = (struct member_change){
            .type = MEMBER_ADD_LEARNER,
            .id = h->member_id,
            .peer = urls_of(h, false, 0),
            .auto_promote = AUTO_PROMOTE_YES,
            .replaces = c->gone_id,
        };
        c->request.change_count = 1;
        return;
    }
    c->changes[0] = (struct member_change){ .type = MEMBER_REMOVE, .id = c->gone_id };
    c->changes[1] = (struct member_change){
        .type = p->fault->size % 2 ? MEMBER_ADD_VOTER : MEMBER_ADD_LEARNER,
        .id = h->member_id,
        .peer = urls_of(h, false, 0),
    };
    c->request.change_count = 2;
}

static void change_make(struct fault_state *p)
{
    struct fault_change *c = &p->change;
    enum sim_fault_kind kind = p->fault->kind;
    enum member_change_type type = MEMBER_SET_PEER_URLS;
    c->request.change_count = 0;
    if (kind == FAULT_MEMBER_JOINT) {
        joint_make(p);
        return;
    }
    if (kind == FAULT_MEMBER_REPLACE) {
        replace_make(p);
        return;
    }
    if (kind == FAULT_MEMBER_ADD)
        type = p->fault->size % 3 ? MEMBER_ADD_LEARNER : MEMBER_ADD_VOTER;
    else if (kind == FAULT_MEMBER_PROMOTE)
        type = MEMBER_PROMOTE;
    else if (kind == FAULT_MEMBER_DEMOTE)
        type = MEMBER_DEMOTE;
    else if (kind == FAULT_MEMBER_REMOVE)
        type = MEMBER_REMOVE;
    c->request.change_count = part_make(p, 0, type);
    const struct sim_host *leader = sim_leader(p->nemesis->sim);
    bool of_leader = kind == FAULT_MEMBER_REMOVE || kind == FAULT_MEMBER_DEMOTE;
    if (of_leader && p->fault->size % 3 == 0 && leader && c->request.change_count > 0)
        c->changes[0].id = leader->member_id;
}

static bool leaves_too_few_voters(const struct fault_change *c, const struct membership *current)
{
    if (membership_is_joint(current))
        return false;
    struct membership next;
    membership_init(&next);
    enum etcd_error error =
        membership_change(current, c->changes, c->request.change_count, SIM_NODES_MAX, &next);
    struct raft_config config = membership_to_raft_config(&next);
    membership_done(&next);
    return error == ETCD_OK && voter_count(&config) < VOTERS_MIN;
}

/* Returns true if an operator who follows the documented rules would make this request. The budget
 * also applies to one that is invalid now, because the leader queues it behind other changes. */
static bool is_allowed(const struct fault_state *p, const struct sim_host *leader)
{
    return !leaves_too_few_voters(&p->change, sim_host_inspect(leader)->membership) &&
           fault_may_request(p, leader);
}

/* ---- sending requests ---- */

static void retry_later(struct fault_state *p)
{
    struct sim *sim = p->nemesis->sim;
    event_set(&sim->events, &p->step, sim->now_us + RETRY_US);
}

static void on_response(struct fault_state *p, enum etcd_error error)
{
    struct fault_change *c = &p->change;
    c->is_in_flight = false;
    c->node = NULL;
    c->is_done = error == ETCD_OK;
    sim_trace_line(p->nemesis->sim, "fault %td: %s: %s", p - p->nemesis->planned,
                   sim_fault_name(p->fault->kind),
                   error == ETCD_OK ? "done" : etcd_error_text(error));
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    on_response(LIST_ENTRY(request, struct fault_state, change.request), error);
}

static void on_transferred(struct node_transfer *transfer, enum etcd_error error)
{
    on_response(LIST_ENTRY(transfer, struct fault_state, change.transfer), error);
}

static void submit(struct fault_state *p, struct sim_host *leader)
{
    struct fault_change *c = &p->change;
    bool is_transfer = p->fault->kind == FAULT_TRANSFER;
    if (is_transfer)
        c->transfer = (struct node_transfer){
            .to = member_pick(p, 0, RAFT_VOTER | (p->fault->size % 8 ? 0 : RAFT_LEARNER)),
            .done = on_transferred,
        };
    else
        change_make(p);
    struct node *node = sim_host_node(leader);
    if (!node || !sim_host_inspect(leader)) /* the leader itself was chosen to lose its disk */
        return;
    if (is_transfer ? c->transfer.to == 0 : c->request.change_count == 0 || !is_allowed(p, leader))
        return;
    sim_trace_line(p->nemesis->sim, "fault %td: %s request to %s: %zu changes",
                   p - p->nemesis->planned, sim_fault_name(p->fault->kind), leader->name,
                   c->request.change_count);
    c->is_in_flight = true;
    c->node = node;
    c->tries++;
    struct sim_proc *before = sim_proc_enter(leader->proc);
    if (is_transfer)
        node_transfer(node, &c->transfer);
    else
        node_change_members(node, &c->request);
    sim_proc_enter(before);
    if (leader->proc)
        sim_proc_wake(leader->proc, leader->sim->now_us);
}

void fault_change_init(struct fault_state *p)
{
    p->change.request.changes = p->change.changes;
    p->change.request.done = on_changed;
}

void fault_change_begin(struct fault_state *p)
{
    retry_later(p);
}

void fault_change_on_step(struct fault_state *p)
{
    struct fault_change *c = &p->change;
    if (c->is_done)
        return;
    retry_later(p);
    if (c->is_in_flight)
        return;
    if (c->must_succeed && !sim_check_is_member(p->nemesis->sim, c->gone_id)) {
        c->is_done = true; /* an earlier attempt succeeded, but its response was lost */
        return;
    }
    struct sim_host *leader = sim_leader(p->nemesis->sim);
    if (leader && !leader->proc->is_paused && !leader->proc->is_dead)
        submit(p, leader);
}

void fault_change_cancel(struct fault_state *p)
{
    struct fault_change *c = &p->change;
    if (!c->is_in_flight)
        return;
    if (p->fault->kind == FAULT_TRANSFER)
        node_cancel_transfer(c->node, &c->transfer);
    else
        node_cancel_change(c->node, &c->request);
    c->is_in_flight = false;
}

bool fault_change_continues(const struct fault_state *p)
{
    return p->change.must_succeed && !p->change.is_done;
}

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fault_internal.h"

enum { RESTART_US = 300000, STEP_US = 200000, LATER_US = 150000 };

struct sim_host *fault_host(const struct fault_state *p, uint32_t i)
{
    return &p->nemesis->sim->hosts[i];
}

uint32_t fault_node_count(const struct fault_state *p)
{
    return p->nemesis->sim->options.node_count;
}

struct sim_host *fault_host_of(const struct fault_state *p, uint64_t id)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        struct sim_host *h = fault_host(p, i);
        if (h->is_used && h->member_id == id)
            return h;
    }
    return NULL;
}

bool fault_targets(const struct fault_state *p, uint32_t i)
{
    return i < fault_node_count(p) && (p->nodes & 1u << i);
}

/* ---- links ---- */

void fault_block(struct fault_state *p, uint32_t from, uint32_t to)
{
    if (from == to || (p->links[from] & (uint64_t)1 << to))
        return;
    p->links[from] |= (uint64_t)1 << to;
    sim_net_link(&p->nemesis->sim->net, from, to)->blocked++;
}

void fault_block_both(struct fault_state *p, uint32_t a, uint32_t b)
{
    fault_block(p, a, b);
    fault_block(p, b, a);
}

void fault_unblock_all(struct fault_state *p)
{
    struct sim *sim = p->nemesis->sim;
    for (uint32_t from = 0; from < sim->host_count; from++) {
        for (uint32_t to = 0; to < sim->host_count; to++) {
            if (p->links[from] & (uint64_t)1 << to)
                sim_net_link(&sim->net, from, to)->blocked--;
        }
        p->links[from] = 0;
    }
}

/* Partitions the target nodes from the others. Clients still reach both sides. */
static void begin_halves(struct fault_state *p)
{
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t b = 0; b < fault_node_count(p); b++) {
            if (fault_targets(p, a) && !fault_targets(p, b))
                fault_block_both(p, a, b);
        }
    }
}

/* Like begin_halves, but may also cut the target nodes off from clients. */
static void begin_isolate(struct fault_state *p)
{
    begin_halves(p);
    struct sim *sim = p->nemesis->sim;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t c = sim->options.node_count; c < sim->host_count; c++) {
            if (fault_targets(p, a) && prng_below(&p->rng, 2) == 0)
                fault_block_both(p, a, c);
        }
    }
}

static void begin_one_way(struct fault_state *p)
{
    bool is_unresponsive = prng_below(&p->rng, 2) == 0;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t b = 0; b < fault_node_count(p); b++) {
            if (fault_targets(p, a) && !fault_targets(p, b))
                fault_block(p, is_unresponsive ? b : a, is_unresponsive ? a : b);
        }
    }
}

/* Lets each node reach only its neighbours, so that no two nodes see the same set of peers. */
static void begin_ring(struct fault_state *p)
{
    uint32_t n = fault_node_count(p);
    for (uint32_t a = 0; a < n; a++) {
        for (uint32_t b = 0; b < n; b++) {
            uint32_t apart = (b + n - a) % n;
            if (apart != 1 && apart != n - 1)
                fault_block_both(p, a, b);
        }
    }
    if (n == 3)
        fault_block_both(p, (uint32_t)prng_below(&p->rng, n), (uint32_t)prng_below(&p->rng, n));
}

/* Partitions the nodes into two halves, with one node that reaches both. */
static void begin_bridge(struct fault_state *p)
{
    uint32_t n = fault_node_count(p);
    uint32_t bridge = (uint32_t)prng_below(&p->rng, n);
    for (uint32_t a = 0; a < n; a++) {
        for (uint32_t b = a + 1; b < n; b++) {
            bool is_across = (a + n - bridge) % n <= n / 2 && (b + n - bridge) % n > n / 2;
            is_across |= (b + n - bridge) % n <= n / 2 && (a + n - bridge) % n > n / 2;
            if (a != bridge && b != bridge && is_across)
                fault_block_both(p, a, b);
        }
    }
}

static void begin_clients_cut(struct fault_state *p)
{
    struct sim *sim = p->nemesis->sim;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t c = sim->options.node_count; c < sim->host_count; c++) {
            if (fault_targets(p, a))
                fault_block(p, prng_below(&p->rng, 2) ? a : c, prng_below(&p->rng, 2) ? c : a);
        }
    }
}

static void links_change(struct fault_state *p, uint32_t slow_us, uint32_t loss_ppm,
                         uint64_t clog_us)
{
    struct sim *sim = p->nemesis->sim;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t b = 0; b < sim->host_count; b++) {
            if (!fault_targets(p, a))
                continue;
            struct sim_link *both[] = { sim_net_link(&sim->net, a, b),
                                        sim_net_link(&sim->net, b, a) };
            for (int i = 0; i < 2; i++) {
                both[i]->slow_us = slow_us;
                both[i]->loss_ppm = loss_ppm;
                both[i]->clogged_until_us = sim->now_us + clog_us;
            }
        }
    }
}

/* Keeps responses to a leader's old heartbeats arriving after its own messages have stopped getting
 * through. It then believes that it still leads when the others have elected a successor. The delay
 * grows gradually, because a leader that receives nothing for a while steps down. */
static void begin_old_echoes(struct fault_state *p)
{
    p->late_us = 0;
    event_set(&p->nemesis->sim->events, &p->step, p->nemesis->sim->now_us);
}

static void echoes_on_step(struct fault_state *p)
{
    struct sim *sim = p->nemesis->sim;
    bool is_late = p->late_us >= p->fault->size * 1000;
    p->late_us += LATER_US;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t b = 0; b < fault_node_count(p); b++) {
            if (!fault_targets(p, a) || fault_targets(p, b))
                continue;
            if (is_late)
                fault_block(p, a, b);
            else
                sim_net_link(&sim->net, b, a)->slow_us = (uint32_t)p->late_us;
        }
    }
    if (is_late)
        sim_trace_line(sim, "fault %td: outgoing links are cut", p - p->nemesis->planned);
    else
        event_set(&sim->events, &p->step, sim->now_us + STEP_US);
}

static void begin_reset(struct fault_state *p)
{
    struct sim *sim = p->nemesis->sim;
    for (uint32_t a = 0; a < fault_node_count(p); a++) {
        for (uint32_t b = 0; b < sim->host_count; b++) {
            if (fault_targets(p, a) && prng_below(&p->rng, 2) == 0)
                sim_net_reset(&sim->net, a, b);
        }
    }
}

/* ---- nodes ---- */

static void target_leader(struct fault_state *p)
{
    const struct sim_host *leader = sim_leader(p->nemesis->sim);
    if (leader)
        p->nodes = 1u << leader->index;
}

/* Returns the target nodes, with each unused spare host replaced by a host that is in use. */
static uint32_t nodes_in_use(const struct fault_state *p)
{
    uint32_t n = fault_node_count(p);
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = i;
        while (fault_targets(p, i) && !fault_host(p, at)->is_used && (at + 1) % n != i)
            at = (at + 1) % n;
        if (fault_targets(p, i))
            nodes |= 1u << at;
    }
    return nodes;
}

static void begin_kill(struct fault_state *p, struct sim_host *h)
{
    sim_host_kill(h);
    if (p->fault->kind == FAULT_POWER_LATE && h->has_power)
        sim_host_start_later(h, prng_below(&p->rng, 200000));
}

static void begin_death_within(struct fault_state *p, struct sim_host *h)
{
    sim_host_kill_within(h, p->fault->size, p->fault->kind == FAULT_POWER_WITHIN);
}

static void begin_terminate(struct fault_state *p, struct sim_host *h)
{
    IGNORE(!p, "only the host is needed");
    sim_host_terminate(h);
}

static void begin_power(struct fault_state *p, struct sim_host *h)
{
    IGNORE(!p, "only the host is needed");
    sim_host_cut_power(h);
}

static void begin_pause(struct fault_state *p, struct sim_host *h)
{
    IGNORE(!p, "only the host is needed");
    sim_host_pause(h);
}

static void begin_disk(struct fault_state *p, struct sim_host *h)
{
    const struct sim_fault *f = p->fault;
    if (f->kind == FAULT_DISK_STALL)
        h->disk_faults.stalled_until_us = h->sim->now_us + f->for_us;
    if (f->kind == FAULT_DISK_SLOW)
        h->disk_faults.slow_us = (uint32_t)f->size * 1000;
    if (f->kind == FAULT_DISK_ERRORS)
        h->disk_faults.write_errors_ppm = (uint32_t)f->size;
    if (f->kind == FAULT_DISK_FULL)
        h->disk_faults.is_full = true;
    if (f->kind == FAULT_HALF_FULL)
        h->disk_faults.is_half_full = true;
}

static void begin_clock_jump(struct fault_state *p, struct sim_host *h)
{
    int64_t ms = (int64_t)p->fault->size;
    h->clock_offset_ms += prng_below(&p->rng, 2) ? ms : -ms;
}

static void begin_link_change(struct fault_state *p)
{
    const struct sim_fault *f = p->fault;
    links_change(p, f->kind == FAULT_SLOW_LINKS ? (uint32_t)f->size * 1000 : 0,
                 f->kind == FAULT_LOSS ? (uint32_t)f->size : 0,
                 f->kind == FAULT_CLOG ? f->for_us : 0);
}

/* The start handler of each kind of fault, called either per target node or once. */
static const struct {
    void (*node)(struct fault_state *p, struct sim_host *h);
    void (*all)(struct fault_state *p);
} begins[FAULT_KINDS] = {
    [FAULT_KILL] = { .node = begin_kill },
    [FAULT_KILL_WITHIN] = { .node = begin_death_within },
    [FAULT_KILL_ALL] = { .node = begin_kill },
    [FAULT_TERMINATE] = { .node = begin_terminate },
    [FAULT_POWER] = { .node = begin_power },
    [FAULT_POWER_WITHIN] = { .node = begin_death_within },
    [FAULT_POWER_LATE] = { .node = begin_kill },
    [FAULT_POWER_ALL] = { .node = begin_power },
    [FAULT_PAUSE] = { .node = begin_pause },
    [FAULT_PAUSE_LEADER] = { .node = begin_pause },
    [FAULT_KILL_LEADER] = { .node = begin_kill },
    [FAULT_ISOLATE] = { .all = begin_isolate },
    [FAULT_ISOLATE_LEADER] = { .all = begin_isolate },
    [FAULT_HALVES] = { .all = begin_halves },
    [FAULT_ONE_WAY] = { .all = begin_one_way },
    [FAULT_RING] = { .all = begin_ring },
    [FAULT_BRIDGE] = { .all = begin_bridge },
    [FAULT_CLIENTS_CUT] = { .all = begin_clients_cut },
    [FAULT_SLOW_LINKS] = { .all = begin_link_change },
    [FAULT_OLD_ECHOES] = { .all = begin_old_echoes },
    [FAULT_LOSS] = { .all = begin_link_change },
    [FAULT_CLOG] = { .all = begin_link_change },
    [FAULT_RESET] = { .all = begin_reset },
    [FAULT_DISK_STALL] = { .node = begin_disk },
    [FAULT_DISK_SLOW] = { .node = begin_disk },
    [FAULT_DISK_ERRORS] = { .node = begin_disk },
    [FAULT_DISK_FULL] = { .node = begin_disk },
    [FAULT_HALF_FULL] = { .node = begin_disk },
    [FAULT_CLOCK_JUMP] = { .node = begin_clock_jump },
    [FAULT_ROT] = { .node = fault_damage },
    [FAULT_LOST_WRITE] = { .node = fault_damage },
    [FAULT_ROW] = { .node = fault_damage },
    [FAULT_LOSE_VOTE] = { .node = fault_damage },
    [FAULT_WIPE] = { .node = fault_damage },
    [FAULT_ZONE_POWER] = { .node = begin_power },
    [FAULT_ZONE_CUT] = { .all = begin_isolate },
    [FAULT_MID_SNAPSHOT] = { .all = fault_snapshot_begin },
    [FAULT_MEMBER_ADD] = { .all = fault_change_begin },
    [FAULT_MEMBER_PROMOTE] = { .all = fault_change_begin },
    [FAULT_MEMBER_DEMOTE] = { .all = fault_change_begin },
    [FAULT_MEMBER_REMOVE] = { .all = fault_change_begin },
    [FAULT_MEMBER_JOINT] = { .all = fault_change_begin },
    [FAULT_MEMBER_REPLACE] = { .all = fault_change_begin },
    [FAULT_MEMBER_URLS] = { .all = fault_change_begin },
    [FAULT_TRANSFER] = { .all = fault_change_begin },
};

static void on_step(void *owner)
{
    struct fault_state *p = owner;
    if (p->fault->kind == FAULT_OLD_ECHOES)
        echoes_on_step(p);
    else if (p->fault->kind == FAULT_MID_SNAPSHOT)
        fault_snapshot_on_step(p);
    else
        fault_change_on_step(p);
}

static void on_begin(void *owner)
{
    struct fault_state *p = owner;
    const struct sim_fault *f = p->fault;
    struct sim *sim = p->nemesis->sim;
    p->has_begun = true;
    p->nodes = f->nodes;
    if (f->kind == FAULT_KILL_LEADER || f->kind == FAULT_PAUSE_LEADER ||
        f->kind == FAULT_ISOLATE_LEADER || f->kind == FAULT_OLD_ECHOES)
        target_leader(p);
    p->nodes = nodes_in_use(p);
    sim_trace_line(sim, "fault %td: %s on nodes %x", p - p->nemesis->planned,
                   sim_fault_name(f->kind), p->nodes);
    if (begins[f->kind].all)
        begins[f->kind].all(p);
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        if (begins[f->kind].node && fault_targets(p, i))
            begins[f->kind].node(p, fault_host(p, i));
    }
    event_set(&sim->events, &p->end, sim->now_us + f->for_us);
}

/* ---- ending a fault ---- */

static void node_back(struct sim_host *h)
{
    sim_host_power_on(h);
    sim_host_resume(h);
    sim_host_cancel_kill(h);
    h->starts_again = h->proc && h->is_stopping;
    if (!h->proc && h->is_used)
        IGNORE(sim_host_start(h), "a failed start is retried or fails the run");
}

static void disk_back(struct sim_host *h)
{
    h->disk_faults.stalled_until_us = 0;
    h->disk_faults.slow_us = 0;
    h->disk_faults.write_errors_ppm = 0;
    h->disk_faults.read_errors_ppm = 0;
    h->disk_faults.is_full = false;
    h->disk_faults.is_half_full = false;
}

static void end_node(struct fault_state *p, struct sim_host *h)
{
    switch (p->fault->kind) {
    case FAULT_POWER_LATE:
        sim_host_cut_power(h);
        sim_host_power_on(h);
        sim_host_start_later(h, RESTART_US);
        break;
    case FAULT_DISK_STALL:
    case FAULT_DISK_SLOW:
    case FAULT_DISK_ERRORS:
    case FAULT_DISK_FULL:
    case FAULT_HALF_FULL:
        disk_back(h);
        break;
    case FAULT_KILL:
    case FAULT_KILL_WITHIN:
    case FAULT_KILL_ALL:
    case FAULT_KILL_LEADER:
    case FAULT_TERMINATE:
    case FAULT_POWER:
    case FAULT_POWER_WITHIN:
    case FAULT_POWER_ALL:
    case FAULT_PAUSE:
    case FAULT_PAUSE_LEADER:
    case FAULT_ROT:
    case FAULT_LOST_WRITE:
    case FAULT_ROW:
    case FAULT_LOSE_VOTE:
    case FAULT_WIPE:
    case FAULT_ZONE_POWER:
    case FAULT_MID_SNAPSHOT:
        node_back(h);
        break;
    case FAULT_ZONE_CUT:
    case FAULT_MEMBER_ADD:
    case FAULT_MEMBER_PROMOTE:
    case FAULT_MEMBER_DEMOTE:
    case FAULT_MEMBER_REMOVE:
    case FAULT_MEMBER_JOINT:
    case FAULT_MEMBER_REPLACE:
    case FAULT_MEMBER_URLS:
    case FAULT_TRANSFER:
    case FAULT_ISOLATE:
    case FAULT_ISOLATE_LEADER:
    case FAULT_HALVES:
    case FAULT_ONE_WAY:
    case FAULT_RING:
    case FAULT_BRIDGE:
    case FAULT_CLIENTS_CUT:
    case FAULT_SLOW_LINKS:
    case FAULT_OLD_ECHOES:
    case FAULT_LOSS:
    case FAULT_CLOG:
    case FAULT_RESET:
    case FAULT_CLOCK_JUMP:
    case FAULT_KINDS:
        break;
    }
}

static void on_end(void *owner)
{
    struct fault_state *p = owner;
    sim_trace_line(p->nemesis->sim, "fault %td ends", p - p->nemesis->planned);
    if (!fault_change_continues(p))
        event_cancel(&p->nemesis->sim->events, &p->step);
    fault_unblock_all(p);
    if (p->fault->kind == FAULT_SLOW_LINKS || p->fault->kind == FAULT_LOSS ||
        p->fault->kind == FAULT_OLD_ECHOES)
        links_change(p, 0, 0, 0);
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        if (fault_targets(p, i))
            end_node(p, fault_host(p, i));
    }
}

/* ---- nemesis ---- */

struct sim_nemesis *sim_nemesis_new(struct sim *sim, const struct sim_plan *plan)
{
    struct sim_nemesis *n = calloc(1, sizeof *n);
    ASSERT(n);
    n->sim = sim;
    n->plan = *plan;
    for (uint32_t i = 0; i < plan->count; i++) {
        struct fault_state *p = &n->planned[i];
        p->nemesis = n;
        p->fault = &n->plan.faults[i];
        p->rng = sim_rng(sim, SIM_RNG_FAULT, i, 0);
        fault_change_init(p);
        p->links = calloc(sim->host_count, sizeof *p->links);
        ASSERT(p->links);
        event_init(&p->begin, on_begin, p);
        event_init(&p->step, on_step, p);
        event_init(&p->end, on_end, p);
        if (!p->fault->is_left_out)
            event_set(&sim->events, &p->begin, p->fault->at_us);
    }
    return n;
}

void sim_nemesis_free(struct sim_nemesis *n)
{
    for (uint32_t i = 0; i < n->plan.count; i++) {
        fault_change_cancel(&n->planned[i]);
        event_cancel(&n->sim->events, &n->planned[i].begin);
        event_cancel(&n->sim->events, &n->planned[i].step);
        event_cancel(&n->sim->events, &n->planned[i].end);
        free(n->planned[i].links);
    }
    free(n);
}

uint32_t sim_nemesis_targets(const struct sim_nemesis *n)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < n->plan.count; i++)
        nodes |= event_is_set(&n->planned[i].end) ? n->planned[i].nodes : 0;
    return nodes;
}

/* Ends the faults of the links among these hosts. */
static void links_heal(struct sim_nemesis *n, uint64_t hosts)
{
    struct sim *sim = n->sim;
    for (uint32_t from = 0; from < sim->host_count; from++) {
        for (uint32_t to = 0; to < sim->host_count; to++) {
            struct sim_link *l = sim_net_link(&sim->net, from, to);
            if (!(hosts >> from & hosts >> to & 1))
                continue;
            l->slow_us = l->loss_ppm = 0;
            l->clogged_until_us = 0;
            for (uint32_t i = 0; i < n->plan.count; i++) {
                l->blocked -= (uint32_t)(n->planned[i].links[from] >> to & 1);
                n->planned[i].links[from] &= ~((uint64_t)1 << to);
            }
        }
    }
}

void sim_nemesis_heal_only(struct sim_nemesis *n, uint32_t nodes)
{
    struct sim *sim = n->sim;
    for (uint32_t i = 0; i < n->plan.count; i++) {
        struct fault_state *p = &n->planned[i];
        event_cancel(&sim->events, &p->begin);
        if (!fault_change_continues(p))
            event_cancel(&sim->events, &p->step);
        event_cancel(&sim->events, &p->end);
    }
    links_heal(n, nodes | UINT64_MAX << sim->options.node_count);
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (nodes & 1u << i) {
            disk_back(&sim->hosts[i]);
            node_back(&sim->hosts[i]);
        }
    }
}

void sim_nemesis_heal(struct sim_nemesis *n)
{
    sim_trace_line(n->sim, "all faults end");
    sim_nemesis_heal_only(n, UINT32_MAX);
}

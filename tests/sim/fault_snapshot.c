/* Faults during a snapshot transfer. A member is partitioned until the leader has discarded the
 * entries that it needs, and is then reconnected. When its snapshot reaches the stage that `size`
 * selects, the sender, the receiver or the link between them fails. */
#include "base/assert.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fault_internal.h"

enum { POLL_US = 100000, WATCH_US = 120 };

/* The snapshot stage to wait for. */
enum trigger {
    TRIGGER_RECEIVING,
    TRIGGER_MANY_CHUNKS,
    TRIGGER_COMPLETE, /* with even seeds, already during the merge */
    TRIGGER_RESET,
    TRIGGER_SWITCH,
    TRIGGERS
};

/* The fault to inject at that stage. */
enum action {
    ACTION_KILL,
    ACTION_POWER,
    ACTION_KILL_WITHIN,
    ACTION_POWER_WITHIN,
    ACTION_PAUSE,
    ACTION_CUT,
    ACTION_KILL_SENDER,
    ACTION_PAUSE_SENDER,
    ACTION_RESET,
    ACTIONS
};

static struct sim_host *target_host(const struct fault_state *p)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        if (fault_targets(p, i))
            return fault_host(p, i);
    }
    return NULL;
}

static void watch(struct fault_state *p, uint64_t after_us)
{
    event_set(&p->nemesis->sim->events, &p->step, p->nemesis->sim->now_us + after_us);
}

static void cut(struct fault_state *p, const struct sim_host *h)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++)
        fault_block_both(p, h->index, i);
}

void fault_snapshot_begin(struct fault_state *p)
{
    struct sim_host *h = target_host(p);
    if (h && h == sim_leader(p->nemesis->sim)) /* pick another node, if there is one */
        h = fault_host(p, (h->index + 1) % fault_node_count(p));
    if (!h || !h->is_used)
        return;
    p->nodes = 1u << h->index;
    p->stage = 0;
    cut(p, h);
    watch(p, POLL_US);
}

/* Returns true if the leader has discarded the entries that the member needs next, both from memory
 * and from the log store. */
static bool needs_snapshot(const struct fault_state *p, const struct sim_host *h)
{
    const struct sim_host *leader = sim_leader(p->nemesis->sim);
    const struct node_debug_state *node = sim_host_inspect(h);
    if (!leader || leader == h || !node)
        return false;
    const struct node_debug_state *leading = sim_host_inspect(leader);
    uint64_t last = raft_last_pos(node->raft).index;
    return !raft_entry_at(leading->raft, last + 1) &&
           store_published(leading->store)->log_start.index > last;
}

static bool is_triggered(const struct fault_state *p, const struct node_debug_state *node)
{
    switch ((enum trigger)(p->fault->size % TRIGGERS)) {
    case TRIGGER_RECEIVING:
        return node->snapshot_stage == NODE_SNAPSHOT_RECEIVING;
    case TRIGGER_MANY_CHUNKS:
        return node->snapshot_stage == NODE_SNAPSHOT_RECEIVING && node->snapshot_chunks > 5;
    case TRIGGER_COMPLETE:
        return node->snapshot_stage == NODE_SNAPSHOT_COMPLETE ||
               (node->snapshot_is_merging && p->nemesis->sim->options.seed % 2 == 0);
    case TRIGGER_RESET:
        return node->snapshot_stage == NODE_SNAPSHOT_RESETTING;
    case TRIGGER_SWITCH:
        return node->snapshot_stage == NODE_SNAPSHOT_SWITCHING;
    case TRIGGERS:
        break;
    }
    return false;
}

static void inject(struct fault_state *p, struct sim_host *h)
{
    struct sim_host *leader = sim_leader(p->nemesis->sim);
    enum action action = (enum action)(p->fault->size / TRIGGERS % ACTIONS);
    sim_trace_line(h->sim, "fault %td: action %d while %s receives a snapshot",
                   p - p->nemesis->planned, (int)action, h->name);
    switch (action) {
    case ACTION_KILL:
        sim_host_kill(h);
        break;
    case ACTION_POWER:
        sim_host_cut_power(h);
        break;
    case ACTION_KILL_WITHIN:
    case ACTION_POWER_WITHIN:
        sim_host_kill_within(h, 1 + prng_below(&p->rng, 12), action == ACTION_POWER_WITHIN);
        break;
    case ACTION_PAUSE:
        sim_host_pause(h);
        break;
    case ACTION_CUT:
        cut(p, h);
        break;
    case ACTION_KILL_SENDER:
        if (leader)
            sim_host_kill(leader);
        break;
    case ACTION_PAUSE_SENDER:
        if (leader)
            sim_host_pause(leader);
        break;
    case ACTION_RESET:
        if (leader)
            sim_net_reset(&h->sim->net, leader->index, h->index);
        break;
    case ACTIONS:
        break;
    }
    if (leader && (action == ACTION_KILL_SENDER || action == ACTION_PAUSE_SENDER))
        p->nodes |= 1u << leader->index; /* so that it is restarted when the fault ends */
}

void fault_snapshot_on_step(struct fault_state *p)
{
    struct sim_host *h = target_host(p);
    const struct node_debug_state *node = sim_host_inspect(h);
    if (p->stage == 0) {
        if (needs_snapshot(p, h)) {
            sim_trace_line(h->sim, "fault %td: %s needs a snapshot", p - p->nemesis->planned,
                           h->name);
            fault_unblock_all(p);
            p->stage = 1;
        }
        watch(p, p->stage == 0 ? POLL_US : WATCH_US);
        return;
    }
    if (!node || !is_triggered(p, node)) {
        watch(p, WATCH_US);
        return;
    }
    inject(p, h);
}

/* Faults in the middle of a snapshot. A member is cut off until the others' logs no longer reach
 * back to it, and is then reconnected. When its snapshot has progressed as far as `size` says, the
 * sender, the receiver or the link between them is struck, or the leader changes. Some of these
 * faults strike twice. */
#include "base/assert.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fault_internal.h"

enum { LOOK_US = 100000, WATCH_US = 120 };

/* The moment to wait for. */
enum moment { MOMENT_TAKES, MOMENT_MANY, MOMENT_WAITS, MOMENT_RESETS, MOMENT_SWITCHES, MOMENTS };

/* What happens at that moment. */
enum blow {
    BLOW_KILL,
    BLOW_POWER,
    BLOW_KILL_WITHIN,
    BLOW_POWER_WITHIN,
    BLOW_PAUSE,
    BLOW_CUT,
    BLOW_KILL_SENDER,
    BLOW_PAUSE_SENDER,
    BLOW_RESET,
    BLOWS
};

static struct sim_host *struck(const struct planned *p)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++) {
        if (fault_strikes(p, i))
            return fault_host(p, i);
    }
    return NULL;
}

static void watch(struct planned *p, uint64_t after_us)
{
    event_set(&p->nemesis->sim->events, &p->step, p->nemesis->sim->now_us + after_us);
}

static void cut(struct planned *p, const struct sim_host *h)
{
    for (uint32_t i = 0; i < fault_node_count(p); i++)
        fault_block_both(p, h->index, i);
}

void fault_snapshot_begin(struct planned *p)
{
    struct sim_host *h = struck(p);
    if (h && h == fault_leader(p)) /* another node, if there is one */
        h = fault_host(p, (h->index + 1) % fault_node_count(p));
    if (!h || !h->is_used)
        return;
    p->nodes = 1u << h->index;
    p->stage = 0;
    cut(p, h);
    watch(p, LOOK_US);
}

/* Whether the leader has dropped the entries that the member needs next, in memory and in the log
 * store. */
static bool is_stranded(const struct planned *p, const struct sim_host *h)
{
    const struct sim_host *leader = fault_leader(p);
    const struct node_window *node = sim_host_window(h);
    if (!leader || leader == h || !node)
        return false;
    const struct node_window *leading = sim_host_window(leader);
    uint64_t last = raft_last_pos(node->raft).index;
    return !raft_entry_at(leading->raft, last + 1) &&
           store_published(leading->store)->log_start.index > last;
}

static bool is_the_moment(const struct planned *p, const struct node_window *node)
{
    switch ((enum moment)(p->fault->size % MOMENTS)) {
    case MOMENT_TAKES:
        return node->snapshot_stage == NODE_SNAPSHOT_RECEIVING;
    case MOMENT_MANY:
        return node->snapshot_stage == NODE_SNAPSHOT_RECEIVING && node->snapshot_chunks > 5;
    case MOMENT_WAITS:
        return node->snapshot_stage == NODE_SNAPSHOT_COMPLETE;
    case MOMENT_RESETS:
        return node->snapshot_stage == NODE_SNAPSHOT_RESETTING;
    case MOMENT_SWITCHES:
        return node->snapshot_stage == NODE_SNAPSHOT_SWITCHING;
    case MOMENTS:
        break;
    }
    return false;
}

static void strike(struct planned *p, struct sim_host *h)
{
    struct sim_host *leader = fault_leader(p);
    enum blow blow = (enum blow)(p->fault->size / MOMENTS % BLOWS);
    sim_trace_line(h->sim, "fault %td: blow %d while %s gets a snapshot", p - p->nemesis->planned,
                   (int)blow, h->name);
    switch (blow) {
    case BLOW_KILL:
        sim_host_kill(h);
        break;
    case BLOW_POWER:
        sim_host_cut_power(h);
        break;
    case BLOW_KILL_WITHIN:
    case BLOW_POWER_WITHIN:
        sim_host_kill_within(h, 1 + prng_below(&p->chance, 12), blow == BLOW_POWER_WITHIN);
        break;
    case BLOW_PAUSE:
        sim_host_pause(h);
        break;
    case BLOW_CUT:
        cut(p, h);
        break;
    case BLOW_KILL_SENDER:
        if (leader)
            sim_host_kill(leader);
        break;
    case BLOW_PAUSE_SENDER:
        if (leader)
            sim_host_pause(leader);
        break;
    case BLOW_RESET:
        if (leader)
            sim_net_reset(&h->sim->net, leader->index, h->index);
        break;
    case BLOWS:
        break;
    }
    if (leader && (blow == BLOW_KILL_SENDER || blow == BLOW_PAUSE_SENDER))
        p->nodes |= 1u << leader->index; /* it is started again in the end */
}

void fault_snapshot_on_step(struct planned *p)
{
    struct sim_host *h = struck(p);
    const struct node_window *node = sim_host_window(h);
    if (p->stage == 0) {
        if (is_stranded(p, h)) {
            sim_trace_line(h->sim, "fault %td: %s lags", p - p->nemesis->planned, h->name);
            fault_unblock_all(p);
            p->stage = 1;
        }
        watch(p, p->stage == 0 ? LOOK_US : WATCH_US);
        return;
    }
    if (!node || !is_the_moment(p, node)) {
        watch(p, WATCH_US);
        return;
    }
    strike(p, h);
}

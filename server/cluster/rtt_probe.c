#include "server/cluster/rtt_probe.h"

#include "server/cluster/measure.h"
#include "server/node/replica/config.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

static bool is_drained(const struct node *node)
{
    const struct membership *m = node_config_current(node);
    struct raft_member_progress progress;
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].id != node->record.member_id &&
            raft_member_progress(node->raft, m->members[i].id, &progress) && progress.active &&
            progress.match < raft_last_pos(node->raft).index)
            return false;
    return true;
}

/* If all links share one bottleneck, a lagging member keeps that full. */
static bool has_slowed(const struct rtt_probe *probe, const struct node *node)
{
    uint64_t bytes = node_counters(node).peers.sent_bytes - probe->sent_bytes;
    return 2 * bytes < probe->bytes_per_s / 1000 * (probe->limit_us / 1000);
}

void rtt_probe_begin(struct rtt_probe *probe, struct node *node, uint64_t limit_us,
                     uint64_t bytes_per_s)
{
    *probe =
        (struct rtt_probe){ .is_running = true, .limit_us = limit_us, .bytes_per_s = bytes_per_s };
    node_propose_hold(node, true);
}

void rtt_probe_advance(struct rtt_probe *probe, struct node *node)
{
    uint64_t now_us = node->io->ops->now_us(node->io);
    if (probe->step_us == 0) {
        if (raft_commit_index(node->raft) < raft_last_pos(node->raft).index)
            return;
        probe->step_us = now_us;
        probe->sent_bytes = node_counters(node).peers.sent_bytes;
    }
    uint64_t waited_us = now_us - probe->step_us;
    if (probe->seq != 0) {
        probe->rtt_us = waited_us;
    } else if (is_drained(node) || (waited_us >= probe->limit_us && has_slowed(probe, node))) {
        probe->seq = node_measure_ping(node);
        probe->step_us = now_us;
        waited_us = 0;
    }
    if (waited_us >= probe->limit_us ||
        (probe->seq != 0 && node_measure_majority_has_answered(node, probe->seq)))
        rtt_probe_end(probe, node);
    else
        node_want_turn_in(node, (probe->limit_us - waited_us) / 1000 + 1);
}

void rtt_probe_end(struct rtt_probe *probe, struct node *node)
{
    if (!probe->is_running)
        return;
    probe->is_running = false;
    probe->ended_ms = io_now_ms(node->io);
    node_propose_hold(node, false);
}

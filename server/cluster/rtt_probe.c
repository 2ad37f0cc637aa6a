#include "server/cluster/rtt_probe.h"

#include "server/cluster/measure.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

/* All links count, since they may share one bottleneck. A member with a slow disk may have received
 * what it has not acknowledged. */
static bool is_drained(const struct node *node)
{
    struct placement_matrix m;
    struct raft_member_progress progress;
    node_measure_matrix(node, &m);
    for (uint32_t i = 0; i < m.count; i++)
        if (m.members[i].id != node->identity.member_id &&
            raft_member_progress(node->raft, m.members[i].id, &progress) && progress.active &&
            progress.match < raft_last_pos(node->raft).index &&
            placement_degradation(&m, i) != PLACEMENT_DISK)
            return false;
    return true;
}

void rtt_probe_begin(struct rtt_probe *probe, struct node *node, uint64_t limit_us)
{
    *probe = (struct rtt_probe){ .is_running = true,
                                 .limit_us = limit_us,
                                 .began_us = node->io->ops->now_us(node->io) };
    node_propose_hold(node, true);
}

void rtt_probe_advance(struct rtt_probe *probe, struct node *node)
{
    uint64_t now_us = node->io->ops->now_us(node->io);
    if (probe->deadline_us == 0) {
        if (raft_commit_index(node->raft) < raft_last_pos(node->raft).index)
            return;
        probe->deadline_us = now_us + (now_us - probe->began_us) + probe->limit_us;
    }
    if (probe->seq != 0) {
        probe->rtt_us = now_us - probe->sent_us;
    } else if (is_drained(node)) {
        probe->seq = node_measure_ping(node);
        probe->sent_us = now_us;
        probe->deadline_us = now_us + probe->limit_us;
    }
    if (now_us >= probe->deadline_us ||
        (probe->seq != 0 && node_measure_majority_has_answered(node, probe->seq)))
        rtt_probe_end(probe, node);
    else
        node_want_turn_in(node, (probe->deadline_us - now_us) / 1000 + 1);
}

void rtt_probe_end(struct rtt_probe *probe, struct node *node)
{
    if (!probe->is_running)
        return;
    probe->is_running = false;
    probe->ended_ms = io_now_ms(node->io);
    node_propose_hold(node, false);
}

#include "server/cluster/rtt_probe.h"

#include "server/cluster/measure.h"
#include "server/node/replica/config.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

/* Learners count too, since all links may share one bottleneck. */
static bool is_drained(const struct node *node)
{
    const struct membership *m = node_config_current(node);
    struct raft_member_progress progress;
    for (uint32_t i = 0; i < m->member_count; i++)
        if (m->members[i].id != node->identity.member_id &&
            raft_member_progress(node->raft, m->members[i].id, &progress) && progress.active &&
            progress.match < raft_last_pos(node->raft).index)
            return false;
    return true;
}

static bool majority_has_answered(const struct node *node, uint64_t seq)
{
    const struct membership *m = node_config_current(node);
    uint32_t voters = 0;
    uint32_t answers = 1;
    for (uint32_t i = 0; i < m->member_count; i++) {
        bool votes = m->members[i].roles & RAFT_VOTER;
        voters += votes;
        answers += votes && node_measure_has_answered(node, m->members[i].id, seq);
    }
    return 2 * answers > voters;
}

void rtt_probe_begin(struct rtt_probe *probe, struct node *node, uint64_t limit_us)
{
    *probe = (struct rtt_probe){ .is_running = true,
                                 .deadline_us = node->io->ops->now_us(node->io) + limit_us };
    node_propose_hold(node, true);
}

void rtt_probe_advance(struct rtt_probe *probe, struct node *node)
{
    uint64_t now_us = node->io->ops->now_us(node->io);
    if (probe->seq != 0) {
        probe->rtt_us = now_us - probe->sent_us;
    } else if (is_drained(node)) {
        probe->seq = node_measure_ping(node);
        probe->sent_us = now_us;
    }
    if (now_us >= probe->deadline_us ||
        (probe->seq != 0 && majority_has_answered(node, probe->seq)))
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

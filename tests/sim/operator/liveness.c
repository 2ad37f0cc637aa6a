/* L1 under the operator: whatever has been done before, the members of a healthy majority must
 * answer writes, unless one of the exceptions in docs/internals/invariants.md applies. Unlike the
 * phase in tests/sim/majority.h, this runs at every step, and adds no faults of its own. */
#include "server/api/api.h"
#include "server/monitor/endpoints.h"
#include "server/node/replica/config.h"
#include "server/standby/role_manager.h"
#include "state/members/epoch.h"
#include "tests/sim/exempt.h"
#include "tests/sim/operator/world.h"

/* A request that was sent before may have to time out, and an election may follow. */
enum { GAP_US_MAX = 12000000 };

/* Whether the member has left its superseded cluster, possibly before that could raise a fence
 * (step 3 in server/standby/demotion.c). Like a standby, it excuses no other member. */
static bool has_halted_for_demotion(const struct world_host *h, const struct node_debug_state *node)
{
    if (!node->has_failed)
        return false;
    const struct role_manager *roles = daemon_monitor(h->host->daemon)->api->options.role_manager;
    return exempt_if(roles && role_manager_is_demoting(roles), EXEMPT_MAJORITY_SUSPENDED);
}

/* Returns NULL unless the host runs a member that can do its part. */
static const struct node_debug_state *healthy_member(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    bool is_healthy = node && node->may_vote && !world_is_standby(h) && !h->host->is_stopping &&
                      h->fault != WORLD_PAUSED && !has_halted_for_demotion(h, node);
    return is_healthy ? node : NULL;
}

/* Whether the cluster has never had a key, and a fault holds up its first base backup. */
static bool awaits_first_base(const struct world_host *h, const struct node *node)
{
    const struct world *w = h->world;
    const struct replication_slots *slots = node_repl_slots(node);
    return node_machine_state(node)->revision % (int64_t)SUCCESSION_REVISION_BUMP == 1 &&
           slots->count > 0 && slots->items[0].base_index == 0 &&
           (w->restorable.stall_us != 0 || h->healthy_us > w->sim->now_us);
}

static bool is_exempt(const struct world_host *h, const struct node_debug_state *node)
{
    const struct succession *s = node_succession(node->node);
    bool is_new = s->lineage.timeline == 0 || s->lineage.unrecorded > 0 ||
                  s->lineage.epoch != epoch_of(node->status.term) ||
                  node_status(node->node).new_cluster_due || awaits_first_base(h, node->node);
    return s->fence.index != 0 || is_new ||
           (h->world->shape.has_lease && h->healthy_us > h->world->sim->now_us);
}

static bool is_reached(const struct world_host *from, const struct world_host *to)
{
    return !sim_net_link(&from->world->sim->net, from->host->index, to->host->index)->blocked;
}

/* The operator's partitions are symmetric and transitive. */
static bool must_serve(const struct world_host *h)
{
    const struct node_debug_state *own = healthy_member(h);
    const struct membership *m = own ? node_config_current(own->node) : NULL;
    if (!m || !h->world->is_writing ||
        exempt_if(is_exempt(h, own) || membership_is_joint(m), EXEMPT_MAJORITY_SUSPENDED))
        return false;
    uint32_t voters = 0, healthy = 0;
    for (uint32_t i = 0; i < m->member_count; i++)
        voters += m->members[i].roles == RAFT_VOTER;
    WORLD_EACH_AT (peer, h->world, h->site) {
        const struct node_debug_state *node = healthy_member(peer);
        const struct membership_member *member = node ? membership_by_id(m, node->member_id) : NULL;
        if (!member || (peer != h && !is_reached(h, peer)))
            continue;
        if (exempt_if(is_exempt(peer, node), EXEMPT_MAJORITY_SUSPENDED)) /* it may be the leader */
            return false;
        healthy +=
            member->roles == RAFT_VOTER &&
            lineage_compare(node_lineage(node->node), node_lineage(own->node)) == LINEAGE_SAME;
    }
    return healthy > voters / 2;
}

void liveness_check(struct world *w)
{
    WORLD_EACH (h, w) {
        bool is_overdue = w->sim->now_us - h->served_us > GAP_US_MAX;
        if (!must_serve(h) ||
            (is_overdue && exempt_if(archive_is_lease_taken(h), EXEMPT_MAJORITY_SUSPENDED)))
            h->served_us = w->sim->now_us;
        else if (is_overdue)
            sim_fail(w->sim,
                     "L1: %s is part of a healthy majority, but has served no write for %d s",
                     h->host->name, GAP_US_MAX / 1000000);
    }
}

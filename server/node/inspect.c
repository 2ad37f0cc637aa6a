#include "server/node/inspect.h"

#include "server/node/replica/apply.h"
#include "server/node/replica/module.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/snapshot_install.h"
#include "server/node/replica/snapshot_receive.h"
#include "server/node/replica/state.h"

static enum node_snapshot_stage snapshot_stage(const struct node *node)
{
    if (work_is_active(&node->work, WORK_INSTALL))
        return node_snapshot_is_switching(node) ? NODE_SNAPSHOT_SWITCHING : NODE_SNAPSHOT_RESETTING;
    if (work_is_active(&node->work, WORK_INSTALL_WAITS))
        return NODE_SNAPSHOT_COMPLETE;
    return node_snapshot_receive_chunks(node) > 0 ? NODE_SNAPSHOT_RECEIVING : NODE_SNAPSHOT_NONE;
}

bool node_debug_state(const struct node *node, struct node_debug_state *ret_state)
{
    if (node->closing_count > 0 || !node->raft)
        return false;
    *ret_state = (struct node_debug_state){
        .node = node,
        .cluster_id = node->record.cluster_id,
        .member_id = node->record.member_id,
        .options = &node->options,
        .status = node->status,
        .raft = node->raft,
        .state = machine_state(node->machine),
        .newest = machine_newest(node->machine),
        .membership = &node->membership,
        .membership_changes = machine_membership_changes(node->machine),
        .store = node->store,
        .kv = node->kv,
        .journal = node->journal,
        .hashes = node_apply_hashes(node),
        .hash_count = NODE_HASHES,
        .snapshot_stage = snapshot_stage(node),
        .snapshot_chunks = node_snapshot_receive_chunks(node),
        .snapshot_is_merging = node_snapshot_receive_is_merging(node),
        .is_flushing = work_is_active(&node->work, WORK_FLUSH),
        .is_writing = work_is_active(&node->work, WORK_JOURNAL),
        .may_vote = node->may_vote,
        .is_serving = node->readiness != NODE_STARTING,
        .has_differed = node->has_differed,
        .needs_repair = node->repair.state != REPAIR_NONE,
        .is_saving_marker = node_repair_is_saving(node),
        .has_failed = node->has_failed,
    };
    return true;
}

void node_check_invariants(const struct node *node)
{
    if (node->has_failed || node->is_closing)
        return;
    for (const struct node_module *const *m = node->options.modules; *m; m++)
        if ((*m)->check_invariants)
            (*m)->check_invariants(node);
}

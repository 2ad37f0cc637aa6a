#include "server/daemon/modules.h"

#include "server/cluster/admit.h"
#include "server/cluster/blank.h"
#include "server/cluster/change.h"
#include "server/cluster/conflict.h"
#include "server/cluster/feature_level.h"
#include "server/cluster/force.h"
#include "server/cluster/forming.h"
#include "server/cluster/join.h"
#include "server/cluster/leader_rpc.h"
#include "server/cluster/measure.h"
#include "server/cluster/move.h"
#include "server/cluster/prefer.h"
#include "server/cluster/promote.h"
#include "server/cluster/publish.h"
#include "server/cluster/removal.h"
#include "server/cluster/replace.h"
#include "server/cluster/root_user.h"
#include "server/cluster/scrub.h"
#include "server/cluster/spare.h"
#include "server/cluster/split_brain.h"
#include "server/cluster/transfer.h"
#include "server/cluster/waiting.h"
#include "server/daemon/peer_endpoints.h"
#include "server/incident/module.h"
#include "server/lease/expiry.h"
#include "server/lease/rpc.h"
#include "server/node/auth_state.h"
#include "server/node/close.h"
#include "server/node/min_point.h"
#include "server/node/replica/apply.h"
#include "server/node/replica/commit_notice.h"
#include "server/node/replica/compress.h"
#include "server/node/replica/config.h"
#include "server/node/replica/core.h"
#include "server/node/replica/export.h"
#include "server/node/replica/flush.h"
#include "server/node/replica/integrity.h"
#include "server/node/replica/persist.h"
#include "server/node/replica/prewarm.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/read_ahead.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/snapshot_install.h"
#include "server/node/replica/snapshot_receive.h"
#include "server/node/replica/snapshot_send.h"
#include "server/node/replica/transition.h"
#include "server/quota/module.h"

/* Modules receive each event in this order. Forcing a new cluster takes precedence over raising the
 * feature level, which takes precedence over a membership change. `propose` must be the last to
 * handle an election, since it may step Raft. A peer with another history is refused before its
 * disk is recorded, and a split brain is recorded before anyone can yield. */
const struct node_module *const daemon_modules[] = {
    &node_transition_module,
    &node_core_module,
    &node_apply_module,
    &node_integrity_module,
    &node_read_ahead_module,
    &node_prewarm_module,
    &node_compress_module,
    &node_persist_module,
    &node_flush_module,
    &node_repair_module,
    &node_config_module,
    &node_min_point_module,
    &node_auth_state_module,
    &node_force_block_module,
    &node_level_module,
    &node_change_module,
    &node_promote_module,
    &node_force_module,
    &node_measure_module,
    &node_prefer_module,
    &node_spare_module,
    &node_replace_module,
    &node_rpc_module,
    &node_commit_notice_module,
    &node_snapshot_send_module,
    &node_snapshot_receive_module,
    &node_snapshot_install_module,
    &node_transfer_module,
    &node_close_module,
    &node_split_brain_module,
    &node_conflict_module,
    &node_forming_module,
    &node_blank_module,
    &node_join_module,
    &node_admit_module,
    &node_lease_expiry_module,
    &node_lease_rpc_module,
    &node_move_module,
    &node_publish_module,
    &node_root_user_module,
    &node_removal_module,
    &node_waiting_module,
    &node_scrub_module,
    &node_incident_module,
    &node_quota_module,
    &node_export_module,
    &node_peer_endpoints_module,
    &node_propose_module,
    NULL,
};

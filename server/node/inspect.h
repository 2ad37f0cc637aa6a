/* inspect.h: exposes the internals of a running node to the simulator and its checkers.
 *
 * Nothing here changes the node, and the product does not use it. Clients and operators get
 * node_status and node_counters (node.h) instead.
 *
 * Lifetime: a node_debug_state holds pointers that are valid only until the node's next event.
 * Thread:   the event loop. */
#ifndef SERVER_NODE_INSPECT_H
#define SERVER_NODE_INSPECT_H

#include "server/node/node.h"
#include "storage/journal/journal.h"
#include "storage/kv/kv.h"
#include "storage/store/store.h"

/* Progress of installing a snapshot from another member. */
enum node_snapshot_stage {
    NODE_SNAPSHOT_NONE,
    NODE_SNAPSHOT_RECEIVING, /* chunks are arriving */
    NODE_SNAPSHOT_COMPLETE,  /* waiting for the store and journal to be idle */
    NODE_SNAPSHOT_RESETTING, /* the journal is being reset */
    NODE_SNAPSHOT_SWITCHING, /* the store is being replaced */
};

struct node_debug_state {
    const struct node *node; /* for the accessors of modules outside server/node */
    uint64_t cluster_id;
    uint64_t member_id;
    const struct node_options *options;
    struct raft_status status;
    const struct raft *raft;
    const struct machine_state *state;
    /* Ahead of `state` during a background delete, like the alarms and the succession. */
    const struct machine_state *newest;
    const struct membership *membership; /* as applied */
    uint64_t membership_changes;
    struct store *store; /* read-only */
    struct kv *kv;       /* for opening views */
    const struct journal *journal;
    const struct raft_state_hash *hashes; /* of the newest entries, at index % hash_count */
    uint32_t hash_count;
    enum node_snapshot_stage snapshot_stage;
    uint64_t snapshot_chunks; /* received so far */
    bool snapshot_is_merging;
    bool is_flushing;
    bool is_writing; /* a journal write is in progress */
    bool may_vote;
    bool is_serving;
    bool has_differed;
    bool needs_repair;     /* marked for repair */
    bool is_saving_marker; /* a job is writing or removing the marker */
    bool has_failed;
};

/* Returns false while the node is opening or closing, when it is only partly initialised. */
bool node_debug_state(const struct node *node, struct node_debug_state *ret_state);

/* Runs the check_invariants hook of each module. Call it between turns. */
void node_check_invariants(const struct node *node);

#endif

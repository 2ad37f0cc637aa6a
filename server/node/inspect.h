/* inspect.h: the inside of a running node, for the simulator and its checkers.
 *
 * Nothing here changes the node, and no part of the product reads it; clients and operators get
 * node_status and node_counters (node.h).
 *
 * Lifetime: a window shows one moment. Its pointers are valid until the node's next event.
 * Thread:   the loop's. */
#ifndef SERVER_NODE_INSPECT_H
#define SERVER_NODE_INSPECT_H

#include "server/node/node.h"
#include "storage/journal/journal.h"
#include "storage/kv/kv.h"
#include "storage/store/store.h"

/* How far the installation of a snapshot from another member is. */
enum node_snapshot_stage {
    NODE_SNAPSHOT_NONE,
    NODE_SNAPSHOT_TAKEN,    /* its chunks are coming in */
    NODE_SNAPSHOT_COMPLETE, /* waits until nothing else uses store and journal */
    NODE_SNAPSHOT_RESETS,   /* the journal is being reset */
    NODE_SNAPSHOT_SWITCHES, /* it is replacing the store */
};

struct node_window {
    const struct node *node; /* for the accessors of modules outside server/node */
    uint64_t cluster_id;
    uint64_t member_id;
    const struct node_options *options;
    struct raft_status status;
    const struct raft *raft;
    const struct machine_state *state;
    const struct membership *membership; /* the applied one */
    uint64_t membership_changes;
    struct store *store; /* for reading */
    struct kv *kv;       /* for opening views */
    const struct journal *journal;
    const struct raft_state_hash *hashes; /* of the newest entries, each at index % hash_count */
    uint32_t hash_count;
    enum node_snapshot_stage snapshot_stage;
    uint64_t snapshot_chunks; /* received so far */
    bool is_flushing;
    bool is_writing; /* a journal write is under way */
    bool may_vote;
    bool is_serving;
    bool is_corrupt;
    bool is_marked;        /* marked for a repair */
    bool mark_is_changing; /* a job is writing or removing the mark */
    bool has_failed;
};

/* False while the node opens or closes: it lacks some of its parts. */
bool node_window(const struct node *node, struct node_window *ret_window);

#endif

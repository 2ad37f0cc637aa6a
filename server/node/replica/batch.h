/* batch.h: the entries that a leader proposes in one step, encoded into one block.
 *
 * Owner:    the caller. Users and payloads are borrowed until batch_propose returns.
 * Thread:   the event loop.
 * Bounds:   NODE_BATCH_ENTRIES_MAX, and NODE_BATCH_BYTES_MAX unless there is only one entry. */
#ifndef SERVER_NODE_REPLICA_BATCH_H
#define SERVER_NODE_REPLICA_BATCH_H

#include "proto/entry.h"
#include "server/node/flow/backlog.h"
#include "server/node/flow/write_order.h"
#include "server/node/replica/state.h"

/* A batch under construction. Sizes are summed first, and the bytes are written afterwards. */
struct batch {
    struct raft_entry entries[NODE_BATCH_ENTRIES_MAX];
    struct entry_header headers[NODE_BATCH_ENTRIES_MAX];
    struct slice payloads[NODE_BATCH_ENTRIES_MAX];
    /* source of each entry, if it is a request */
    struct waiting_write writes[NODE_BATCH_ENTRIES_MAX];
    uint32_t count;
    uint32_t count_max;
    size_t bytes;
    struct raft_pos first; /* position that Raft will give the first entry */
    uint64_t wall_ms;
    struct backlog_cost cost;
    uint64_t store_bytes;         /* store size when the batch was started */
    struct raft_config_at config; /* set if the batch's only entry is a configuration */
};

/* Starts and returns an empty batch. The position and timestamp of its entries are fixed now, since
 * their encoded sizes depend on them. */
struct batch *batch_begin(struct node *node, struct batch *b);

/* Whether both the batch and Raft have capacity for this command. Check before adding it: a batch
 * that Raft rejects would be encoded again in every turn. */
bool batch_has_capacity(const struct node *node, const struct batch *b,
                        enum write_priority priority, struct entry_header header,
                        struct slice payload);

void batch_add(struct batch *b, struct entry_header header, struct slice payload);

/* Returns false, having proposed nothing, if Raft rejects the batch or memory is short. */
bool batch_propose(struct node *node, struct batch *b);

#endif

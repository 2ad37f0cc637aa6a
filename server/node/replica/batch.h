/* batch.h: the entries that a leader proposes in one step, encoded into one block.
 *
 * Owner:    the caller. Users and payloads are borrowed until batch_propose has returned.
 * Thread:   the loop's.
 * Bounds:   NODE_BATCH_ENTRIES_MAX, and NODE_BATCH_BYTES_MAX unless there is only one entry. */
#ifndef SERVER_NODE_REPLICA_BATCH_H
#define SERVER_NODE_REPLICA_BATCH_H

#include "proto/entry.h"
#include "server/node/flow/backlog.h"
#include "server/node/flow/write_order.h"
#include "server/node/replica/state.h"

/* One batch under construction: first the sizes are summed up, then the bytes are written. */
struct batch {
    struct raft_entry entries[NODE_BATCH_ENTRIES_MAX];
    struct entry_header headers[NODE_BATCH_ENTRIES_MAX];
    struct slice payloads[NODE_BATCH_ENTRIES_MAX];
    struct waiting_write writes[NODE_BATCH_ENTRIES_MAX]; /* if it was gathered */
    uint32_t count;
    uint32_t count_max;
    size_t bytes;
    struct raft_pos first; /* position that Raft will give the first entry */
    uint64_t wall_ms;
    struct backlog_cost cost;
    uint64_t store_bytes;         /* when it was gathered */
    struct raft_config_at config; /* the batch's only entry, if that is a configuration */
};

/* Begins an empty batch, and returns it. The position and time of its entries are set now, since
 * the entries' sizes depend on them. */
struct batch *batch_begin(struct node *node, struct batch *b);

/* Whether the batch, and Raft, would take this command too. Ask before adding one: a batch that
 * Raft refuses would be encoded again in every turn. */
bool batch_has_room(const struct node *node, const struct batch *b, enum write_priority priority,
                    struct entry_header header, struct slice payload);

void batch_add(struct batch *b, struct entry_header header, struct slice payload);

/* False: Raft has refused it or memory is short, and nothing was proposed. */
bool batch_propose(struct node *node, struct batch *b);

#endif

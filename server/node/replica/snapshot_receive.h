/* snapshot_receive.h: receives a snapshot from a leader, one at a time, into a new environment
 * beside the store. When it is complete, snapshot_install.h takes over (GATE_INSTALL_WAITS). */
#ifndef SERVER_NODE_REPLICA_SNAPSHOT_RECEIVE_H
#define SERVER_NODE_REPLICA_SNAPSHOT_RECEIVE_H

#include "rpc/peer/peer.h"
#include "server/node/replica/module.h"
#include "storage/snapshot/sink.h"

struct node_received {
    uint64_t member; /* the sender */
    uint64_t id;
    struct raft_pos pos;
    const struct snapshot_meta *meta; /* set once the snapshot is complete */
};

void node_on_snapshot_chunk(void *owner, uint64_t member, const struct peer_snapshot_chunk *chunk);

/* Valid while GATE_INSTALL_WAITS or GATE_INSTALL is busy. */
struct node_received node_snapshot_received(const struct node *node);
/* keep: leaves a complete snapshot on the disk, since the journal may refer to it. */
void node_snapshot_receive_end(struct node *node, bool keep);

/* The log already contains the position, or it is committed here. */
bool node_snapshot_is_needless(const struct node *node, struct raft_pos pos);

/* Chunks received so far. 0: no snapshot is being received. */
uint64_t node_snapshot_receive_chunks(const struct node *node);

extern const struct node_module node_snapshot_receive_module;

#endif

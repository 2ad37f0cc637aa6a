/* snapshot_receive.h: receives one snapshot at a time from the leader, into a new LMDB environment
 * next to the store. Once complete, it is passed to snapshot_install.h (WORK_INSTALL_WAITS). */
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

/* Valid while WORK_INSTALL_WAITS or WORK_INSTALL is busy. */
struct node_received node_snapshot_received(const struct node *node);
/* `keep` leaves a complete snapshot on disk, since the journal may refer to it. */
void node_snapshot_receive_end(struct node *node, bool keep);

/* Whether the position is already in the log or committed locally. */
bool node_snapshot_is_obsolete(const struct node *node, struct raft_pos pos);

/* Returns the number of chunks received so far, or 0 if no snapshot is being received. */
uint64_t node_snapshot_receive_chunks(const struct node *node);
bool node_snapshot_receive_is_merging(const struct node *node);

extern const struct node_module node_snapshot_receive_module;

#endif

/* suspension.h: the node's side of a suspension (server/node/suspend.h). */
#ifndef SERVER_NODE_REPLICA_SUSPENSION_H
#define SERVER_NODE_REPLICA_SUSPENSION_H

#include "raft/raft.h"
#include "server/node/suspend.h"

/* Whether this member is a leader that must make clients wait now. */
bool node_is_suspended(const struct node *node);

/* Returns true if the message is a ReadIndex request that must not reach Raft yet. */
bool node_suspension_holds(struct node *node, const struct raft_msg *msg);

/* Passes the held requests to Raft. Call it only when the node is not suspended. */
void node_suspension_release(struct node *node);

#endif

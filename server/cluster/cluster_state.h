/* cluster_state.h: the state of all members, as seen by the leader or another node. */
#ifndef SERVER_CLUSTER_CLUSTER_STATE_H
#define SERVER_CLUSTER_CLUSTER_STATE_H

#include "base/arena.h"
#include "operations.pb-c.h"

struct node;

/* Packs a holdfastpb.ClusterStateResponse, without its header, into the arena. Only a leader
 * knows the progress of the members. Returns false if the arena is full. */
bool node_cluster_state_pack(const struct node *node, struct arena *a, struct slice *ret_bytes);

/* Returns what this node knows, without its host and revision, or NULL if the arena is
 * full. Works on any node. Valid until the node next runs. */
Holdfastpb__NodeView *node_view(const struct node *node, struct arena *a);

#endif

/* cluster_state.h: the state of all members, as seen by the leader. */
#ifndef SERVER_CLUSTER_CLUSTER_STATE_H
#define SERVER_CLUSTER_CLUSTER_STATE_H

#include "base/arena.h"

struct node;

/* Packs a holdfastpb.ClusterStateResponse, without its header, into the arena. Leader only. Returns
 * false if the arena is full. */
bool node_cluster_state_pack(const struct node *node, struct arena *a, struct slice *ret_bytes);

#endif

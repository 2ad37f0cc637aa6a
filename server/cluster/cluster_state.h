/* cluster_state.h: the state of all members, as their leader sees it. */
#ifndef SERVER_CLUSTER_CLUSTER_STATE_H
#define SERVER_CLUSTER_CLUSTER_STATE_H

#include "base/arena.h"

struct node;

/* Leader only: packs a holdfastpb.ClusterStateResponse, without its header, into the arena. False:
 * the arena is full. */
bool node_cluster_state_pack(const struct node *node, struct arena *a, struct slice *ret_bytes);

#endif

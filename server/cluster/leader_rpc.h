/* leader_rpc.h: questions that members ask their leader (node_call_leader), and its answers. */
#ifndef SERVER_CLUSTER_LEADER_RPC_H
#define SERVER_CLUSTER_LEADER_RPC_H

#include "rpc/peer/peer.h"
#include "server/node/replica/module.h"

void node_on_rpc(void *owner, uint64_t member, const struct peer_ask *ask);
void node_on_answer(void *owner, uint64_t member, const struct peer_answer *answer);

/* Another member reports that this one was removed, which answers the requests for that removal.
 * Returns whether there were any. */
bool node_rpc_on_removed(struct node *node);

extern const struct node_module node_rpc_part;

#endif

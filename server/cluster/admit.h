/* admit.h: answers processes that are not members yet and ask which member they are to be
 * (rpc/peer/join.h). */
#ifndef SERVER_CLUSTER_ADMIT_H
#define SERVER_CLUSTER_ADMIT_H

#include "rpc/peer/peer.h"
#include "server/node/replica/module.h"

void node_on_join(void *owner, const struct peer_join_query *query,
                  struct peer_join_answer *ret_answer);

extern const struct node_module node_admit_part;

#endif

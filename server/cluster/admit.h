/* admit.h: answers processes that are not members yet and ask which member they are to be
 * (rpc/peer/join.h). */
#ifndef SERVER_CLUSTER_ADMIT_H
#define SERVER_CLUSTER_ADMIT_H

#include "rpc/peer/peer.h"
#include "server/node/node.h"
#include "server/node/replica/module.h"

void node_on_join(void *owner, const struct peer_join_query *query,
                  struct peer_join_response *ret_answer);

/* Another standby of this group founds a cluster, and calls this one to it. */
struct node_call {
    uint64_t first_term; /* 0: nobody has called */
    struct promotion_point point;
    bool raises; /* revisions begin higher */
};
const struct node_call *node_call(const struct node *node); /* that with the highest term */

extern const struct node_module node_admit_module;

#endif

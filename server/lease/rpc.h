/* rpc.h: questions to the leases' clock on their way to the leader (lease.h). */
#ifndef SERVER_LEASE_RPC_H
#define SERVER_LEASE_RPC_H

#include "rpc/peer/peer.h"
#include "server/node/replica/module.h"

/* peer_handlers */
void node_on_lease_rpc(void *owner, uint64_t member, const struct peer_lease_rpc *ask);
void node_on_lease_answer(void *owner, uint64_t member, const struct peer_lease_answer *answer);

extern const struct node_module node_lease_rpc_part;

#endif

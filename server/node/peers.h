/* peers.h: passes what comes over the links to other members to the part that it concerns. */
#ifndef SERVER_NODE_PEERS_H
#define SERVER_NODE_PEERS_H

#include "base/error.h"
#include "rpc/peer/observe.h"
#include "server/node/exit_code.h"

struct node;

/* Listens and dials, as the last step of the start. */
enum exit_code node_peers_begin(struct node *node, struct error *error);

/* As peer_net_observe, until the node is closed. */
void node_peers_observe(struct node *node, peer_observer_fn *fn, void *owner);

#endif

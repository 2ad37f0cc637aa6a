/* peers.h: dispatches events from the peer links to the modules that handle them. */
#ifndef SERVER_NODE_PEERS_H
#define SERVER_NODE_PEERS_H

#include "base/error.h"
#include "base/exit_code.h"
#include "rpc/peer/observe.h"

struct node;

/* Starts listening and connects to the other members. This is the last step of startup. */
enum exit_code node_peers_begin(struct node *node, struct error *error);

/* Like peer_net_observe; valid until the node is closed. */
void node_peers_observe(struct node *node, peer_observer_fn *fn, void *owner);

/* Whether the repository has yet to confirm, or has denied, that this is the current cluster. */
bool node_succession_is_undecided(const struct node *node);

/* Returns NULL, or the reason for refusing a Hello whose sender this cluster has removed. */
const char *node_refusal_if_removed(struct node *node, const struct peer_hello *hello,
                                    enum peer_rejection *ret_why);

#endif

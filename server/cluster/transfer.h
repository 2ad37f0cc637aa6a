/* transfer.h: hands leadership over: on request (node_transfer), and before this node stops. */
#ifndef SERVER_CLUSTER_TRANSFER_H
#define SERVER_CLUSTER_TRANSFER_H

#include "server/node/replica/module.h"

/* `then` runs when another member leads or an election time-out is over, but never inside this
 * call. */
void node_transfer_leave(struct node *node, void (*then)(struct node *node));

extern const struct node_module node_transfer_part;

#endif

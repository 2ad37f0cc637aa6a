/* forming.h: bootstraps a cluster from blank data directories (I7a), by executing the decisions of
 * server/members/bootstrap.h. */
#ifndef SERVER_CLUSTER_FORMING_H
#define SERVER_CLUSTER_FORMING_H

#include "server/node/replica/module.h"

bool node_is_bootstrapped(const struct node *node);

extern const struct node_module node_forming_module;

#endif

/* forming.h: carries out what server/members/formation.h decides: how blank disks become a cluster
 * (I7a). */
#ifndef SERVER_CLUSTER_FORMING_H
#define SERVER_CLUSTER_FORMING_H

#include "server/node/replica/module.h"

bool node_forming_is_over(const struct node *node);

extern const struct node_module node_forming_module;

#endif

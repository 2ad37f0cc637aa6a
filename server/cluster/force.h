/* force.h: --force-new-cluster: this member goes on alone after the quorum was lost for good. */
#ifndef SERVER_CLUSTER_FORCE_H
#define SERVER_CLUSTER_FORCE_H

#include "base/assert.h"
#include "server/node/replica/module.h"

/* Stops a founder from taking part in its cluster, until it restarts. False: too late, it has an
 * entry of that cluster, which may count for a quorum. */
bool node_force_withdraw(struct node *node) MUST_USE;

extern const struct node_module node_force_module;
/* Holds back proposals until the new cluster is recorded. It has its own place in the list. */
extern const struct node_module node_force_hold_module;

#endif

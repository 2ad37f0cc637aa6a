/* force.h: --force-new-cluster, which lets this member continue alone after a permanent loss of
 * quorum. */
#ifndef SERVER_CLUSTER_FORCE_H
#define SERVER_CLUSTER_FORCE_H

#include "base/assert.h"
#include "server/node/replica/module.h"

/* Withdraws a promoted standby from its new cluster until it restarts. Returns false if it is too
 * late, because the node already has an entry of that cluster that may count towards a quorum. */
bool node_force_withdraw(struct node *node) MUST_USE;

/* With start_mode.rolls_forward, the node only accepts entries from node_follow until one of these
 * is called, once. The first forms the cluster, and the second stops the node. */
void node_force_proceed(struct node *node);
void node_force_refuse(struct node *node, const char *why);

extern const struct node_module node_force_module;
/* Holds back proposals until the new cluster is recorded. This is a separate module so that it can
 * be ordered separately. */
extern const struct node_module node_force_block_module;

#endif

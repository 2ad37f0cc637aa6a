/* join.h: records the incarnation of a newly added member (I7a), which is one step of a join
 * (server/daemon/join.c). */
#ifndef SERVER_CLUSTER_JOIN_H
#define SERVER_CLUSTER_JOIN_H

#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* Fills in a member's incarnation from its Hello, unless it is already known. */
void node_join_set_incarnation(const struct node *node, struct membership_member *member);

extern const struct node_module node_join_module;

#endif

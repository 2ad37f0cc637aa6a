/* join.h: which disk an added member has (I7a). */
#ifndef SERVER_CLUSTER_JOIN_H
#define SERVER_CLUSTER_JOIN_H

#include "server/members/membership.h"
#include "server/node/replica/module.h"

/* Fills in the disk that has said Hello for a member, unless it is known already. */
void node_join_fill(const struct node *node, struct membership_member *member);

extern const struct node_module node_join_module;

#endif

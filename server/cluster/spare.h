/* spare.h: processes that wait to replace a lost member, and the leader that lets one in
 * (--replace-after). */
#ifndef SERVER_CLUSTER_SPARE_H
#define SERVER_CLUSTER_SPARE_H

#include "server/members/membership.h"
#include "server/node/replica/module.h"

/* Offers a spare to the leader. The offer has to be repeated, since a spare that is not heard of
 * for a while is forgotten. The id is the one that the spare would have as a member. All data is
 * copied. */
void node_spare_offer(struct node *node, const struct membership_member *spare);

extern const struct node_module node_spare_module;

#endif

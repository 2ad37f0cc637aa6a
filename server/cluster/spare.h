/* spare.h: tracks spares on the leader, and uses them to replace failed members
 * (--replace-after). */
#ifndef SERVER_CLUSTER_SPARE_H
#define SERVER_CLUSTER_SPARE_H

#include "server/members/membership.h"
#include "server/node/replica/module.h"

/* Registers a spare with the leader. The offer expires unless it is repeated. The spare's ID is the
 * one that it would have as a member. All data is copied. */
void node_spare_offer(struct node *node, const struct membership_member *spare);

/* Returns the unused spares that this leader has recently heard from, as if they were members.
 * Borrowed until the next event. */
const struct membership *node_spares(const struct node *node);

extern const struct node_module node_spare_module;

#endif

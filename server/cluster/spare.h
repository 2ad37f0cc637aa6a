/* spare.h: tracks spares on the leader, and uses them to replace failed members
 * (--replace-after). Also rolls back the replacements and joins that do not complete. */
#ifndef SERVER_CLUSTER_SPARE_H
#define SERVER_CLUSTER_SPARE_H

#include "server/node/replica/module.h"
#include "state/members/membership.h"

/* How long a self-joined learner may be silent or stalled without --replace-after, in election
 * timeouts. It is in nobody's way meanwhile, so this allows for a reboot. */
enum { SPARE_JOIN_TIMEOUTS = 300 };

/* Registers a spare with the leader. The offer expires unless it is repeated. The spare's ID is the
 * one that it would have as a member. All data is copied. */
void node_spare_offer(struct node *node, const struct membership_member *spare);

/* Returns the unused spares that this leader has recently heard from, as if they were members.
 * Borrowed until the next event. */
const struct membership *node_spares(const struct node *node);

extern const struct node_module node_spare_module;

#endif

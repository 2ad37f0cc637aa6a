/* prefer.h: transfers leadership to the preferred member (--leader-priority), and away from a
 * member in maintenance. */
#ifndef SERVER_CLUSTER_PREFER_H
#define SERVER_CLUSTER_PREFER_H

#include "server/members/membership.h"
#include "server/node/replica/module.h"

/* On the leader: whether this is another voter that is healthy and not in maintenance. Its
 * state must not differ from the leader's either, unless that is the one in doubt. */
bool node_prefer_is_eligible(const struct node *node, const struct membership_member *member);

/* A further condition for leading by priority. It is polled twice a second for each healthy member
 * that outranks the leader, but does not hold up a leader in maintenance. */
typedef bool node_prefer_condition_fn(void *owner, uint64_t member);
void node_prefer_set_condition(struct node *node, node_prefer_condition_fn *fn,
                               void *owner); /* NULL: none */

extern const struct node_module node_prefer_module;

#endif

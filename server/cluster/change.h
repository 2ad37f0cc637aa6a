/* change.h: changes of the membership, one at a time, by the leader (node_change_members). */
#ifndef SERVER_CLUSTER_CHANGE_H
#define SERVER_CLUSTER_CHANGE_H

#include "server/node/replica/module.h"

/* Called in each turn, before proposals. When it is possible, a leader proposes the change, or the
 * end of a joint configuration. True: proposals wait for that. */
bool node_change_advance(struct node *node);

extern const struct node_module node_change_part;

#endif

/* blank.h: a blank member looks for an earlier history of its cluster before it bootstraps one.
 *
 * It asks the first repository, if it has one. If it is the only initial member, it also listens
 * for members that were added later, whose addresses it cannot know. Until then it announces no
 * disks (server/members/bootstrap.h), so no cluster can form with it, and any history that it finds
 * is one that this disk does not belong to.
 *
 * If the repository has a history that --start-over does not name, the node fails with
 * EXIT_CODE_BLANK_DISK. So it does if a peer has one (conflict.h), even while it is still waiting
 * for the repository.
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_BLANK_H
#define SERVER_CLUSTER_BLANK_H

#include "server/node/replica/module.h"

bool node_blank_awaits_repository(const struct node *node);

/* Reports the cluster's current history in the repository; its ID is 0 if there is none. */
void node_blank_on_repository(struct node *node, struct peer_history current);

extern const struct node_module node_blank_module;

#endif

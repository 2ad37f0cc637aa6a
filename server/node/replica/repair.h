/* repair.h: handles damage found at run time, and completes a repair that recover.c started
 * (I7). */
#ifndef SERVER_NODE_REPLICA_REPAIR_H
#define SERVER_NODE_REPLICA_REPAIR_H

#include "server/node/replica/module.h"

/* Stops the node because a row of the store is damaged, and marks it so that the next start copies
 * all data from the other members. Without other voters, it only stops. */
void node_fail_damaged(struct node *node, const char *what, const char *why);

/* Like node_fail_damaged, for a store that holds entries of a previous cluster that the current one
 * lacks. */
void node_fail_diverged(struct node *node);

/* Whether the node may have lost entries that it acknowledged, and so must not vote. */
bool node_repair_is_needed(const struct node *node);

/* Call once Raft has recovered all data. Removes the data that was set aside, then the marker, and
 * then notifies Raft. */
void node_repair_on_caught_up(struct node *node);

/* Whether a job is writing or removing the marker. */
bool node_repair_is_saving(const struct node *node);

extern const struct node_module node_repair_module;

#endif

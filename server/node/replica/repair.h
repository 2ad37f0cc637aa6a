/* repair.h: damage that is found while the node runs, and the end of a repair (I7; recover.c begins
 * the repair). */
#ifndef SERVER_NODE_REPLICA_REPAIR_H
#define SERVER_NODE_REPLICA_REPAIR_H

#include "server/node/replica/module.h"

/* A row of the store is damaged. The node stops, and is marked so that its next start gets all data
 * from the other members. If there are no others, it just stops. */
void node_fail_damaged(struct node *node, const char *what, const char *why);

/* The store has what the cluster lacks, of one that this member has followed before. The same
 * follows. */
void node_fail_strayed(struct node *node);

/* Whether the node may have lost entries that it had confirmed, and so must not vote. */
bool node_repair_is_needed(const struct node *node);

/* Raft has all data back: removes what was set aside, then the mark, and then tells Raft. */
void node_repair_on_whole(struct node *node);

/* A job is writing or removing the mark. */
bool node_repair_is_saving(const struct node *node);

extern const struct node_module node_repair_module;

#endif

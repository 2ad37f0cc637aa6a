/* forming.h: bootstraps a cluster from blank data directories (I7a). forming.c has the steps. */
#ifndef SERVER_CLUSTER_FORMING_H
#define SERVER_CLUSTER_FORMING_H

#include "server/node/replica/module.h"
#include "state/members/bootstrap.h"

bool node_is_bootstrapped(const struct node *node);

/* Whether the data directory was created empty, and has never been allowed to vote or to
 * acknowledge an entry. Nothing is lost if it is discarded. */
bool node_is_blank(const struct node *node);

/* The state of the protocol. Borrowed; valid from the end of recovery until the node is freed. */
const struct bootstrap *node_bootstrap(const struct node *node);

/* Whether the node is blank, or has been added to a cluster but has received nothing from it. */
bool node_is_empty(const struct node *node);

/* Whether the disk was restored to the end of the archive, and has not been used since. */
bool node_is_unused_restore(const struct node *node);

/* Let a blank member take part in the bootstrap, or keep it from doing so (blank.h). */
void node_bootstrap_release(struct node *node);
void node_bootstrap_hold(struct node *node);
void node_bootstrap_allow_majority(struct node *node);

/* The history of this node's data. Unlike node_lineage, it is known before the log is replayed. */
struct peer_history node_history(const struct node *node);

extern const struct node_module node_forming_module;

#endif

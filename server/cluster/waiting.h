/* waiting.h: tells the operator why a member has no leader, and what would help.
 *
 * The same text goes to /readyz and, when it has changed or a minute has passed, to the log.
 *
 * Thread: the event loop. */
#ifndef SERVER_CLUSTER_WAITING_H
#define SERVER_CLUSTER_WAITING_H

#include "server/node/replica/module.h"

/* Returns false if nothing is missing, although an election may be in progress. */
bool node_waiting_describe(const struct node *node, struct error *ret_text);

extern const struct node_module node_waiting_module;

#endif

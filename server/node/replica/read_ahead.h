/* read_ahead.h: reads the pages that the next entries need before they are applied (I10).
 *
 * Only while pages are cold: see server/node/flow/read_ahead_window.h. The reads run as jobs while
 * the entries are on their way to the other members. */
#ifndef SERVER_NODE_REPLICA_READ_AHEAD_H
#define SERVER_NODE_REPLICA_READ_AHEAD_H

#include "server/node/replica/module.h"

/* Begins the jobs for entries that are new in the log. Call before committed entries are applied.
 */
void node_read_ahead_ahead(struct node *node);

/* The last entry that may be applied, up to `last`. */
uint64_t node_read_ahead_limit(const struct node *node, uint64_t last);

/* Notes how often the loop has waited for pages. Call at the end of a turn. */
void node_read_ahead_on_turn(struct node *node);

extern const struct node_module node_read_ahead_module;

#endif

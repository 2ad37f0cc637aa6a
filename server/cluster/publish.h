/* publish.h: tells the cluster this member's name and client URLs, until the log has them. */
#ifndef SERVER_CLUSTER_PUBLISH_H
#define SERVER_CLUSTER_PUBLISH_H

#include "server/node/replica/module.h"

/* Whether the log has had the name and URLs once, or cannot have them. */
bool node_publish_is_settled(const struct node *node);

extern const struct node_module node_publish_part;

#endif

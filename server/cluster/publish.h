/* publish.h: tells the cluster this member's name and client URLs, until the log has them. */
#ifndef SERVER_CLUSTER_PUBLISH_H
#define SERVER_CLUSTER_PUBLISH_H

#include "server/node/replica/module.h"

extern const struct node_module node_publish_module;

#endif

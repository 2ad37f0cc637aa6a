/* publish.h: publishes this member's name and client URLs, retrying until they are in the log. */
#ifndef SERVER_CLUSTER_PUBLISH_H
#define SERVER_CLUSTER_PUBLISH_H

#include "server/node/replica/module.h"

extern const struct node_module node_publish_module;

#endif

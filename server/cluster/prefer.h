/* prefer.h: transfers leadership to the preferred member (--leader-priority), and away from a
 * member in maintenance. */
#ifndef SERVER_CLUSTER_PREFER_H
#define SERVER_CLUSTER_PREFER_H

#include "server/node/replica/module.h"

extern const struct node_module node_prefer_module;

#endif

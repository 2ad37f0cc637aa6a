/* promote.h: gives learners that are to become voters their vote when they have caught up. */
#ifndef SERVER_CLUSTER_PROMOTE_H
#define SERVER_CLUSTER_PROMOTE_H

#include "server/node/replica/module.h"

extern const struct node_module node_promote_module;

#endif

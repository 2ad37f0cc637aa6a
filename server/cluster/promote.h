/* promote.h: automatically promotes learners that are meant to become voters, once they catch
 * up. */
#ifndef SERVER_CLUSTER_PROMOTE_H
#define SERVER_CLUSTER_PROMOTE_H

#include "server/node/replica/module.h"

extern const struct node_module node_promote_module;

#endif

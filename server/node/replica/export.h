/* export.h: snapshot files for clients. Each waits for the flush that brings all of its data to the
 * disk. */
#ifndef SERVER_NODE_REPLICA_EXPORT_H
#define SERVER_NODE_REPLICA_EXPORT_H

#include "server/node/replica/module.h"

extern const struct node_module node_export_module;

#endif

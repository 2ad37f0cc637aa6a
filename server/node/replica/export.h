/* export.h: snapshot exports for clients. Each waits until all of its data has been flushed.
 * The module also drives the pins of streamed ranges (read_pin.h). */
#ifndef SERVER_NODE_REPLICA_EXPORT_H
#define SERVER_NODE_REPLICA_EXPORT_H

#include "server/node/replica/module.h"

extern const struct node_module node_export_module;

#endif

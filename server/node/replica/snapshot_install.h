/* snapshot_install.h: replaces the state with a received snapshot. */
#ifndef SERVER_NODE_REPLICA_SNAPSHOT_INSTALL_H
#define SERVER_NODE_REPLICA_SNAPSHOT_INSTALL_H

#include "server/node/replica/module.h"

/* Whether the journal has been reset and a job is switching to the new store. */
bool node_snapshot_is_switching(const struct node *node);

/* Whether jobs are still reading the old store, possibly for requests that have already ended. */
bool node_snapshot_old_store_is_read(const struct node *node);

extern const struct node_module node_snapshot_install_module;

#endif

/* snapshot_install.h: replaces the state with a received snapshot. */
#ifndef SERVER_NODE_REPLICA_SNAPSHOT_INSTALL_H
#define SERVER_NODE_REPLICA_SNAPSHOT_INSTALL_H

#include "server/node/replica/module.h"

/* The journal has been reset, and a job is replacing the store with the new environment. */
bool node_snapshot_install_switches(const struct node *node);

/* The old store is still read, by jobs whose calls may be over. */
bool node_snapshot_old_store_is_read(const struct node *node);

extern const struct node_module node_snapshot_install_module;

#endif

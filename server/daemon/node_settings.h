/* node_settings.h: translates the flags and sizes into the options of a node.
 *
 * Pure. The result borrows whatever `d` points to. */
#ifndef SERVER_DAEMON_NODE_SETTINGS_H
#define SERVER_DAEMON_NODE_SETTINGS_H

#include "server/daemon/daemon.h"

/* Leaves out what the daemon has to look up: paths, addresses, TLS and the initial cluster. */
struct node_options node_settings_of(const struct daemon_options *d);

#endif

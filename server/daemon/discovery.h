/* discovery.h: discovers the initial cluster through DNS (etcd's --discovery-srv).
 *
 * Thread: any. Blocks, so call it before the event loop runs. */
#ifndef SERVER_DAEMON_DISCOVERY_H
#define SERVER_DAEMON_DISCOVERY_H

#include "base/error.h"
#include "server/daemon/options.h"

enum { DISCOVERY_TEXT_BYTES_MAX = 16 << 10 };

/* Looks up the etcd-server SRV records and writes the equivalent of --initial-cluster. The record
 * with one of this member's addresses gets its name; the others are numbered, as in etcd. */
bool discovery_initial_cluster(const struct options *options, char text[DISCOVERY_TEXT_BYTES_MAX],
                               struct error *error) MUST_USE;

#endif

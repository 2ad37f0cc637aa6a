/* discovery.h: the initial cluster from DNS (etcd: --discovery-srv).
 *
 * Blocking, before the loop runs. Thread: any. */
#ifndef SERVER_DAEMON_DISCOVERY_H
#define SERVER_DAEMON_DISCOVERY_H

#include "base/error.h"
#include "server/daemon/options.h"

enum { DISCOVERY_TEXT_BYTES_MAX = 16 << 10 };

/* Looks up the records of etcd-server, and writes the equivalent of --initial-cluster. The member
 * whose address is one of our own gets our name; the others are numbered, as in etcd. */
bool discovery_initial_cluster(const struct options *options, char text[DISCOVERY_TEXT_BYTES_MAX],
                               struct error *error) MUST_USE;

#endif

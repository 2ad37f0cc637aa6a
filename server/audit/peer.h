/* peer.h: audit records for joins and other requests on the peer port (rpc/peer/observe.h).
 *
 * Thread: the event loop.
 * Bounds: one line per event; refusals are rate-limited. */
#ifndef SERVER_AUDIT_PEER_H
#define SERVER_AUDIT_PEER_H

#include "rpc/peer/observe.h"
#include "server/audit/audit.h"

bool audit_add_peer(struct audit *a, const struct peer_event *event, uint64_t wall_ms);

#endif

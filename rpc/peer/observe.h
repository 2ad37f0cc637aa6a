/* observe.h: reports requests from non-members on the peer port, for the audit log.
 *
 * It reports joins, the first log query on a connection, and any request that fails authentication.
 * Joining processes and spares poll, so requests with the same sender, content and outcome are
 * reported only once per PEER_OBSERVE_REPEAT_MS.
 *
 * Owner:    the net. An event and its strings are valid during the callback.
 * Thread:   the event loop.
 * Bounds:   the last PEER_OBSERVE_RECENT requests are remembered; older ones are reported again. */
#ifndef RPC_PEER_OBSERVE_H
#define RPC_PEER_OBSERVE_H

#include <protobuf-c/protobuf-c.h>

#include "rpc/peer/peer.h"

enum { PEER_OBSERVE_REPEAT_MS = 600000, PEER_OBSERVE_RECENT = 32 };

enum peer_outcome {
    PEER_OUTCOME_ACCEPTED,
    PEER_OUTCOME_PENDING, /* the sender is being added, or is waiting as a spare */
    PEER_OUTCOME_REFUSED,
    PEER_OUTCOME_UNAUTHENTICATED,
};

struct peer_event {
    const char *method; /* "Hello", "Join", "Spare", "Promote" or "ReadLog" */
    const ProtobufCMessage *request;
    const struct io_addr *from;
    const char *user; /* the common name in the sender's certificate, or "" */
    enum peer_outcome outcome;
};

/* Returns false if the event was not recorded, so that its next occurrence is reported too. */
typedef bool peer_observer_fn(void *owner, const struct peer_event *event);

/* Sets the event handler, which must not call back into the net. */
void peer_net_observe(struct peer_net *net, peer_observer_fn *fn, void *owner);

#endif

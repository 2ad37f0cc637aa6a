/* observe.h: reports what processes other than members request at the peer port, for the audit log.
 *
 * Reported are joins, the first log query of a connection, and any request that fails
 * authentication. Joining processes and spares poll, so a request with the same sender, content and
 * outcome is reported once in PEER_OBSERVE_REPEAT_MS.
 *
 * Owner:    the net. An event and its texts are valid during the callback.
 * Thread:   the loop's.
 * Bounds:   the last PEER_OBSERVE_RECENT requests are remembered; older ones are reported again. */
#ifndef RPC_PEER_OBSERVE_H
#define RPC_PEER_OBSERVE_H

#include <protobuf-c/protobuf-c.h>

#include "rpc/peer/peer.h"

enum { PEER_OBSERVE_REPEAT_MS = 600000, PEER_OBSERVE_RECENT = 32 };

enum peer_outcome {
    PEER_OUTCOME_ACCEPTED,
    PEER_OUTCOME_PENDING, /* not yet: it is being added, or waits as a spare */
    PEER_OUTCOME_REFUSED,
    PEER_OUTCOME_UNAUTHENTICATED,
};

struct peer_event {
    const char *method; /* "Hello", "Join", "Spare", "Promote" or "ReadLog" */
    const ProtobufCMessage *request;
    const struct io_addr *from;
    const char *user; /* the common name of its certificate; "": none */
    enum peer_outcome outcome;
};

/* False: the event was not recorded, so its next repetition is reported too. */
typedef bool peer_observer_fn(void *owner, const struct peer_event *event);

/* From now on `fn` gets the events. It must not call the net. */
void peer_net_observe(struct peer_net *net, peer_observer_fn *fn, void *owner);

#endif

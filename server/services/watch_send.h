/* watch_send.h: puts the events for one watch into responses.
 *
 * One revision can have hundreds of MiB of events, which take several turns to copy (I10).
 * Owner:    the caller. The call and the events must stay valid while a copy is under way.
 * Thread:   the loop's. */
#ifndef SERVER_SERVICES_WATCH_SEND_H
#define SERVER_SERVICES_WATCH_SEND_H

#include "server/api/call.h"
#include "server/watch/hub.h"

struct watch_response {
    struct api_call *call;
    Etcdserverpb__ResponseHeader header;
    int64_t watch_id;
    struct hub_event *const *events;
    size_t count;
    size_t fragment_bytes; /* SIZE_MAX: all events go into one response */
};

struct watch_copy {
    struct watch_response batch; /* call is NULL while no copy is under way */
    size_t next;                 /* event */
    size_t fragment_end;         /* the first event of the next response */
    size_t written_bytes;
};

/* Sends the batch, or begins a copy if it is large. No copy may be under way. Returns the size of
 * the responses, or 0 if there is no room for them. */
size_t watch_send(const struct watch_response *batch, struct watch_copy *copy);

/* Copies one slice. True: the copy is complete, and the responses are on their way. */
bool watch_copy_advance(struct watch_copy *copy);

#endif

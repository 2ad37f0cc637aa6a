/* watch_large.h: sends one watch the events of a revision that is too large for the hub, from the
 * store and at the client's pace, as range_stream.c does for ranges. While memory is scarce, the
 * same goes for a revision that the client cannot accept at once (grpc_call_pace_bytes). The parts
 * are then small and may split an event, so that a paused client holds next to nothing.
 *
 * If the watch accepts fragments, each part or split event is one. Otherwise the parts make up a
 * single message, whose size is measured along with the first. Either way, the stream must send
 * nothing else until the last part is queued. Between parts, only the revision is pinned
 * (read_pin.h).
 *
 * Owner:    the watch stream, which keeps the range valid and calls watch_large_end.
 * Thread:   the event loop; jobs read the parts (long_read.h).
 * Bounds:   one part at a time. A JSON client without fragments gets the message in one piece, so
 *           that must fit in the memory for responses. */
#ifndef SERVER_SERVICES_WATCH_LARGE_H
#define SERVER_SERVICES_WATCH_LARGE_H

#include "server/api/long_read.h"
#include "server/node/replica/read_pin.h"
#include "server/watch/hub.h"
#include "server/watch/revision.h"

struct watch_large {
    struct long_read read;               /* the caller sets only `call` */
    Etcdserverpb__ResponseHeader header; /* of the responses, with the revision to send */
    const struct hub *hub;
    int64_t watch_id;
    const struct key_range *range;
    uint32_t kind;
    bool fragments;
    uint64_t auth_epoch;
    /* A part was queued, or else the error says why not. ETCD_E_COMPACTED and
     * ETCD_E_PERMISSION_DENIED concern only this watch, and any other must end the stream. */
    void (*on_part)(void *owner, enum etcd_error error);
    /* There is memory now for a part that had to wait. */
    void (*on_memory)(void *owner, struct api_call *call);
    /* The outcome; initially zero. */
    bool is_complete;
    int64_t compact_revision; /* with ETCD_E_COMPACTED: where the client may resume */
    /* Internal. */
    struct read_pin pin;
    int64_t history_start;   /* the compact revision when the first part was read */
    struct kv_revision next; /* zero: nothing has been sent */
    size_t next_offset;
    uint64_t sent_bytes;
    uint64_t missing_bytes; /* of the message that is being sent in parts */
    uint64_t whole_bytes;   /* of a message that has to be sent in one piece, once measured */
};

/* Reads and sends the next part. The stream's queue must be empty. Leads to one of the callbacks,
 * which get the owner from api_call_on_cancel, unless the call ends first. */
void watch_large_advance(struct watch_large *large);

/* Call after the last part, after an error, or when the call is cancelled. */
void watch_large_end(struct watch_large *large);

#endif

/* large_response.h: responses that are too large to pack on the event loop (I10).
 *
 * A job packs the response and frees the arena that it was built in.
 *
 * Thread:   the event loop.
 * Bounds:   the arenas of all clients together are limited to response_bytes_max (I8). */
#ifndef SERVER_API_LARGE_RESPONSE_H
#define SERVER_API_LARGE_RESPONSE_H

#include "base/arena.h"
#include "server/api/call.h"

/* Finishes the call with the response, which must be entirely in `arena`, and takes ownership of
 * the arena. Returns false, with no effect, if there is no capacity for another job; the caller
 * then packs the response on the loop. */
bool api_reply_large(struct api_call *call, const ProtobufCMessage *response,
                     const struct arena *arena) MUST_USE;

#endif

/* large_response.h: a response that would take long to pack on the loop (I10).
 *
 * A job packs it, and frees the memory that it was built in.
 * Thread:   the loop's.
 * Bounds:   response_bytes_max of the API for the arenas of all clients together (I8). */
#ifndef SERVER_API_LARGE_RESPONSE_H
#define SERVER_API_LARGE_RESPONSE_H

#include "base/arena.h"
#include "server/api/call.h"

/* Ends the call with the response, which is in the arena as a whole, and takes over the arena.
 * False: there is no room for another job, and nothing has changed; pack it on the loop. */
bool api_reply_large(struct api_call *call, const ProtobufCMessage *response,
                     const struct arena *arena) MUST_USE;

#endif

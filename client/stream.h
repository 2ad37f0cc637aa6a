/* stream.h: a streaming call on its own connection.
 *
 * Owner:    the caller. Closing the stream cancels a call in progress. The client is needed only to
 *           open it.
 * Thread:   one at a time.
 * Bounds:   buffers one message of up to receive_bytes_max; later ones wait in the socket.
 * Errors:   in struct client_error, as for a unary call, once the stream has ended. */
#ifndef CLIENT_STREAM_H
#define CLIENT_STREAM_H

#include "base/assert.h"
#include "client/client.h"

struct client_stream;

enum client_stream_event {
    CLIENT_STREAM_MESSAGE,
    CLIENT_STREAM_TIMEOUT, /* no message arrived by the deadline */
    CLIENT_STREAM_ENDED,   /* see the error; GRPC_OK: the stream ended normally */
};

/* Connects using the client's timeouts and endpoints. The stream itself has no deadline. */
bool client_stream_open(struct client *c, const struct client_method *method,
                        struct client_stream **ret_stream, struct client_error *ret_error) MUST_USE;

void client_stream_close(struct client_stream *s); /* accepts NULL */

/* Sends a message; is_last closes the request. Returns false if the stream has ended or if out of
 * memory; client_stream_next tells which. */
bool client_stream_send(struct client_stream *s, const ProtobufCMessage *message, bool is_last);

/* Waits for the next response, indefinitely if deadline_ms is UINT64_MAX. The response belongs to
 * the caller, as with client_call. If the server hangs, the stream ends with UNAVAILABLE,
 * provided that the caller waits indefinitely, or calls this every second or so. */
enum client_stream_event client_stream_next(struct client_stream *s, uint64_t deadline_ms,
                                            ProtobufCMessage **ret_response,
                                            struct client_error *ret_error);

/* Returns the socket, for polling. Messages may already be buffered, so before polling, call
 * client_stream_next with deadline 0 until it returns CLIENT_STREAM_TIMEOUT. */
int client_stream_fd(const struct client_stream *s);

#endif

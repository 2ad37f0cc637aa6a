/* stream.h: a call with many messages each way, on its own connection.
 *
 * Owner:    the caller closes it, which cancels a call that has not ended. The client is needed
 *           only to open it.
 * Thread:   one at a time.
 * Bounds:   one message of the client's receive_bytes_max; later ones wait in the socket.
 * Errors:   as for a call, in struct client_error, once the stream has ended. */
#ifndef TOOLS_CLIENT_STREAM_H
#define TOOLS_CLIENT_STREAM_H

#include "base/assert.h"
#include "tools/client/client.h"

struct client_stream;

enum client_stream_event {
    CLIENT_STREAM_MESSAGE,
    CLIENT_STREAM_QUIET, /* no message came by the deadline */
    CLIENT_STREAM_ENDED, /* the error says why; GRPC_OK: the stream ended normally */
};

/* Connects with the client's time-outs and endpoints. The stream itself has no deadline. */
bool client_stream_open(struct client *c, const struct client_method *method,
                        struct client_stream **ret_stream, struct client_error *ret_error) MUST_USE;

void client_stream_close(struct client_stream *s); /* NULL is fine */

/* is_last: nothing more will be sent. False: the stream has ended, or out of memory;
 * client_stream_next says which. */
bool client_stream_send(struct client_stream *s, const ProtobufCMessage *message, bool is_last);

/* The response belongs to the caller, as with client_call. deadline_ms UINT64_MAX: waits without
 * limit. */
enum client_stream_event client_stream_next(struct client_stream *s, uint64_t deadline_ms,
                                            ProtobufCMessage **ret_response,
                                            struct client_error *ret_error);

/* The socket, for polling it together with others. Messages may already have been read from it. So
 * before polling, call client_stream_next with deadline 0 until it returns CLIENT_STREAM_QUIET. */
int client_stream_fd(const struct client_stream *s);

#endif

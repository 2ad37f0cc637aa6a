/* h2.h: one HTTP/2 connection (nghttp2 over a non-blocking socket) and one call on it at a time.
 *
 * client_h2_call makes a call with one message each way. For a stream, call client_h2_begin, then
 * send and receive in any order, then client_h2_finish, which gives the status. Closing the
 * connection cancels the stream.
 *
 * Owner:    the client. The bytes of a request are copied. The bytes of a response belong to the
 *           connection until the next receive or call.
 * Thread:   the client's. Every function returns by the deadline it is given.
 * Bounds:   a message larger than receive_bytes_max ends the call.
 * Errors:   a status and text as in client.h, and whether the server can have seen the request. */
#ifndef TOOLS_CLIENT_H2_H
#define TOOLS_CLIENT_H2_H

#include "base/slice.h"
#include "tools/client/client.h"
#include "tools/client/socket.h"

struct client_h2;

struct client_h2_request {
    const char *path;
    const char *token;    /* "" or NULL: no token */
    uint64_t deadline_ms; /* UINT64_MAX: no deadline */
    uint64_t receive_bytes_max;
    bool needs_leader; /* a member that has lost its leader must end the call */
};

struct client_h2_result {
    struct client_error error;
    struct slice message; /* when GRPC_OK and the call was unary */
    bool reached_server;  /* the server may have acted on a part of the request */
    bool from_server;     /* the status came from the server */
};

struct client_h2_target {
    const char *host;           /* a name or an address; for a unix socket its path */
    const char *port;           /* NULL: a unix socket */
    struct wire_filter *filter; /* for TLS; NULL: no TLS */
};

/* Resolves host and port, connects and does the TLS handshake. False: ret_error->message says
 * why. */
bool client_h2_open(struct client_h2 **ret_h2, const struct client_h2_target *target,
                    uint64_t deadline_ms, struct client_error *ret_error) MUST_USE;

void client_h2_close(struct client_h2 *h2); /* NULL is fine */

/* Handles what has arrived since the last call. False: the connection takes no more calls. */
bool client_h2_is_usable(struct client_h2 *h2);

void client_h2_call(struct client_h2 *h2, const struct client_h2_request *request,
                    struct slice message, struct client_h2_result *ret_result);

/* ---- streams ---- */

bool client_h2_begin(struct client_h2 *h2, const struct client_h2_request *request) MUST_USE;

/* is_last: nothing more will be sent. False: nothing can be sent any more, or out of memory. */
bool client_h2_send(struct client_h2 *h2, struct slice message, bool is_last) MUST_USE;

/* The next message. False: none came by the deadline, or none will come (client_h2_has_ended). */
bool client_h2_receive(struct client_h2 *h2, uint64_t deadline_ms, struct slice *ret_message);

bool client_h2_has_ended(const struct client_h2 *h2);

/* The result of a call that has ended. When the call has not ended, the result is that its deadline
 * passed. */
void client_h2_finish(struct client_h2 *h2, struct client_h2_result *ret_result);

/* The socket, for polling it together with others. When it is readable, client_h2_receive with
 * deadline 0 says whether a message came. */
int client_h2_fd(const struct client_h2 *h2);

/* Decodes gRPC's percent-encoding of grpc-message; bad escapes stay as they are. */
void client_h2_message_decode(struct slice text, char *ret_text, size_t size);

#endif

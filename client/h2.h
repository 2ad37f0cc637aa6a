/* h2.h: an HTTP/2 connection (nghttp2 over a non-blocking socket) that runs one call at a time.
 *
 * dial.h opens a connection.
 *
 * client_h2_call makes a unary call. For a stream, call client_h2_begin, then send and receive in
 * any order, then call client_h2_finish to get the status. Closing the connection cancels the
 * stream.
 *
 * Owner:    the client. Request bytes are copied. Response bytes belong to the connection and are
 *           valid until the next receive or call.
 * Thread:   the client's. Every function returns by the deadline it is given.
 * Bounds:   a message larger than receive_bytes_max fails the call.
 * Errors:   a status and message as in client.h, and whether the server may have seen the
 *           request. */
#ifndef CLIENT_H2_H
#define CLIENT_H2_H

#include "base/slice.h"
#include "client/client.h"
#include "client/socket.h"

struct client_h2;

struct client_h2_request {
    const char *path;
    const char *token;    /* "" or NULL: no token */
    uint64_t deadline_ms; /* UINT64_MAX: no deadline */
    uint64_t receive_bytes_max;
    bool needs_leader; /* fail the call if the member loses its leader */
};

struct client_h2_result {
    struct client_error error;
    struct slice message; /* when GRPC_OK and the call was unary */
    bool reached_server;  /* the server may have acted on part of the request */
    bool from_server;     /* the status came from the server */
};

struct client_h2_target {
    const char *host;           /* a name or address, or a Unix socket's path */
    const char *port;           /* NULL: a Unix socket */
    struct wire_filter *filter; /* for TLS; NULL: no TLS */
};

void client_h2_close(struct client_h2 *h2); /* accepts NULL */

/* Pings a silent server, and fails the connection if it stays silent. Call it regularly, after
 * reading. */
void client_h2_keep_alive(struct client_h2 *h2);

/* Processes pending input. Returns false if the connection accepts no more calls. */
bool client_h2_is_usable(struct client_h2 *h2);

void client_h2_call(struct client_h2 *h2, const struct client_h2_request *request,
                    struct slice message, struct client_h2_result *ret_result);

/* ---- streams ---- */

bool client_h2_begin(struct client_h2 *h2, const struct client_h2_request *request) MUST_USE;

/* Sends a message; is_last closes the request. Returns false if the stream has ended or if out of
 * memory. */
bool client_h2_send(struct client_h2 *h2, struct slice message, bool is_last) MUST_USE;

/* Receives the next message. Returns false on timeout, or if the call has ended
 * (client_h2_has_ended). */
bool client_h2_receive(struct client_h2 *h2, uint64_t deadline_ms, struct slice *ret_message);

bool client_h2_has_ended(const struct client_h2 *h2);

/* Gets the call's result. A call that has not ended yet fails with DEADLINE_EXCEEDED. */
void client_h2_finish(struct client_h2 *h2, struct client_h2_result *ret_result);

/* Returns the socket, for polling. When it is readable, call client_h2_receive with deadline 0. */
int client_h2_fd(const struct client_h2 *h2);

/* Decodes the percent-encoding of grpc-message, leaving invalid escapes unchanged. */
void client_h2_message_decode(struct slice text, char *ret_text, size_t size);

#endif

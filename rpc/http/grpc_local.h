/* grpc_local.h: a gRPC call from within this process. The JSON gateway makes one for each request,
 * and some methods are built from others with it (server/services/inner_call.h).
 *
 * The call is handled like one over HTTP/2, with the same handlers, limits, counters and deadlines.
 * Instead of in frames its messages are passed in here, and its answers are read from the buffer
 * where they wait.
 *
 * Owner:    the caller, of the struct; a call exists between grpc_local_open and _close.
 * Lifetime: an answer's bytes until grpc_local_next is asked for another, or _close.
 * Thread:   the loop's.
 * Bounds:   grpc_options; bytes that wait to be read count like bytes that wait to be sent. */
#ifndef RPC_HTTP_GRPC_LOCAL_H
#define RPC_HTTP_GRPC_LOCAL_H

#include "rpc/http/grpc.h"
#include "rpc/http/http2.h"

struct grpc_local {
    struct http2 session; /* first member: a session for this call only, without nghttp2 */
    struct http2_stream *stream;
    struct http2_out taken; /* the answers being read; the stream has begun another buffer */
    bool is_given;          /* taken is a block from the handler */
    size_t tail_bytes;      /* the status text at the end of taken */
    size_t message_bytes;   /* of the current answer, with its prefix; 0: none */
    void (*on_answer)(void *owner);
    void *owner;
    struct list news; /* server->news: on_answer is due */
};

/* Opens a call; add its headers, under gRPC's names, and then start it. `c`: the client's
 * connection. It is marked when there is an answer, and held when the server is too busy. False: no
 * memory. */
bool grpc_local_open(struct grpc_local *l, struct grpc_server *server, struct conn *c,
                     struct slice path);

/* The same on behalf of another call: on its connection, and with its token. on_answer runs, at a
 * grpc_server_flush, when there is something to read or the call has ended. */
bool grpc_local_open_within(struct grpc_local *l, struct grpc_call *outer, struct slice path,
                            void (*on_answer)(void *owner), void *owner);

bool grpc_local_header(struct grpc_local *l, const char *name, struct slice value);
void grpc_local_start(struct grpc_local *l);

/* Send a request message, and end the request. A unary handler runs within the second call, and the
 * message must not change until then. */
void grpc_local_send(struct grpc_local *l, struct slice message);
void grpc_local_half_close(struct grpc_local *l);

/* Charges the connection to the token's principal before there is a call, so that the request is
 * gathered at that principal's expense. */
enum grpc_caller grpc_local_identify(struct grpc_server *server, struct conn *c,
                                     struct slice token);

/* Ends a call, unless it has ended, because an anonymous caller has sent more than
 * GRPC_ANONYMOUS_MESSAGE_BYTES_MAX in another encoding. */
void grpc_local_refuse_anonymous(struct grpc_local *l);

/* Counts requests that gather before they are sent, like those over HTTP/2. False: too many. */
bool grpc_local_reserve(struct grpc_server *server, struct conn *c, size_t bytes);
void grpc_local_release(struct conn *c, size_t bytes);

/* Returns the next answer. False: there is none now. */
bool grpc_local_next(struct grpc_local *l, struct slice *ret_message);

/* True when all answers are read and the call has ended; returns its status. */
bool grpc_local_has_ended(const struct grpc_local *l, enum grpc_status *ret_status,
                          struct slice *ret_text);

/* Cancels the call if it has not ended. Does nothing when called again, or on a zeroed struct. */
void grpc_local_close(struct grpc_local *l);

#endif

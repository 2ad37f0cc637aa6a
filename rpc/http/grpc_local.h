/* grpc_local.h: in-process gRPC calls. The JSON gateway makes one per request, and some methods use
 * them to call others (server/services/nested_call.h).
 *
 * A local call has the same handlers, limits, counters and deadlines as one over HTTP/2. Instead of
 * being framed, its requests are passed in directly and its responses are read from the stream's
 * buffer.
 *
 * Owner:    the caller owns the struct. The call exists from grpc_local_open to grpc_local_close.
 * Lifetime: a response is valid until the next grpc_local_next or grpc_local_close.
 * Thread:   the event loop.
 * Bounds:   grpc_options. Unread responses count as unsent ones. */
#ifndef RPC_HTTP_GRPC_LOCAL_H
#define RPC_HTTP_GRPC_LOCAL_H

#include "rpc/http/grpc.h"
#include "rpc/http/http2.h"
#include "rpc/http/request.h"

struct grpc_local {
    struct http2 session; /* must be first: a private session, without nghttp2 */
    struct http2_stream *stream;
    struct http2_out taken;  /* the responses being read; the stream has a new buffer */
    enum http2_lane_id lane; /* that counts them */
    size_t status_bytes;     /* size of the status text at the end of `taken` */
    size_t message_bytes;    /* size of the current response, with its prefix; 0: none */
    void (*on_response)(void *owner);
    void *owner;
    struct list ready_link; /* server->ready_locals: on_response is due */
};

/* Opens a call. Next, add its gRPC headers and start it. The client's request is woken when there
 * is a response, and its connection is throttled under overload. Returns false if over budget or
 * out of memory. */
bool grpc_local_open(struct grpc_local *l, struct grpc_server *server, struct http_request *request,
                     struct slice path);

/* Opens a call on behalf of `outer`, with its connection and token. on_response runs from
 * grpc_server_flush when there is a response to read or the call has ended. */
bool grpc_local_open_nested(struct grpc_local *l, struct grpc_call *outer, struct slice path,
                            void (*on_response)(void *owner), void *owner);

bool grpc_local_header(struct grpc_local *l, const char *name, struct slice value);
void grpc_local_start(struct grpc_local *l);

/* Send a request message, and end the request. A unary handler runs within grpc_local_half_close,
 * and the message must not change until then. */
void grpc_local_send(struct grpc_local *l, struct slice message);
void grpc_local_half_close(struct grpc_local *l);

/* Charges the connection to the token's principal before the call exists, so that the principal
 * pays for buffering the request. */
enum grpc_caller grpc_local_identify(struct grpc_server *server, struct conn *c,
                                     struct slice token);

/* Rejects the call, if it is still open, because an anonymous caller has sent more than
 * GRPC_ANONYMOUS_MESSAGE_BYTES_MAX in another encoding. */
void grpc_local_refuse_anonymous(struct grpc_local *l);

/* A request of this size is part of its call's own memory, and never waits. */
constexpr uint32_t GRPC_SMALL_REQUEST_BYTES = 1024;

/* Memory for a larger request, which is charged in full before the request is received. Requests
 * that were admitted piecemeal could use up the budget without any of them being complete. */
struct grpc_reservation {
    struct conn *conn;
    uint64_t *charged_bytes; /* the owner's charge of BUDGET_REQUEST_BYTES, which it releases */
    /* Ends the wait: the owner resumes receiving, or executes the request if it is complete. */
    void (*granted)(struct grpc_reservation *r);
    /* The client has paused while others wait: the owner releases the charge, and fails the
     * request so that it can be retried. */
    void (*evicted)(struct grpc_reservation *r);
    void *owner;
    /* Internal. */
    struct grpc_server *server; /* NULL: ended */
    uint64_t request_bytes;
    uint64_t wanted_bytes;   /* 0: not waiting */
    uint64_t backlog_bytes;  /* charged meanwhile */
    uint64_t progress_ms;    /* once granted: when its connection was last seen to send */
    uint64_t progress_bytes; /* conn->processed_bytes at that time */
    struct list link;        /* in server->reservations or server->receiving */
};

/* Reserves memory for a request. If it is waiting afterwards, the owner must pause the request. One
 * that could never be granted reserves nothing and does not wait. */
void grpc_reservation_begin(struct grpc_reservation *r, struct grpc_server *server,
                            uint64_t request_bytes);

/* Charges for the buffer of a waiting request, with what its client sent before it was paused.
 * Returns false if over budget. */
bool grpc_reservation_hold(struct grpc_reservation *r, uint64_t buffer_bytes) MUST_USE;

/* Call once the request has arrived, or never will. Safe to call twice, or on a zeroed struct. */
void grpc_reservation_end(struct grpc_reservation *r);

static inline bool grpc_reservation_is_waiting(const struct grpc_reservation *r)
{
    return r->wanted_bytes > 0;
}

/* Charges for a request that is being buffered, as over HTTP/2. Returns false if over budget. */
bool grpc_local_reserve(struct grpc_server *server, struct conn *c, size_t bytes);
void grpc_local_release(struct conn *c, size_t bytes);

/* Passes such a charge, or a reservation, on to the call before its request is sent, and zeroes
 * *charged_bytes. A charge that is released might not be available again. */
void grpc_local_transfer(struct grpc_local *l, uint64_t *charged_bytes);

/* Gets the next response. Returns false if none is available yet. */
bool grpc_local_next(struct grpc_local *l, struct slice *ret_message);

/* Returns true, with the status, once the call has ended and all responses have been read. */
bool grpc_local_has_ended(const struct grpc_local *l, enum grpc_status *ret_status,
                          struct slice *ret_text);

/* Cancels the call if it has not ended. Safe to call twice, or on a zeroed struct. */
void grpc_local_close(struct grpc_local *l);

#endif

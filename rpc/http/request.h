/* request.h: an HTTP request and its response, over HTTP/1.1 (http1.h) or HTTP/2 (http2_request.h).
 *
 * Sources:  RFC 9110.
 *
 * A request's head is delivered whole and its body in chunks. The owner may respond at any time,
 * even before the request has ended, either with a block of bytes or with a streamed body that it
 * fills in as buffer space allows. Over HTTP/1.1, a request may also be upgraded to a WebSocket
 * (websocket.h).
 *
 * Owner:    the request belongs to its transport, and takes ownership of any block passed in. A
 *           handler keeps its own state in http_request.data and frees it in `closed`, which runs
 *           exactly once.
 * Lifetime: the head (path, query, headers) is valid until `closed`; body chunks only during the
 *           callback.
 * Thread:   the event loop.
 * Bounds:   the head has at most HTTP_HEAD_BYTES_MAX. A response block is charged to the
 *           connection's budget. Until the response starts, an incomplete request must make
 *           progress every HTTP_STALL_MS.
 * Errors:   a request that exceeds a bound or runs out of memory is aborted: HTTP/1.1 closes the
 *           connection, and HTTP/2 resets the stream. The handler notices only `closed`. */
#ifndef RPC_HTTP_REQUEST_H
#define RPC_HTTP_REQUEST_H

#include "base/buffer.h"
#include "rpc/wire/conn.h"

enum {
    HTTP_HEAD_BYTES_MAX = 16 * 1024,
    HTTP_FILL_BYTES = 16 * 1024, /* the capacity of http_handler.fill's buffer */
    HTTP_STALL_MS = 30 * 1000,
    HTTP_PROGRESS_BYTES = 8 * 1024, /* fewer body bytes do not count as progress */
};

enum http_method {
    METHOD_OTHER,
    METHOD_GET,
    METHOD_HEAD,
    METHOD_POST,
    METHOD_OPTIONS,
    METHOD_CONNECT
};

struct http_request;
struct http_transport;

/* Callbacks for one request; any may be NULL. */
struct http_handler {
    /* A chunk of the request body; never empty. */
    void (*body)(struct http_request *h, struct slice bytes);
    void (*request_end)(struct http_request *h);
    /* A WebSocket message has ended. The body continues with the next one. */
    void (*message_end)(struct http_request *h);
    /* Polls for a response, at least after each http_wake, while the request has none. */
    void (*poll)(struct http_request *h);
    /* After http_respond_streamed, appends the available body bytes, if any, to `out`. Calls
     * http_finish with the last of them. */
    void (*fill)(struct http_request *h, struct buffer *out);
    /* The response has been sent, or never will be. */
    void (*closed)(struct http_request *h);
    /* If the body is a stream of messages, the minimum message length; otherwise 0. The body is
     * delivered in chunks of at most this size, so the connection can yield after each message. */
    size_t message_bytes_min;
};

/* State shared by all requests of a server. */
struct http_env {
    /* A request head has arrived. Respond to it, or call http_handle. */
    void (*on_request)(struct http_request *h);
    void *owner;
    const char *headers; /* static; sent with every response, each ending in \r\n */
};

struct http_request {
    struct conn *conn;
    const struct http_env *env;
    const struct http_transport *transport;
    const struct http_handler *handler; /* NULL if the request got an immediate response */
    void *data;                         /* the handler's state */

    enum http_method method;
    struct buffer head; /* names and values, each NUL-terminated; the target is named ":path" */
    struct slice path;  /* decoded; points into `head` */
    struct slice query;
    bool request_ended;
    bool expects_continue; /* Expect: 100-continue */
    bool is_websocket;

    uint16_t status; /* 0: no response yet */
    const char *type;
    const char *headers;
    bool omits_env_headers; /* omit env->headers */
    bool is_streamed;
    bool finished;  /* the transport has taken the whole body */
    uint8_t *block; /* the body, unless it is streamed */
    size_t block_bytes;
    size_t block_sent;
    uint64_t block_charged_bytes;
};

/* ---- requests ---- */

static inline enum http_method http_method(const struct http_request *h)
{
    return h->method;
}

/* Return the percent-decoded path of the request target, and the query after the "?". */
static inline struct slice http_path(const struct http_request *h)
{
    return h->path;
}

static inline struct slice http_query(const struct http_request *h)
{
    return h->query;
}

/* Consumes the next name=value from a query, without decoding it. Returns false at the end. */
bool http_parameter(struct slice *query, struct slice *ret_name, struct slice *ret_value);

/* Returns the first header with this lowercase name. Its data is NULL if there is none. HTTP/2's
 * :authority is reported as "host". */
struct slice http_header(const struct http_request *h, const char *name);

/* Sets the handler for the rest of the request. Call it from on_request. */
void http_handle(struct http_request *h, const struct http_handler *handler, void *data);

/* Stops or resumes receiving the body. Over HTTP/2, up to HTTP2_INITIAL_WINDOW_BYTES of it are
 * still delivered. HTTP_STALL_MS starts again when it resumes. */
void http_set_paused(struct http_request *h, bool is_paused);

/* Returns whether the client requests a WebSocket upgrade. */
bool http_wants_websocket(const struct http_request *h);

/* Grants the upgrade, after which only the response's body is sent, not its status or headers. Call
 * it from on_request, before http_handle. Returns false if the request was rejected. */
bool http_to_websocket(struct http_request *h) MUST_USE;

/* ---- responses: exactly one per request ---- */

/* Responds with a malloc'ed block, taking ownership of it. `headers` holds additional headers, each
 * ending in \r\n. Both `headers` and `type` are borrowed until `closed`. */
void http_respond(struct http_request *h, uint16_t status, const char *type, const char *headers,
                  uint8_t *block, size_t size);

/* Like http_respond, but copies the body. */
void http_respond_text(struct http_request *h, uint16_t status, const char *type,
                       const char *headers, struct slice body);

/* Responds with a body streamed by the handler's `fill`, which is called when there is buffer space
 * and after each http_wake. */
void http_respond_streamed(struct http_request *h, uint16_t status, const char *type,
                           const char *headers);

/* Notifies the transport that `poll` or `fill` has more to do. Neither runs within this call. */
void http_wake(struct http_request *h);

/* Marks the end of the body. Call it from `fill`. */
void http_finish(struct http_request *h);

#endif

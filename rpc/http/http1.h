/* http1.h: an HTTP/1.1 server session on a connection (conn.h), parsed with llhttp.
 *
 * Sources:  RFC 9110, RFC 9112.
 *
 * Requests are handled one at a time: the next is parsed only after the previous response, which
 * keeps responses in order. A request's head is delivered whole and its body in chunks. The owner
 * may respond at any time, even before the request has ended, either with a block of bytes or with
 * a streamed body that it fills in as buffer space allows. A request may also be upgraded to a
 * WebSocket (websocket.h).
 *
 * Owner:    the session belongs to its connection, and takes ownership of any block passed in. A
 *           handler keeps its per-request data in http1.request and frees it in `closed`, which
 *           runs exactly once.
 * Lifetime: the head (path, query, headers) is valid until `closed`; body chunks only during the
 *           callback.
 * Thread:   the event loop.
 * Bounds:   a head over HTTP1_HEAD_BYTES_MAX gets a 431. Pipelined requests wait in the
 *           connection's backlog. A response block is charged to the budget, and the connection is
 *           closed if it does not fit. It is also closed after HTTP1_STALL_MS without progress
 *           during a request, or HTTP1_IDLE_MS between requests. conn.h handles clients that stop
 *           reading.
 * Errors:   invalid HTTP gets a 400 and closes the connection. So does anything that a proxy might
 *           frame differently: a bare CR or LF, a folded header, a repeated Host, or any
 *           Transfer-Encoding other than a single "chunked" without Content-Length. */
#ifndef RPC_HTTP_HTTP1_H
#define RPC_HTTP_HTTP1_H

#include "base/buffer.h"
#include "rpc/wire/conn.h"

enum {
    HTTP1_HEAD_BYTES_MAX = 16 * 1024,
    HTTP1_FILL_BYTES = 16 * 1024, /* the capacity of http1_handler.fill's buffer */
    HTTP1_STALL_MS = 30 * 1000,
    HTTP1_PROGRESS_BYTES = 8 * 1024, /* fewer body bytes do not count as progress */
    HTTP1_IDLE_MS = 5 * 60 * 1000,
};

enum http1_method { HTTP1_OTHER, HTTP1_GET, HTTP1_HEAD, HTTP1_POST, HTTP1_OPTIONS, HTTP1_CONNECT };

struct http1;

/* Callbacks for one request; any may be NULL. */
struct http1_handler {
    /* A chunk of the request body; never empty. */
    void (*body)(struct http1 *h, struct slice bytes);
    void (*request_end)(struct http1 *h);
    /* A WebSocket message has ended. The body continues with the next one. */
    void (*message_end)(struct http1 *h);
    /* Polls for a response: the connection was marked, and the request has none yet. */
    void (*poll)(struct http1 *h);
    /* After http1_respond_streamed, appends the available body bytes, if any, to `out`. Calls
     * http1_finish with the last of them. */
    void (*fill)(struct http1 *h, struct buffer *out);
    /* The response has been sent, or never will be. */
    void (*closed)(struct http1 *h);
    /* If the body is a stream of messages, the minimum message length; otherwise 0. The body is
     * delivered in chunks of at most this size, so the connection can yield after each message. */
    size_t message_bytes_min;
};

/* State shared by all sessions of a server. */
struct http1_env {
    /* A request head has arrived. Respond to it, or call http1_handle. */
    void (*on_request)(struct http1 *h);
    void *owner;
    const char *headers; /* static; sent with every response, each ending in \r\n */
};

struct http1 {
    struct conn *conn;
    const struct http1_env *env;
    const struct http1_handler *handler; /* NULL if the request got an immediate response */
    void *request;                       /* the handler's data */
    struct buffer head; /* the target, then names and values, each NUL-terminated */
    struct slice path;  /* decoded; points into `head` */
    struct slice query;
    uint8_t *block; /* the response body */
    size_t block_bytes;
    size_t block_sent;
    uint64_t block_charged_bytes;
    uint64_t since_ms;     /* start or last progress of the request, or end of the last response */
    size_t progress_bytes; /* body bytes received since then */

    /* Request state. */
    enum http1_method method;
    bool is_http_1_0;
    bool is_open; /* between on_request and the handler's `closed` */
    bool request_ended;
    bool expects_continue;       /* Expect: 100-continue */
    struct websocket *websocket; /* NULL for an ordinary request */
    bool is_last;                /* close the connection after this response */
    /* Response state. */
    uint16_t status; /* 0: none yet */
    const char *type;
    const char *headers;
    bool omits_env_headers; /* omit env->headers */
    bool is_streamed;
    bool head_sent;
    bool is_chunked;
    bool finished;

    bool closing; /* accept no further requests */
};

/* ---- for the connection's owner: as in http2.h ---- */

bool http1_open(const struct http1_env *env, struct conn *c);
size_t http1_recv(struct http1 *h, struct slice bytes);
bool http1_pump(struct http1 *h);
uint64_t http1_time(struct http1 *h, uint64_t now_ms);
void http1_close(struct http1 *h);
void http1_shutdown(struct http1 *h);

/* ---- requests ---- */

static inline enum http1_method http1_method(const struct http1 *h)
{
    return h->method;
}

/* Return the percent-decoded path of the request target, and the query after the "?". */
static inline struct slice http1_path(const struct http1 *h)
{
    return h->path;
}

static inline struct slice http1_query(const struct http1 *h)
{
    return h->query;
}

/* Consumes the next name=value from a query, without decoding it. Returns false at the end. */
bool http1_parameter(struct slice *query, struct slice *ret_name, struct slice *ret_value);

/* Returns the first header with this lowercase name. Its data is NULL if there is none. */
struct slice http1_header(const struct http1 *h, const char *name);

/* Sets the handler for the rest of the request. Call it from on_request. */
void http1_handle(struct http1 *h, const struct http1_handler *handler, void *request);

/* Returns whether the client requests a WebSocket upgrade. */
bool http1_wants_websocket(const struct http1 *h);

/* Upgrades the request to a WebSocket, after which only the response's body is sent, not its status
 * or headers. Call it from on_request, before http1_handle. Returns false if the request was
 * rejected. */
bool http1_to_websocket(struct http1 *h) MUST_USE;

/* ---- responses: exactly one per request ---- */

/* Responds with a malloc'ed block, taking ownership of it. `headers` holds additional headers, each
 * ending in \r\n. Both `headers` and `type` are borrowed until `closed`. */
void http1_respond(struct http1 *h, uint16_t status, const char *type, const char *headers,
                   uint8_t *block, size_t size);

/* Like http1_respond, but copies the body. */
void http1_respond_text(struct http1 *h, uint16_t status, const char *type, const char *headers,
                        struct slice body);

/* Responds with a body streamed by the handler's `fill`, which is called when there is buffer space
 * and after each http1_wake. */
void http1_respond_streamed(struct http1 *h, uint16_t status, const char *type,
                            const char *headers);

/* Notifies the session that `fill` has more bytes. */
void http1_wake(struct http1 *h);

/* Marks the end of the body. Call it from `fill`. */
void http1_finish(struct http1 *h);

#endif

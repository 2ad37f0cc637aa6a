/* http1.h: one HTTP/1.1 server session on a connection (conn.h), parsed by llhttp.
 *
 * Sources: RFC 9110, RFC 9112.
 *
 * Requests are handled one at a time: the next one is parsed after the answer to the one before, so
 * that answers come in the order of the requests. The head of a request comes whole, its body in
 * pieces. The owner may answer at any time, also before the request has ended: with a block of
 * bytes, or with a body that it fills in as there is room for it, however long that takes. A
 * request may also go on as a WebSocket (websocket.h).
 *
 * Owner:    the session belongs to its connection. A block that is passed in belongs to the
 *           session. A handler keeps its data about a request in http1.request and frees it in
 *           `closed`, which runs exactly once.
 * Lifetime: the head (path, query, headers) until `closed`; pieces of the body during the call.
 * Thread:   the loop's.
 * Bounds:   a head of HTTP1_HEAD_BYTES_MAX, else 431. Pipelined requests wait in the connection's
 *           backlog. A response block is charged to its budget, or the connection ends. It is also
 *           closed after HTTP1_SILENCE_MS without progress in the middle of a request, and after
 *           HTTP1_IDLE_MS between two. conn.h handles a client that does not read its answer.
 * Errors:   bytes that are not HTTP are answered with 400, and the connection ends. So is whatever
 *           a proxy might frame differently: a CR or LF outside a CRLF, a folded header, a repeated
 *           Host, and any Transfer-Encoding but a single "chunked" without Content-Length. */
#ifndef RPC_HTTP_HTTP1_H
#define RPC_HTTP_HTTP1_H

#include "base/buffer.h"
#include "rpc/wire/conn.h"

enum {
    HTTP1_HEAD_BYTES_MAX = 16 * 1024,
    HTTP1_FILL_BYTES = 16 * 1024, /* the capacity of http1_handler.fill's buffer */
    HTTP1_SILENCE_MS = 30 * 1000,
    HTTP1_STEP_BYTES = 8 * 1024, /* of a body; less is no progress */
    HTTP1_IDLE_MS = 5 * 60 * 1000,
};

enum http1_method { HTTP1_OTHER, HTTP1_GET, HTTP1_HEAD, HTTP1_POST, HTTP1_OPTIONS, HTTP1_CONNECT };

struct http1;

/* The events of one request; any may be NULL. */
struct http1_handler {
    /* A piece of the request's body; never empty. */
    void (*body)(struct http1 *h, struct slice bytes);
    void (*request_end)(struct http1 *h);
    /* What came last is the end of a WebSocket's message. The body goes on with the next one. */
    void (*message_end)(struct http1 *h);
    /* The connection was marked, and the request has no answer yet. */
    void (*look)(struct http1 *h);
    /* Appends to `out` what there is of the body after http1_answer_filled, which may be nothing.
     * With the last bytes it calls http1_finish. */
    void (*fill)(struct http1 *h, struct buffer *out);
    /* The answer was sent, or never will be. */
    void (*closed)(struct http1 *h);
    /* If the body is a stream of messages: the length of the shortest. The body then comes in
     * pieces of at most that size, so that the connection can yield after each message. Otherwise
     * 0. */
    size_t message_bytes_min;
};

/* What the sessions of one server share. */
struct http1_env {
    /* The head of a request has come: answer it, or call http1_handle. */
    void (*on_request)(struct http1 *h);
    void *owner;
    const char *headers; /* sent with each answer, each ends in \r\n; static */
};

struct http1 {
    struct conn *conn;
    const struct http1_env *env;
    const struct http1_handler *handler; /* of the current request; NULL: it was answered at once */
    void *request;                       /* the handler's data */
    struct buffer head; /* target, then names and values, each with a NUL at its end */
    struct slice path;  /* in the head; decoded */
    struct slice query;
    uint8_t *block; /* the answer's body */
    size_t block_bytes;
    size_t block_sent;
    uint64_t block_charged_bytes;
    uint64_t since_ms; /* when the request began or made progress, or the last answer ended */
    size_t step_bytes; /* of the body, since then */

    /* State of the request. */
    enum http1_method method;
    bool is_http_1_0;
    bool is_open; /* on_request was called, the handler's closed not yet */
    bool request_ended;
    bool awaits_go;              /* Expect: 100-continue */
    struct websocket *websocket; /* NULL: it is an ordinary request */
    bool is_last;                /* the connection ends after this answer */
    /* State of the answer. */
    uint16_t status; /* 0: none yet */
    const char *type;
    const char *headers;
    bool is_bare; /* env->headers are left out */
    bool is_filled;
    bool head_sent;
    bool is_chunked;
    bool finished;

    bool ends; /* no request after this one */
};

/* ---- for the owner of the connections: as http2.h ---- */

bool http1_open(const struct http1_env *env, struct conn *c);
size_t http1_recv(struct http1 *h, struct slice bytes);
bool http1_pump(struct http1 *h);
uint64_t http1_time(struct http1 *h, uint64_t now_ms);
void http1_close(struct http1 *h);
void http1_shutdown(struct http1 *h);

/* ---- a request ---- */

static inline enum http1_method http1_method(const struct http1 *h)
{
    return h->method;
}

/* The path of the request's target, with %XX decoded, and the part after the "?". */
static inline struct slice http1_path(const struct http1 *h)
{
    return h->path;
}

static inline struct slice http1_query(const struct http1 *h)
{
    return h->query;
}

/* Takes the next name=value off a query without decoding any %XX. False: none left. */
bool http1_parameter(struct slice *query, struct slice *ret_name, struct slice *ret_value);

/* The first header with that name, which must be in lower case; data is NULL when there is none. */
struct slice http1_header(const struct http1 *h, const char *name);

/* Called within on_request: sets the handler for the rest of the request. */
void http1_handle(struct http1 *h, const struct http1_handler *handler, void *request);

/* Whether the client asks for a WebSocket. */
bool http1_asks_for_websocket(const struct http1 *h);

/* Called within on_request, before http1_handle: the request goes on as a WebSocket. From here on
 * an answer's status and headers are not sent, only its body. False: the request was refused. */
bool http1_to_websocket(struct http1 *h) MUST_USE;

/* ---- its answer: one of these, once ---- */

/* Answers with a block from malloc, which belongs to the session from here on. headers are
 * additional ones, each with its \r\n. They and the type are borrowed until `closed`. */
void http1_answer(struct http1 *h, uint16_t status, const char *type, const char *headers,
                  uint8_t *block, size_t size);

/* The same with a copy of the body. */
void http1_answer_text(struct http1 *h, uint16_t status, const char *type, const char *headers,
                       struct slice body);

/* Answers with a body from the handler's fill, which is called when there is room and after each
 * http1_wake. */
void http1_answer_filled(struct http1 *h, uint16_t status, const char *type, const char *headers);

/* Tells the session that fill has more bytes. */
void http1_wake(struct http1 *h);

/* Called within fill: these are the last bytes. */
void http1_finish(struct http1 *h);

#endif

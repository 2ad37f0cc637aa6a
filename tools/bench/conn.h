/* conn.h: one HTTP/2 connection and its in-flight calls.
 *
 * The connection is non-blocking and driven by an epoll loop: the loop reports readiness, and the
 * handler is notified of completed calls. Calls started in the same turn are sent with one system
 * call (bench_conn_flush).
 *
 * Owner:    the run owns connections and calls. A call always belongs to the same connection. Its
 *           request bytes are borrowed from bench_conn_begin until the call completes.
 * Thread:   one.
 * Bounds:   bytes that the socket does not accept are buffered; the in-flight requests bound the
 *           size of the buffer.
 * Errors:   a failed call completes with an error message. A broken connection fails all its calls
 *           and notifies the handler. Nothing else in this header fails. */
#ifndef TOOLS_BENCH_CONN_H
#define TOOLS_BENCH_CONN_H

#include <nghttp2/nghttp2.h>

#include "base/buffer.h"
#include "base/io.h"
#include "base/list.h"
#include "base/slice.h"
#include "client/socket.h"
#include "rpc/http/http2_pool.h"
#include "rpc/wire/addr.h"
#include "tools/bench/session.h"
#include "tools/bench/watch.h"

enum { BENCH_CALL_TEXT_BYTES = 160, BENCH_AUTHORITY_BYTES_MAX = 320 };

struct bench_conn;

struct bench_call {
    struct list link; /* for the run, while the call is not in flight */
    struct bench_conn *conn;
    uint32_t slot;
    bool in_flight;
    uint64_t start_ns; /* the scheduled start time */
    uint64_t begun_ns;
    uint64_t backoff_until_ns; /* after an error, no new request before this */
    bool measured;             /* for the run: whether the call is measured */

    struct slice path;
    struct slice request;
    size_t sent;
    struct list unsent; /* for the session, until the whole request is written */
    uint32_t stream_id; /* 0: not started yet, or not in flight */
    int64_t window;     /* the stream's flow-control window, in bytes */

    /* NULL for a unary call. Otherwise the call is a long-lived stream whose responses are
     * counted. */
    struct bench_watch *watch;

    uint8_t *head; /* the first head_capacity bytes of the response (prefix and message) */
    size_t head_capacity;
    size_t received; /* bytes of the response, including those discarded */
    int http_status;
    int grpc_status; /* -1: none received */
    char text[BENCH_CALL_TEXT_BYTES];
};

struct bench_endpoint {
    struct io_addr addr;
    bool is_tls;
    char host[ADDR_HOST_BYTES_MAX];
    char authority[BENCH_AUTHORITY_BYTES_MAX];
};

/* State shared by all connections of a run. */
struct bench_conn_env {
    struct wire_filter *filter; /* for endpoints with TLS */
    struct slice token;         /* auth token; empty: none */
    bool sends_pings;           /* estimate the bandwidth-delay product, as grpc-go does */
    int epoll_fd;
    struct http2_memory memory;
    nghttp2_mem mem;
    uint8_t *buffer; /* for received bytes */
    size_t buffer_bytes;
    uint64_t now_ns; /* as of the last receive */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    struct list dirty; /* connections with something to flush */

    /* `error` is NULL if the server returned status 0 and a complete message. The handler must not
     * start calls. */
    void (*on_end)(void *owner, struct bench_call *call, const char *error);
    void (*on_up)(void *owner, struct bench_conn *conn);
    void (*on_down)(void *owner, struct bench_conn *conn, bool was_up);
    void *owner;
};

enum bench_conn_state {
    BENCH_CONN_DOWN,
    BENCH_CONN_CONNECTING,
    BENCH_CONN_HANDSHAKE, /* in the TLS handshake */
    BENCH_CONN_UP
};

struct bench_conn {
    struct bench_conn_env *env;
    struct list dirty;
    struct bench_call *calls; /* the run's array of call_count calls */
    size_t call_count;
    const struct bench_endpoint *endpoint;
    size_t endpoint_index; /* for the run */
    uint64_t redial_ns;    /* for the run */
    uint64_t dialled_ns;
    enum bench_conn_state state;
    struct client_socket socket;
    struct bench_session session;
    bool is_draining;                /* GOAWAY received: start no new calls */
    bool wants_out;                  /* the socket is full */
    char why[BENCH_CALL_TEXT_BYTES]; /* why the connection is down */

    uint8_t *in; /* an incomplete frame */
    size_t in_size;
    struct buffer out;
    size_t out_sent;
};

/* Allocates the buffers. Returns false if out of memory. */
bool bench_conn_env_open(struct bench_conn_env *env);
void bench_conn_env_close(struct bench_conn_env *env);

/* All fields must be zero except env, calls and call_count. */
void bench_conn_init(struct bench_conn *c);

/* Starts connecting. on_up or on_down follows, possibly before this returns. */
void bench_conn_dial(struct bench_conn *c, const struct bench_endpoint *endpoint);

/* Handles the events that epoll reported. */
void bench_conn_on_events(struct bench_conn *c, uint32_t events);

/* Queues the call's request for the next flush. The path must be static and at most
 * BENCH_PATH_BYTES_MAX bytes long. The connection must be up and not draining. */
void bench_conn_begin(struct bench_conn *c, struct bench_call *call);

/* Cancels an in-flight call, which fails with this error. */
void bench_conn_cancel(struct bench_conn *c, struct bench_call *call, const char *error);

/* Sends the buffered output. */
void bench_conn_flush(struct bench_conn *c);

/* Closes the connection and fails its calls with this error. */
void bench_conn_fail(struct bench_conn *c, const char *why);

/* Appends `size` bytes to the output, for the session to fill. Returns NULL if out of memory. */
uint8_t *bench_conn_out_extend(struct bench_conn *c, size_t size);

/* Closes the connection without notifying the handler. Its memory is kept for the next dial. */
void bench_conn_close(struct bench_conn *c);

void bench_conn_done(struct bench_conn *c);

#endif

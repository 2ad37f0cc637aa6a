/* conn.h: one HTTP/2 connection with its calls in flight.
 *
 * Non-blocking, for an epoll loop: the loop passes readiness in, and the handler gets the calls
 * that have ended. The calls begun in one turn leave with one send (bench_conn_flush).
 *
 * Owner:    the run owns connections and calls. A call always belongs to the same connection. The
 *           bytes of its request are borrowed from bench_conn_begin until the call has ended.
 * Thread:   one.
 * Bounds:   bytes that the socket does not take wait in a buffer; the requests of the calls in
 *           flight bound its size.
 * Errors:   a call ends with a text. A connection that breaks ends all its calls and tells the
 *           handler. Nothing else in this header fails. */
#ifndef TOOLS_BENCH_CONN_H
#define TOOLS_BENCH_CONN_H

#include <nghttp2/nghttp2.h>

#include "base/buffer.h"
#include "base/io.h"
#include "base/list.h"
#include "base/slice.h"
#include "rpc/http/http2_pool.h"
#include "rpc/wire/addr.h"
#include "tools/bench/session.h"
#include "tools/bench/watch.h"
#include "tools/client/socket.h"

enum { BENCH_CALL_TEXT_BYTES = 160, BENCH_AUTHORITY_BYTES_MAX = 320 };

struct bench_conn;

struct bench_call {
    struct list link; /* for the run, while the call is not in flight */
    struct bench_conn *conn;
    uint32_t slot;
    bool in_flight;
    uint64_t start_ns; /* when the call was meant to start */
    uint64_t begun_ns;
    uint64_t rests_until_ns; /* after an error: begin no new request before this */
    bool counts;             /* for the run: whether the call is measured */

    struct slice path;
    struct slice request;
    size_t sent;
    struct list unsent; /* for the session, until the whole request is written */
    uint32_t stream_id; /* 0: not begun yet, or not in flight */
    int64_t window;     /* the stream's: bytes that the server still accepts */

    /* NULL: a unary call. Otherwise a stream that stays open, whose answers are counted. */
    struct bench_watch *watch;

    uint8_t *head; /* start of the answer's frame (prefix and message), up to head_capacity bytes */
    size_t head_capacity;
    size_t received; /* bytes of the frame, kept or not */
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

/* What the connections of a run share. */
struct bench_conn_env {
    struct wire_filter *filter; /* for endpoints with TLS */
    struct slice token;         /* of the user; empty: none */
    int epoll_fd;
    struct http2_memory memory;
    nghttp2_mem mem;
    uint8_t *buffer; /* for received bytes */
    size_t buffer_bytes;
    uint64_t now_ns; /* as of the last receive */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    struct list dirty; /* connections with something to flush */

    /* error NULL: the server answered with status 0 and a whole message. The handler must not begin
     * calls. */
    void (*on_end)(void *owner, struct bench_call *call, const char *error);
    void (*on_up)(void *owner, struct bench_conn *conn);
    void (*on_down)(void *owner, struct bench_conn *conn, bool was_up);
    void *owner;
};

enum bench_conn_state {
    BENCH_CONN_DOWN,
    BENCH_CONN_CONNECTING,
    BENCH_CONN_GREETING, /* in the TLS handshake */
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
    bool is_leaving;                 /* a GOAWAY came: begin no new calls */
    bool wants_out;                  /* the socket is full */
    char why[BENCH_CALL_TEXT_BYTES]; /* why the connection is down */

    uint8_t *in; /* an incomplete frame */
    size_t in_size;
    struct buffer out;
    size_t out_sent;
};

/* Allocates the buffers. False: out of memory. */
bool bench_conn_env_open(struct bench_conn_env *env);
void bench_conn_env_close(struct bench_conn_env *env);

/* All fields must be zero except env, calls and call_count. */
void bench_conn_init(struct bench_conn *c);

/* Begins to connect. on_up or on_down follows, perhaps before this returns. */
void bench_conn_dial(struct bench_conn *c, const struct bench_endpoint *endpoint);

/* Handles the events that epoll reported. */
void bench_conn_on_events(struct bench_conn *c, uint32_t events);

/* Sends the call's request to its path with the next flush. The path is static and has at most
 * BENCH_PATH_BYTES_MAX bytes. The connection must be up and not leaving. */
void bench_conn_begin(struct bench_conn *c, struct bench_call *call);

/* Cancels a call in flight, which ends with this error. */
void bench_conn_cancel(struct bench_conn *c, struct bench_call *call, const char *error);

/* Sends the bytes that have gathered. */
void bench_conn_flush(struct bench_conn *c);

/* Closes the connection; its calls end with this error. */
void bench_conn_fail(struct bench_conn *c, const char *why);

/* For the session: room at the end of the bytes to be sent. NULL: out of memory. */
uint8_t *bench_conn_out_room(struct bench_conn *c, size_t size);

/* Closes the connection without telling the handler. Its memory is kept for the next dial. */
void bench_conn_hang_up(struct bench_conn *c);

void bench_conn_done(struct bench_conn *c);

#endif

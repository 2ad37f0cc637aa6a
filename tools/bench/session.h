/* session.h: a minimal HTTP/2 client, sufficient for unary gRPC calls and watches.
 *
 * An nghttp2 session costs 8,000 instructions per call, which would dominate a load generator's CPU
 * time. This one costs a tenth of that. It reads and writes frames itself, and uses nghttp2 only to
 * decode response headers. Request headers consist of indices: the first request on a connection
 * adds its fields to the server's dynamic table (RFC 7541 §6.2.1), and later requests refer to
 * them.
 *
 * Sources:  RFC 9113, RFC 7541; the gRPC project's PROTOCOL-HTTP2 document.
 * Owner:    the connection. In-flight calls are borrowed.
 * Lifetime: open .. close, one connection. Thread: the connection's.
 * Bounds:   a frame is at most 16 KiB, the HTTP/2 default; incomplete frames are buffered. Windows
 *           are as large as possible, so that WINDOW_UPDATE is rare.
 * Errors:   reported as a message, after which the connection must be closed. */
#ifndef TOOLS_BENCH_SESSION_H
#define TOOLS_BENCH_SESSION_H

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/slice.h"

enum {
    FRAME_HEADER_BYTES = 9,
    BENCH_FRAME_BYTES_MAX = 16384 + FRAME_HEADER_BYTES,
    BENCH_PATHS_MAX = 8, /* paths kept in the server's table; others are sent as literals */
    BENCH_TOKEN_BYTES_MAX = 2048, /* half of that table */
};

struct bench_call;
struct bench_conn;

/* A request's field in the server's table. `number` counts insertions into the table. */
struct bench_indexed {
    struct slice value;
    uint32_t number;
};

struct bench_session {
    struct bench_conn *conn;
    nghttp2_hd_inflater *inflater;

    struct bench_call **streams; /* by stream id; a power of two, at least half empty */
    size_t stream_mask;
    uint32_t next_id;
    size_t open_count;

    struct list unsent; /* calls whose request is not fully written, in order */
    int64_t window;     /* the connection's flow-control window, in bytes */
    int64_t stream_window;
    uint32_t open_max;
    bool has_settings;
    bool awaits_pong;

    struct bench_indexed paths[BENCH_PATHS_MAX];
    size_t path_count;
    uint32_t inserted;      /* number of insertions into the server's table */
    uint32_t common_number; /* the first of common_count fields that all requests have */
    uint32_t common_count;

    uint32_t block_id; /* the stream whose header block is incomplete; 0: none */
    bool block_ends_stream;
    uint64_t unacknowledged; /* bytes received since the last WINDOW_UPDATE */
};

/* Writes the connection preface. Returns false if out of memory. */
bool bench_session_open(struct bench_session *s, struct bench_conn *conn) MUST_USE;
void bench_session_close(struct bench_session *s); /* accepts a zeroed session */

/* Queues the call's request for the next pump. */
void bench_session_submit(struct bench_session *s, struct bench_call *call);

/* Cancels the call, and resets its stream if it has one. */
bool bench_session_cancel(struct bench_session *s, struct bench_call *call) MUST_USE;

/* Writes queued requests until bytes_max bytes are buffered, and sets *ret_more if any remain.
 * Returns false if out of memory. */
bool bench_session_pump(struct bench_session *s, size_t bytes_max, bool *ret_more) MUST_USE;

/* Processes the complete frames in `bytes`, and sets *ret_taken to their size. Returns NULL on
 * success, or an error message. */
const char *bench_session_receive(struct bench_session *s, struct slice bytes, size_t *ret_taken)
    MUST_USE;

#endif

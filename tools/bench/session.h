/* session.h: the client's half of HTTP/2, as far as unary gRPC calls and watches need it.
 *
 * nghttp2's session costs 8,000 instructions per call, which is most of what a load generator
 * spends. This one costs a tenth of that. It reads and writes frames itself, and uses nghttp2's
 * inflater for the header blocks of answers. Header blocks of requests consist of indices: the
 * first request of a connection puts its fields into the server's table (RFC 7541 §6.2.1), and
 * later requests refer to them.
 *
 * Sources:  RFC 9113, RFC 7541; the gRPC project's PROTOCOL-HTTP2 text.
 * Owner:    the connection. Calls in flight are borrowed.
 * Lifetime: open .. close, one connection. Thread: the connection's.
 * Bounds:   a frame is at most 16 KiB, HTTP/2's default; an incomplete frame waits for the rest.
 *           Windows are as large as possible, so that WINDOW_UPDATE is rare.
 * Errors:   a text; the connection must be closed then. */
#ifndef TOOLS_BENCH_SESSION_H
#define TOOLS_BENCH_SESSION_H

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/slice.h"

enum {
    BENCH_FRAME_HEAD_BYTES = 9,
    BENCH_FRAME_BYTES_MAX = 16384 + BENCH_FRAME_HEAD_BYTES,
    BENCH_PATHS_MAX = 8, /* paths in the server's table; others are written out each time */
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
    int64_t window;     /* bytes that the server still accepts */
    int64_t stream_window;
    uint32_t open_max;
    bool has_settings;

    struct bench_indexed paths[BENCH_PATHS_MAX];
    size_t path_count;
    uint32_t inserted;      /* number of insertions into the server's table */
    uint32_t common_number; /* the first of common_count fields that all requests have */
    uint32_t common_count;

    uint32_t block_id; /* the stream whose header block is incomplete; 0: none */
    bool block_ends_stream;
    uint64_t unacknowledged; /* bytes received since the last WINDOW_UPDATE */
};

/* Writes the connection preface. False: out of memory. */
bool bench_session_open(struct bench_session *s, struct bench_conn *conn) MUST_USE;
void bench_session_close(struct bench_session *s); /* zeroed is fine */

/* Queues the call's request for the next pump. */
void bench_session_submit(struct bench_session *s, struct bench_call *call);

/* Takes the call back and tells the server. */
bool bench_session_cancel(struct bench_session *s, struct bench_call *call) MUST_USE;

/* Writes the requests of the calls until bytes_max bytes wait to be sent. False: out of memory.
 * *ret_more: there is more to write. */
bool bench_session_pump(struct bench_session *s, size_t bytes_max, bool *ret_more) MUST_USE;

/* Handles the complete frames in bytes; *ret_taken is their size. Returns NULL, or a text that says
 * what is wrong. */
const char *bench_session_receive(struct bench_session *s, struct slice bytes, size_t *ret_taken)
    MUST_USE;

#endif

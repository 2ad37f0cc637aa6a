/* http2.h: an HTTP/2 server session on a connection (conn.h), built on nghttp2.
 *
 * Sources:  RFC 9113; the gRPC project's PROTOCOL-HTTP2 document and keepalive rules (A8, A9).
 *
 * A stream responds with messages and one status: response headers, DATA and trailers, or trailers
 * only if there is no message. Output is queued in the stream until the client's flow control
 * windows (RFC 9113 §5.2) and the socket allow the session to send it. A stream that is not a gRPC
 * call is handed over to http2_request.h.
 *
 * Owner:    the session belongs to its connection. A stream's memory belongs to the implementer of
 *           events->open, and is returned exactly once through events->closed.
 * Thread:   the event loop.
 * Bounds:   header lists are limited by HTTP2_HEADER_BYTES_MAX, and streams, windows and control
 *           frames by SETTINGS and nghttp2's flood limits. Queued output never makes the session
 *           refuse a stream. It is counted by lane, so that the owner can delay a response while
 *           others of its kind are unread, and a client that reads none of more than
 *           waiting_bytes_max of unary responses for write_stall_ms is disconnected. Buffers above
 *           HTTP2_OUT_REUSE_BYTES are charged to the connection's account by capacity. So is
 *           nghttp2's own memory above HTTP2_UNCHARGED_BYTES, and a connection over budget for that
 *           is closed.
 * Errors:   a stream error resets that stream; a session error closes the connection
 *           (conn_fail). */
#ifndef RPC_HTTP_HTTP2_H
#define RPC_HTTP_HTTP2_H

#include <nghttp2/nghttp2.h>

#include "rpc/http/http2_fields.h"
#include "rpc/http/http2_pool.h"
#include "rpc/http/http2_resets.h"
#include "rpc/wire/conn.h"

enum {
    HTTP2_WINDOW_BYTES = 1 << 20,            /* per connection, apart from http2_expect */
    HTTP2_WINDOW_BYTES_MAX = 16 << 20,       /* with that, and for a stream that has been resumed */
    HTTP2_INITIAL_WINDOW_BYTES = 128 * 1024, /* per stream: all that a paused one may receive */
    HTTP2_NARROW_WINDOW_BYTES = 1024 + 5,    /* the same in a narrow session: a small message */
    HTTP2_WIDE_SESSIONS = 16,      /* with this many wide ones, a new session begins narrow */
    HTTP2_NARROW_MS = 1000,        /* sessions stay narrow this long after a shortage */
    HTTP2_ALLOWED_STALLS_MAX = 16, /* each keeps a full socket buffer, which no budget covers */
    HTTP2_HEADER_BYTES_MAX = 16 * 1024,
    /* A header list this long closes the connection. It is no accident: a few bytes of HPACK table
     * references can expand to megabytes. */
    HTTP2_HEADER_BYTES_HOSTILE = 4 * HTTP2_HEADER_BYTES_MAX,
    /* So does exceeding HTTP2_HEADER_BYTES_MAX, which SETTINGS advertises, this many times. */
    HTTP2_OVERSIZED_LISTS_MAX = 32,
    /* A client whose calls all time out may reset its maximum number of streams at once, and soon
     * do so again. More resets than that are a flood (CVE-2023-44487). */
    HTTP2_RESET_BURST_MIN = 40 * 1000,
    HTTP2_RESETS_PER_S = 10 * 1000,
    HTTP2_PROBE_BYTES = 32 << 10,      /* half of grpc-go's initial window */
    HTTP2_OUT_REUSE_BYTES = 4096,      /* stream buffers up to this size are reused */
    HTTP2_UNCHARGED_BYTES = 48 * 1024, /* an idle session and a few streams */
    HTTP2_SMALL_BYTES = 64 * 1024,     /* a stream with more queued is interleaved with others */
};

enum http2_lane_id : uint8_t {
    HTTP2_LANE_SMALL,   /* single responses of up to HTTP2_SMALL_BYTES, and HTTP responses */
    HTTP2_LANE_LARGE,   /* larger ones */
    HTTP2_LANE_STREAMS, /* streams of messages, which a client may leave unread for long */
    HTTP2_LANE_COUNT
};

/* A session's output of one kind. Zero is empty. */
struct http2_lane {
    uint64_t waiting_bytes;
    uint64_t promised_bytes;
    /* The owner's queue of streams that wait for memory. The lists are valid while it has any. */
    uint32_t call_count;
    struct list calls;
    struct list link;
};

struct http2;
struct http2_request;

struct http2_out {
    uint8_t *data;
    size_t size;
    size_t sent;
    size_t capacity;
};

/* Must be the first member of the struct that handles the stream. */
struct http2_stream {
    struct http2 *session;
    struct list link; /* session->streams */
    int32_t id;
    bool request_ended;     /* the client has finished sending */
    bool headers_submitted; /* response headers were submitted */
    bool finished;          /* the status was submitted too */
    bool deferred;          /* nghttp2 must be resumed when there is new output */
    bool is_interleaved;    /* interleaved with other streams, frame by frame */
    bool reports_drained;   /* call events->drained once all output is sent */
    bool closed;
    bool is_paused;  /* by http2_stream_set_paused */
    bool is_dropped; /* being reset, and further input is ignored */
    bool is_evicted; /* its output has been discarded too */
    bool may_stall;  /* while it is open, the client may stop reading from the connection */
    enum http2_lane_id lane;
    uint8_t status;
    uint32_t missing_bytes;  /* of a message that is being queued in parts */
    size_t status_bytes;     /* size of the status text at the end of `out` */
    size_t staged_bytes;     /* bytes at the end of `out` that await http2_stream_commit */
    uint64_t promised_bytes; /* charged for the next buffer (http2_stream_promise) */
    uint64_t progress_ms;    /* if `out` is charged: when it last moved, or was allocated */
    struct http2_out out;
    struct http2_fields fields;
    struct http2_request *request; /* NULL: a gRPC call */
};

/* An error response for a stream that has sent no messages. */
struct http2_refusal {
    const char *http_status; /* static; "200" unless the request is not gRPC */
    uint32_t status;
    struct slice text;
    bool sends_encodings; /* send grpc-accept-encoding */
};

struct http2_events {
    /* Returns a zeroed or reused stream, or NULL to refuse it. */
    struct http2_stream *(*open)(void *owner, struct conn *c);
    /* Handles a request header, valid only during the call. Returns false if out of memory. */
    bool (*header)(struct http2_stream *s, struct slice name, struct slice value);
    void (*headers_end)(struct http2_stream *s);
    void (*data)(struct http2_stream *s, struct slice bytes);
    /* Returns the bytes (at least 1) to the next prefix or message boundary. */
    size_t (*bytes_to_boundary)(const struct http2_stream *s);
    void (*request_end)(struct http2_stream *s);
    /* The stream is being reset. No more of its request will be delivered. */
    void (*dropped)(struct http2_stream *s);
    /* The current input batch has been processed, and its data slices are about to become
     * invalid. */
    void (*batch_end)(void *owner);
    /* The stream's output has drained and reports_drained was set. This runs while frames are being
     * generated, so the owner may only record the fact. */
    void (*drained)(struct http2_stream *s);
    /* Returns the stream to its owner. Its buffer is at most HTTP2_OUT_REUSE_BYTES. */
    void (*closed)(struct http2_stream *s);
};

struct http2_options {
    const struct http2_events *events;
    void *owner;
    uint32_t stream_count_max; /* above INT32_MAX: no limit is advertised */
    uint32_t reset_burst;      /* raised to HTTP2_RESET_BURST_MIN */
    uint64_t waiting_bytes_max;
    uint32_t write_stall_ms;
    uint32_t keepalive_min_ms;
    uint32_t keepalive_interval_ms; /* 0: never */
    uint32_t keepalive_timeout_ms;
    uint64_t *refused;   /* counter of refused streams; borrowed */
    uint64_t *malformed; /* counter of streams reset as malformed; borrowed */
    uint64_t *stalled;   /* counter of HTTP requests that timed out; borrowed */
};

/* State shared by all sessions of a server. */
struct http2_env {
    struct http2_options options;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    struct http2_pool *pool;
    uint64_t drains;  /* times a lane of large responses dropped back to waiting_bytes_max */
    struct list wide; /* sessions that are not narrow */
    uint32_t wide_count;
    uint32_t allowed_stalls;  /* sessions with has_allowed_stall */
    uint64_t narrow_until_ms; /* no session is widened before */
};

struct http2 {
    struct conn *conn;
    struct http2_env *env;
    void (*on_output)(struct http2 *h); /* if ng is NULL: notifies grpc_local.h of a response */
    nghttp2_session *ng;
    int32_t data_id; /* stream of the DATA frame being received; 0: another frame type */
    struct http2_resets resets;
    struct http2_memory memory;
    uint64_t memory_charged_bytes;
    struct list wide_link; /* env->wide, unless is_narrow */
    struct list streams;
    struct list ready_requests;   /* struct http2_request whose response may advance */
    struct http2_stream *current; /* lookup cache: the stream of the last frame */
    uint64_t waiting_bytes;       /* output queued in the streams */
    uint64_t progress_ms;         /* when output was last sent, or was first queued */
    uint64_t ping_ms;             /* when our outstanding ping was sent; 0: none */
    uint64_t challenge_ms;        /* likewise, for http2_challenge */
    uint64_t client_ping_ms;      /* when the client's last ping arrived */
    uint64_t probe_bytes;         /* of DATA, since the bandwidth probe arrived */
    uint64_t reset_ms;            /* when we last reset a stream; 0: never */
    uint32_t header_bytes;        /* size of the header list being received */
    uint8_t oversized_lists;      /* number of oversized header lists */
    uint8_t ping_strikes;
    bool strikes_reset;    /* something was sent since the client's last ping */
    bool holds_probe;      /* its acknowledgement waits for other output */
    bool settings_seen;    /* the client's first SETTINGS frame has arrived */
    bool trailers_indexed; /* see http2_send.c */
    bool closing;          /* the final GOAWAY is queued */
    bool has_allowed_stall; /* a stream may have may_stall set */
    bool is_narrow;         /* its initial window is HTTP2_NARROW_WINDOW_BYTES */
    struct http2_lane lanes[HTTP2_LANE_COUNT];
};

/* Returns false if out of memory. */
bool http2_env_open(struct http2_env *env, const struct http2_options *options);
void http2_env_close(struct http2_env *env);

bool http2_open(struct http2_env *env, struct conn *c);
size_t http2_recv(struct http2 *h, struct slice bytes); /* returns the bytes consumed */
bool http2_pump(struct http2 *h);
uint64_t http2_time(struct http2 *h, uint64_t now_ms);
/* Closes one stream of a failed connection. Returns false if none is left. */
bool http2_close_stream(struct http2 *h);
void http2_close(struct http2 *h);

/* Sends GOAWAY to stop new streams. The connection closes after the last open one. */
void http2_shutdown(struct http2 *h);

/* Returns whether more than waiting_bytes_max of large responses is queued. */
static inline bool http2_is_congested(const struct http2 *h)
{
    return h->lanes[HTTP2_LANE_LARGE].waiting_bytes > h->env->options.waiting_bytes_max;
}

/* Pings the client to find out if it is running, unless challenge_ms shows an unanswered ping. */
void http2_challenge(struct http2 *h);

/* Estimates the memory queued for the socket. */
uint64_t http2_unsent_bytes(const struct http2 *h);

/* ---- receive windows (http2_window.c) ---- */

/* Narrows every session until http2_env_end_shortage, so that clients keep the requests for which
 * the server has no memory. Each client may still send what its connection's window allows. */
void http2_env_begin_shortage(struct http2_env *env);
void http2_env_end_shortage(struct http2_env *env, uint64_t now_ms);

/* Lets the client send large requests without waiting for credit, unless memory is short. */
void http2_widen(struct http2 *h);

/* Lets the client send a request that has its memory without using up the connection's window. */
void http2_expect(struct http2 *h, uint64_t request_bytes);

/* ---- streams ---- */

/* Charges `size` bytes, which must be available, in place of any earlier promise. The next buffer
 * that the stream is charged for uses up the promise. */
void http2_stream_promise(struct http2_stream *s, uint64_t size);

/* Moves a stream with a single response of this size to its lane, unless it has begun already. */
void http2_stream_choose_lane(struct http2_stream *s, uint64_t size);

/* Returns for how long the client has kept a charged buffer, or any part of an HTTP response, from
 * being sent, or 0. A stream that only waits for its turn on a connection that makes progress is
 * not paused. */
uint64_t http2_stream_paused_ms(const struct http2_stream *s);

/* Frees the stream's output at once, and resets it so that the client sees UNAVAILABLE. The request
 * must be safe to repeat. */
void http2_stream_evict(struct http2_stream *s);

/* Reserves `size` bytes of output, which the caller must fill before doing anything else. Returns
 * NULL if out of memory, over budget, or over the limit of 2 GiB per stream. */
uint8_t *http2_stream_reserve(struct http2_stream *s, size_t size);

/* Releases the stream's staged_bytes for sending. */
void http2_stream_commit(struct http2_stream *s);

/* Queues a malloc'ed block as output, taking ownership of it. The stream must have no other output
 * queued. If it is over budget or too large, frees the block and returns false. */
bool http2_stream_adopt(struct http2_stream *s, uint8_t *block, size_t size) MUST_USE;

/* Ends the stream with a status and its unencoded text, or resets it if missing_bytes is not 0. */
void http2_stream_finish(struct http2_stream *s, uint32_t status, struct slice text);

/* Rejects a stream on which nothing has been sent yet. */
void http2_stream_refuse(struct http2_stream *s, const struct http2_refusal *refusal);

/* Returns the size of the stream's unsent messages. */
static inline size_t http2_stream_waiting_bytes(const struct http2_stream *s)
{
    return s->out.size - s->out.sent;
}

/* Frees the buffer of a closed stream that will not be reused. */
void http2_stream_done(struct http2_stream *s);

/* Stops or resumes granting flow control credit for the request. Resuming also enlarges its
 * window. */
void http2_stream_set_paused(struct http2_stream *s, bool is_paused);

/* Exempts the connection from write_stall_ms until the stream is closed or reset, unless too many
 * are exempt already. */
void http2_stream_allow_stall(struct http2_stream *s);

const char *http2_nghttp2_version(void);

#endif

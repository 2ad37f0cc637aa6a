/* http2.h: one HTTP/2 server session for gRPC on a connection (conn.h), by nghttp2.
 *
 * Sources: RFC 9113; the gRPC project's PROTOCOL-HTTP2 text; its keepalive rules (A8, A9).
 *
 * A stream answers with messages and one status: response headers, DATA, trailers; or, without a
 * message, only the trailers. Bytes wait in the stream until the client's windows (RFC 9113 §5.2)
 * and the socket let the session send them.
 *
 * Owner:    the session belongs to its connection. The memory of a stream belongs to the code that
 *           answers events->open; events->closed gives it back, exactly once for each opened
 *           stream.
 * Thread:   the loop's.
 * Bounds:   header lists: HTTP2_HEADER_BYTES_MAX. Streams, windows and control frames: SETTINGS and
 *           nghttp2's flood limits. Bytes that wait in the streams of one connection:
 *           waiting_bytes_max. Above it new streams are refused, and a client that takes nothing
 *           for write_stall_ms loses its connection. Blocks from http2_stream_give count only for
 *           the second rule, so that small answers do not fail beside a large one; callers check
 *           http2_is_full before they give one. Buffers above HTTP2_OUT_KEPT_BYTES are charged to
 *           the connection's account by their capacity, and so is nghttp2's own memory above
 *           HTTP2_SESSION_FREE_BYTES; a connection that cannot pay for the latter is closed.
 * Errors:   an error of a stream ends that stream, one of the session ends its connection
 *           (conn_fail). */
#ifndef RPC_HTTP_HTTP2_H
#define RPC_HTTP_HTTP2_H

#include <nghttp2/nghttp2.h>

#include "rpc/http/http2_fields.h"
#include "rpc/http/http2_pool.h"
#include "rpc/http/http2_resets.h"
#include "rpc/wire/conn.h"

enum {
    HTTP2_WINDOW_BYTES = 1 << 20, /* per stream and per connection: room for a full request */
    HTTP2_HEADER_BYTES_MAX = 16 * 1024,
    /* A header list this long is no accident: a few bytes that refer to the header table can stand
     * for megabytes. So the connection ends. */
    HTTP2_HEADER_BYTES_HOSTILE = 4 * HTTP2_HEADER_BYTES_MAX,
    /* It also ends after this many lists above HTTP2_HEADER_BYTES_MAX, which SETTINGS announce. */
    HTTP2_LONG_LISTS_MAX = 32,
    HTTP2_SETTINGS_COUNT = 4,
    /* A client whose calls all time out resets all its streams at once, as many as it may have, and
     * soon the next ones. More resets than this are a flood (CVE-2023-44487). */
    HTTP2_RESET_BURST = 40 * 1000,
    HTTP2_RESETS_PER_S = 10 * 1000,
    HTTP2_OUT_KEPT_BYTES = 4096,          /* stream buffers up to this size are reused */
    HTTP2_SESSION_FREE_BYTES = 48 * 1024, /* an idle session and a few streams */
};

struct http2;

struct http2_out {
    uint8_t *data;
    size_t size;
    size_t sent;
    size_t capacity;
};

/* The first member of the struct that answers on the stream. */
struct http2_stream {
    struct http2 *session;
    struct list link; /* session->streams */
    int32_t id;
    bool request_ended; /* the client sends no more */
    bool answered;      /* response headers were submitted */
    bool finished;      /* the status was submitted, too */
    bool deferred;      /* nghttp2 must be told when there are new bytes */
    bool is_given;      /* out is a block from http2_stream_give */
    bool takes_turns;   /* with other streams, frame by frame */
    bool tells_drained; /* events->drained is due when nothing waits any more */
    bool closed;
    bool is_dropped; /* malformed: it is being reset, and the rest of it is ignored */
    uint8_t status;
    size_t tail_bytes; /* the status text, at the end of out */
    size_t held_bytes; /* at the end of out, not to be sent before http2_stream_commit */
    struct http2_out out;
    struct http2_fields fields;
};

/* An answer before any message, or instead of one. */
struct http2_refusal {
    const char *http_status; /* static; "200" unless the request is not gRPC */
    uint32_t status;
    struct slice text;
    bool tells_encodings; /* send grpc-accept-encoding: identity */
    const char *body;     /* plain text, for a client that is not gRPC; NULL: none */
};

struct http2_events {
    /* Returns a zeroed or reused stream; NULL: refuse it. */
    struct http2_stream *(*open)(void *owner, struct conn *c);
    /* A request header; name and value are valid during the call. False: no memory. */
    bool (*header)(struct http2_stream *s, struct slice name, struct slice value);
    void (*headers_end)(struct http2_stream *s);
    void (*data)(struct http2_stream *s, struct slice bytes);
    /* How many more bytes of data complete at most one message; at least 1. */
    size_t (*data_step)(const struct http2_stream *s);
    void (*request_end)(struct http2_stream *s);
    /* The stream is malformed. No more of its request follows. */
    void (*dropped)(struct http2_stream *s);
    /* All bytes that came in at once are handled; slices of data become invalid now. */
    void (*settle)(void *owner);
    /* Nothing waits in s any more, and tells_drained was set. Runs while frames are made, so the
     * owner may only take note of it. */
    void (*drained)(struct http2_stream *s);
    /* s belongs to the owner again; its buffer holds at most HTTP2_OUT_KEPT_BYTES. */
    void (*closed)(struct http2_stream *s);
};

struct http2_options {
    const struct http2_events *events;
    void *owner;
    uint32_t stream_count_max;
    uint64_t waiting_bytes_max;
    uint32_t write_stall_ms;
    uint32_t keepalive_min_ms;
    uint32_t keepalive_interval_ms; /* 0: never */
    uint32_t keepalive_timeout_ms;
    uint64_t *refused;   /* counter of refused streams; borrowed */
    uint64_t *malformed; /* counter of streams reset as malformed; borrowed */
};

/* What the sessions of one server share. */
struct http2_env {
    struct http2_options options;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    nghttp2_settings_entry settings[HTTP2_SETTINGS_COUNT];
    struct http2_pool *pool;
    uint64_t drains; /* how often a session fell back to waiting_bytes_max */
};

struct http2 {
    struct conn *conn;
    struct http2_env *env;
    void (*woken)(struct http2 *h); /* for grpc_local.h: there is an answer; or NULL */
    nghttp2_session *ng;
    int32_t data_id; /* the stream of the DATA frame being received; 0: it is another frame */
    struct http2_resets resets;
    struct http2_memory memory;
    uint64_t memory_charged_bytes;
    struct list streams;
    struct http2_stream *current; /* the stream of the last frame: the next is often its, too */
    uint64_t waiting_bytes;       /* waiting in the streams */
    uint64_t given_bytes;         /* the part of them in blocks from http2_stream_give */
    uint64_t progress_ms;         /* when waiting bytes were last sent, or the first came */
    uint64_t ping_ms;             /* when our unanswered ping was sent; 0: there is none */
    uint64_t client_ping_ms;      /* when the client's last one came */
    uint64_t reset_ms;            /* when we last reset a stream; 0: never */
    uint32_t header_bytes;        /* size of the header list being received */
    uint8_t long_lists;           /* header lists that were too long */
    uint8_t ping_strikes;
    bool strikes_reset;    /* something was sent since the client's last ping */
    bool settings_seen;    /* the client's first SETTINGS have come */
    bool trailers_indexed; /* see http2_send.c */
    bool ends;             /* the last GOAWAY is queued */
};

/* False: no memory. */
bool http2_env_open(struct http2_env *env, const struct http2_options *options);
void http2_env_close(struct http2_env *env);

bool http2_open(struct http2_env *env, struct conn *c);
size_t http2_recv(struct http2 *h, struct slice bytes); /* returns how many it has consumed */
bool http2_pump(struct http2 *h);
uint64_t http2_time(struct http2 *h, uint64_t now_ms);
bool http2_close_stream(struct http2 *h); /* one of a failed connection; false: none is left */
void http2_close(struct http2 *h);

/* Sends GOAWAY: no new streams; the connection ends with the last open one. */
void http2_shutdown(struct http2 *h);

/* More than waiting_bytes_max bytes wait, blocks included. */
bool http2_is_full(const struct http2 *h);

/* About how much memory waits for the socket, not counting blocks. */
uint64_t http2_unsent_bytes(const struct http2 *h);

/* Waiting bytes that are not in blocks. */
static inline uint64_t http2_copied_bytes(const struct http2 *h)
{
    return h->waiting_bytes - h->given_bytes;
}

/* ---- a stream ---- */

/* Returns room for size more bytes to send, which must be filled before anything else happens.
 * NULL: no memory, over budget, or past HTTP2's 2 GiB for one stream. */
uint8_t *http2_stream_room(struct http2_stream *s, size_t size);

/* Lets the stream send its held_bytes. */
void http2_stream_commit(struct http2_stream *s);

/* The same for bytes that are already in a block from malloc, which belongs to the stream from here
 * on. Nothing else may wait in the stream. False: over budget, or too large; the block is freed. */
bool http2_stream_give(struct http2_stream *s, uint8_t *block, size_t size) MUST_USE;

/* Ends the stream with a status and its text (raw bytes). */
void http2_stream_finish(struct http2_stream *s, uint32_t status, struct slice text);

/* Refuses the stream. Nothing may have been sent on it yet. */
void http2_stream_refuse(struct http2_stream *s, const struct http2_refusal *refusal);

/* The bytes of all messages that were not sent yet. */
static inline size_t http2_stream_waiting_bytes(const struct http2_stream *s)
{
    return s->out.size - s->out.sent;
}

/* Frees the buffer of a closed stream that its owner discards. */
void http2_stream_done(struct http2_stream *s);

#endif

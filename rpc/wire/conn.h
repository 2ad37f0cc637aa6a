/* conn.h: a server's accepted connections: input scheduling, output buffering and timeouts.
 *
 * A connection owns its socket and detects the client's protocol. Its session (http2.h, http1.h)
 * interprets the bytes and is called through struct conn_events.
 *
 * Input is processed immediately while the connection's pool (budget.h) has time left in this turn.
 * Otherwise it waits in the connection's backlog, and principals are served in rotation,
 * CONN_CHUNK_BYTES at a time. Within a chunk, the session checks conn_must_yield after every
 * request or message. Input therefore overruns its time by at most one handler, and the loop gets
 * to peers and other clients promptly (I10).
 *
 * TLS input is queued as ciphertext and decrypted under the same rule: one chunk at a time, and
 * only after all earlier plaintext has been processed. The bound holds whatever the records
 * contain.
 *
 * A connection is anonymous until its session identifies the client. When anonymous connections
 * exceed half of any of their limits, or fill the set, conn_set_flush evicts the heaviest ones.
 *
 * Output is corked: code that has something to write marks the connection dirty. At the end of the
 * turn, conn_set_flush lets the session fill the buffer and starts one send. Nothing more is
 * written while that send is in flight; the session queues the rest, up to its own cap.
 *
 * Socket buffers stay small until the client is identified. A socket is never closed with data in
 * it: the connection either drains, still charged to its principal, or is reset.
 *
 * Owner:    the set owns its connections. conn_fail only marks a connection. Teardown happens in
 *           conn_set_flush, so a session is never freed while its own code is running. The memory
 *           is freed once all in-flight operations have completed.
 * Thread:   the event loop.
 * Bounds:   conn_out holds at most CONN_OUT_BYTES_MAX; idle connections hold no buffer. Backlog and
 *           output are charged to the budget. A connection is closed if a send makes no progress
 *           for write_stall_ms, or if the handshake takes longer than CONN_HANDSHAKE_MS.
 * Errors:   a failure closes only the affected connection. */
#ifndef RPC_WIRE_CONN_H
#define RPC_WIRE_CONN_H

#include "base/buffer.h"
#include "base/io.h"
#include "rpc/wire/addr.h"
#include "rpc/wire/conn_usage.h"
#include "rpc/wire/counters.h"
#include "rpc/wire/stream.h"

enum {
    CONN_FIRST_BYTES_MAX = 24, /* enough to detect the protocol (RFC 9113 §3.4) */
    CONN_HANDSHAKE_MS = 10 * 1000,
    CONN_LINGER_MS = 1000,  /* delay between the final response and closing */
    CONN_THROTTLE_MS = 500, /* a limit, because later requests may matter more than rejected ones */
    /* The session stops filling the buffer at CONN_OUT_BYTES, but may overshoot by one frame and
     * its trailers. This is also the granularity at which a slow client's progress is observed. */
    CONN_OUT_BYTES = 128 * 1024,
    CONN_OUT_BYTES_MAX = CONN_OUT_BYTES + 64 * 1024,
    CONN_SPARE_BYTES = 16 * 1024, /* buffers up to this size are reused */
    CONN_SPARE_COUNT_MAX = 256,
    CONN_BACKLOG_BYTES = 16 * 1024, /* receiving pauses when the backlog reaches this size */
    /* Each handshake may use 256 KiB. Those waiting for a thread do not count, so legitimate
     * clients reach this limit only if a round trip takes as long as this many signatures. */
    CONN_HANDSHAKES_MAX = 1024,
    CONN_SOCKET_CHECK_MS = 1000,
    CONN_CHUNK_BYTES = 2048, /* the most input that a connection processes at a time */
    /* Time per turn for newly arrived input. Backlogs get the same amount again. */
    CONN_ANONYMOUS_US = 1000,
    CONN_RECEIVE_US = 10, /* kernel time per receive, charged to anonymous callers */
    CONN_AUTHENTICATED_US = 4000,
    CONN_FLUSH_US = 8000, /* time per turn for output; teardown gets the same amount again */
};

/* Flags that a listener sets on its connections. */
enum conn_kind {
    CONN_MONITORING_ONLY = 1, /* serve only the monitoring endpoints, and no gRPC */
    CONN_CONTROL = 2,         /* control socket: CONN_CONTROL_MAX more are admitted to a full set */
    CONN_MIXED = 4,           /* the filter is optional (WIRE_ACCEPTED_MIXED) */
};
enum { CONN_CONTROL_MAX = 8 };

enum conn_protocol { CONN_UNDECIDED, CONN_HTTP2, CONN_HTTP1, CONN_UNKNOWN };

/* Detects the protocol from a client's first bytes. Returns CONN_UNDECIDED if it needs more. */
enum conn_protocol conn_protocol_detect(struct slice first);

/* Why a connection was closed. Each reason has a counter. */
enum conn_end {
    CONN_END_CLOSED,  /* by the client, or by us after the last response */
    CONN_END_BROKEN,  /* protocol error */
    CONN_END_STALLED, /* the client stopped reading */
    CONN_END_TIMEOUT, /* handshake or ping timeout */
    CONN_END_EVICTED, /* it used too many resources */
    CONN_END_NOMEM,
};

struct conn;
struct conn_set;

struct conn_events {
    /* Called once c->protocol is known to be HTTP/2 or HTTP/1.1. Returns false if out of memory. */
    bool (*open)(struct conn *c);
    /* Returns the number of bytes consumed; the rest is offered again. The session must consume
     * something unless it calls conn_suspend_input, and must stop when conn_must_yield is true. */
    size_t (*bytes)(struct conn *c, struct slice bytes);
    /* Fills the output buffer. Returns false if the session has called conn_fail. */
    bool (*pump)(struct conn *c);
    /* Returns the number of unsent bytes queued in the session. */
    uint64_t (*waiting_bytes)(const struct conn *c);
    /* Checks the session's timeouts. Returns when to call again, or UINT64_MAX. */
    uint64_t (*time)(struct conn *c, uint64_t now_ms);
    /* Frees the session. Called only if `open` succeeded. */
    void (*close)(struct conn *c);
    /* Optional. Cancels one call of a failed connection, before `close`. Returns false if none is
     * left. */
    bool (*close_call)(struct conn *c);
};

struct conn_options {
    struct io *io;
    const struct conn_events *events;
    struct conn_counters *counters;
    bool has_http1; /* if false, HTTP/1.1 clients get a 505 response */
    uint32_t count_max;
    uint32_t write_stall_ms;
    uint64_t waiting_bytes_max; /* above this, reading pauses while a send is blocked */
    size_t data_bytes;          /* size of each connection's usage.data */
};

struct conn_spare;

/* Time spent on one pool's input. */
struct conn_pool_time {
    uint64_t spent_us;       /* in this turn */
    uint64_t descheduled_us; /* the part of spent_us when the process was not running */
    uint64_t resume_ms;      /* input is throttled until this time */
};

constexpr size_t CONN_TURNED_AWAY_MAX = 32; /* beyond that, the oldest is forgotten */
constexpr uint64_t CONN_TURNED_AWAY_MS = 500;

struct conn_turned_away {
    struct addr_host host;
    uint64_t until_ms;
};

struct conn_set {
    struct conn_options options;
    struct budget budget; /* the owner sets the limits for what its sessions charge */
    struct handshake_queue handshakes;
    struct conn_pool_time times[BUDGET_POOL_COUNT];
    uint64_t yield_us; /* deadline for the current chunk of input */
    bool is_chunk_anonymous;
    uint64_t cpu_us;      /* a recent reading of the loop's CPU time */
    uint64_t cpu_read_us; /* when it was taken */
    struct timer backlog_timer;
    struct list all;
    struct list dirty;
    struct list dead;
    struct list throttled; /* in conn_throttle order */
    size_t count;
    struct conn_spare *spare; /* free list of output buffers */
    size_t spare_count;
    bool is_closing; /* do not drain connections */
    struct conn_turned_away turned_away[CONN_TURNED_AWAY_MAX];
    size_t turned_away_next;
};

struct conn_out {
    uint8_t *data;
    size_t size;
    size_t capacity;
};

/* Packed, because testing a byte takes one instruction less than testing an int. */
enum __attribute__((packed)) conn_state {
    CONN_OPEN,
    CONN_CLOSING,  /* on set->dead, but output already in the kernel should be delivered */
    CONN_DRAINING, /* torn down, but back on set->all until that output is delivered */
    CONN_ENDED,    /* on set->dead with nothing to deliver, or torn down for good */
};

struct conn {
    struct conn_set *set;
    struct list link; /* set->all, or set->dead */
    struct list dirty_link;
    struct list throttle_link; /* set->throttled */
    struct wire_stream stream;
    unsigned kind; /* bits of enum conn_kind */
    enum conn_protocol protocol;
    enum conn_state state;
    bool established;     /* the handshake is complete */
    bool reading;         /* a receive is in flight */
    bool paused;          /* do not receive */
    bool suspended;       /* the session accepts no input until conn_resume_input */
    bool sending;         /* a send is in flight: the stream is using out.data, if any */
    bool close_when_sent; /* close once all output is sent */
    bool half_closed;     /* the client has half-closed and is waiting for the response */
    uint8_t first_size;
    uint8_t first[CONN_FIRST_BYTES_MAX];
    struct io_remote remote; /* saved at accept, because it is unavailable after a reset */
    uint64_t address;        /* the client's source address, as a principal ID */
    uint64_t handshake_charged;
    uint64_t ciphertext_charged_bytes;
    uint64_t decrypt_us; /* in total */
    uint64_t processed_bytes;
    struct buffer backlog;
    size_t backlog_done_bytes;
    uint32_t unserved_receives; /* since its input was last processed */
    uint64_t backlog_charged_bytes;
    struct conn_out out;
    size_t out_bytes_max; /* during events->pump: the session stops at this size */
    uint64_t out_charged_bytes;
    struct timer timer; /* for all timeouts; only ever moved earlier */
    uint64_t accepted_ms;
    uint64_t received_ms;          /* when input last arrived */
    uint64_t sending_ms;           /* when the in-flight send started */
    uint64_t throttle_ms;          /* when conn_throttle was called */
    uint64_t linger_ms;            /* when the lingering close ends, or 0 */
    uint32_t unacknowledged_bytes; /* at the latest check after the final send */
    uint64_t acknowledged_ms;      /* when unacknowledged_bytes last changed */
    void *session;
    struct conn_usage usage;
};

void conn_set_init(struct conn_set *set, const struct conn_options *options);

/* The set must be empty. */
void conn_set_done(struct conn_set *set);

/* Takes ownership of fd. Closes it immediately if the set has no slot for its address, or if out of
 * memory. `filter` is as in wire_open, and `kind` is a mask of enum conn_kind. */
void conn_set_accept(struct conn_set *set, int fd, struct wire_filter *filter, unsigned kind);

/* Sends buffered output and tears down failed connections, at the end of a turn. Work that does not
 * fit in CONN_FLUSH_US is left for the next turn, which then starts immediately (I10). */
void conn_set_flush(struct conn_set *set);

/* Closes all connections, leaving the kernel to deliver what they have already sent. */
void conn_set_close(struct conn_set *set);

/* Moves every authenticated connection to the principal returned by identity_of, and evicts those
 * that do not fit. If the tier is BUDGET_ANONYMOUS, the rest of the identity is ignored. A moved
 * connection may be visited again, and must then get the same identity. */
void conn_set_reassign(struct conn_set *set,
                       struct budget_identity (*identity_of)(void *owner, struct conn *c),
                       void *owner);

/* Charges the connection to an authenticated principal. Returns false like budget_move. */
bool conn_identify(struct conn *c, struct budget_identity identity) MUST_USE;

/* Closes the connection; its session is notified at the next flush. A second call has no effect
 * other than to abort draining. */
void conn_fail(struct conn *c, enum conn_end end);

/* Returns whether the connection is anonymous and other anonymous input is backlogged. */
bool conn_is_contended(const struct conn *c);

/* Returns whether the server is keeping the client's input waiting, so that a lack of progress is
 * no sign of a stalled client. */
bool conn_delays_input(const struct conn *c);

/* Stops reading from the connection until unthrottled, for at most CONN_THROTTLE_MS. Its requests
 * queue up at the client, at no cost to the server. A second call has no effect. */
void conn_throttle(struct conn *c);

/* Closes the next connection from the same host at once, if it arrives within CONN_TURNED_AWAY_MS.
 * The control socket is exempt. */
void conn_turn_away(const struct conn *c);

/* Resumes the `count` connections that have been throttled longest. */
void conn_set_unthrottle(struct conn_set *set, size_t count);

/* Between these two calls, input goes to the backlog instead of the session. */
void conn_suspend_input(struct conn *c);
void conn_resume_input(struct conn *c);

/* Returns whether the time for this input is used up. Valid only during events->bytes. The session
 * checks this between steps, each of which completes at most one request head or message. */
static inline bool conn_must_yield(const struct conn *c)
{
    struct io *io = c->set->options.io;
    /* Once the user is identified, the remaining input is charged to that user. */
    return (c->set->is_chunk_anonymous && !budget_is_anonymous(&c->usage.account)) ||
           io->ops->now_us(io) >= c->set->yield_us;
}

static inline struct budget_account *conn_account(struct conn *c)
{
    return &c->usage.account;
}

/* Marks the connection as having output to write. */
void conn_mark_dirty(struct conn *c);

/* Marks the handshake complete. From now on, only the session's own timeouts apply. */
void conn_establish(struct conn *c);

/* Closes the connection once all output has been sent. */
void conn_close_when_sent(struct conn *c);

/* Arranges for events->time to be called no later than at_ms. */
void conn_wake_by(struct conn *c, uint64_t at_ms);

/* Reserves `size` bytes at the end of the output buffer. Valid only during events->pump. Returns
 * NULL if out of memory. Growing copies the buffer, so it then also makes space for queued_bytes,
 * an estimate of the output that will follow. */
uint8_t *conn_out_reserve(struct conn *c, size_t size, uint64_t queued_bytes);

static inline bool conn_out_is_full(const struct conn *c)
{
    return c->out.size >= c->out_bytes_max;
}

static inline uint64_t conn_now_ms(const struct conn *c)
{
    return io_now_ms(c->set->options.io);
}

/* Returns for how long the current send has been in flight, or 0. */
static inline uint64_t conn_blocked_ms(const struct conn *c)
{
    return c->sending ? conn_now_ms(c) - c->sending_ms : 0;
}

#endif

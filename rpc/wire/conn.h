/* conn.h: the accepted connections of a server: receiving, one output buffer each, time-outs.
 *
 * A connection knows its socket and which protocol the client speaks. Its session (http2.h,
 * http1.h) interprets the bytes; the connection calls it through struct conn_events.
 *
 * Input is processed at once while the turn has time left for the connection's pool (budget.h).
 * Otherwise it waits in the connection's backlog, and principals take turns, CONN_PIECE_BYTES at a
 * time. Within such a piece, the session checks conn_must_yield after every request or message. So
 * input overruns its time by at most one handler, and the loop soon gets to peers and to other
 * clients (I10).
 *
 * TLS input waits as ciphertext, and is decrypted under the same rule, a piece at a time and only
 * when all earlier plaintext is processed. So it does not matter what the records contain.
 *
 * A connection is anonymous until its session identifies it. When anonymous connections hold more
 * than half of one of their limits, or fill the set, conn_set_flush closes the heaviest ones.
 *
 * Output is corked: code that has something to write marks the connection. At the end of a turn
 * conn_set_flush lets the session fill the buffer and starts one send. While that send is in flight
 * nothing more is written; the session keeps the rest, and has a cap for it.
 *
 * The kernel's memory is bounded as well. Socket buffers are small unless the connection has a
 * permit, and a socket is never closed with data in it: the connection drains, still charged to its
 * principal, or is reset.
 *
 * Owner:    the set owns its connections. conn_fail only marks one; the teardown happens in
 *           conn_set_flush, so no session is freed while its own functions run. The memory is freed
 *           when the operations in flight have completed.
 * Thread:   the loop's.
 * Bounds:   conn_out holds at most CONN_OUT_BYTES_MAX; idle connections hold no buffer. Backlog
 *           and output are charged to the budget. A connection ends when a send makes no progress
 *           for write_stall_ms, or the client does not show its protocol within CONN_HANDSHAKE_MS.
 * Errors:   any failure ends only that connection. */
#ifndef RPC_WIRE_CONN_H
#define RPC_WIRE_CONN_H

#include "base/buffer.h"
#include "base/io.h"
#include "rpc/wire/conn_usage.h"
#include "rpc/wire/counters.h"
#include "rpc/wire/stream.h"

enum {
    CONN_FIRST_BYTES_MAX = 24, /* enough to tell the protocols apart: RFC 9113 §3.4 */
    CONN_HANDSHAKE_MS = 10 * 1000,
    CONN_LINGER_MS = 1000, /* wait after an answer that ends the connection */
    CONN_HOLD_MS = 500,    /* at most: later requests may matter more than refused ones */
    /* The session stops filling the buffer at CONN_OUT_BYTES, and may exceed it by one frame and
     * its trailers. It is also the step in which a slow client's progress is seen. */
    CONN_OUT_BYTES = 128 * 1024,
    CONN_OUT_BYTES_MAX = CONN_OUT_BYTES + 64 * 1024,
    CONN_SPARE_BYTES = 16 * 1024, /* buffers up to this size are reused */
    CONN_SPARE_COUNT_MAX = 256,
    CONN_BACKLOG_BYTES = 16 * 1024, /* receiving pauses when this much waits */
    /* Each may take 256 KiB. Handshakes that wait for a thread do not count, so honest clients
     * only get there if a round trip takes as long as this many signatures. */
    CONN_HANDSHAKES_MAX = 1024,
    /* Permits for autotuned socket buffers, which grow to net.ipv4.tcp_wmem and tcp_rmem. */
    CONN_SEND_BUFFERS_MAX = 256,
    CONN_RECEIVE_BUFFERS_MAX = 64,
    CONN_SOCKET_CHECK_MS = 1000,
    CONN_PIECE_BYTES = 2048, /* the most input that a connection processes at a time */
    /* The time per turn for input that has just arrived, and as much again for backlogs. */
    CONN_ANONYMOUS_US = 1000,
    CONN_RECEIVE_US = 10, /* the kernel's time for a receive, which anonymous callers pay for */
    CONN_AUTHENTICATED_US = 4000,
    CONN_FLUSH_US = 8000, /* of a turn, for output, and as much again for teardown */
};

/* What a listener knows about its connections: bits. */
enum conn_kind {
    CONN_ONLY_PAGES = 1, /* they get only health and metrics, over HTTP/1.1 */
    CONN_CONTROL = 2,    /* they are the operator's: CONN_CONTROL_MAX fit when the set is full */
    CONN_MIXED = 4,      /* they may do without the filter (WIRE_ACCEPTED_MIXED) */
};
enum { CONN_CONTROL_MAX = 8 };

enum conn_protocol { CONN_UNDECIDED, CONN_HTTP2, CONN_HTTP1, CONN_FOREIGN };

/* Tells the protocol from a client's first bytes; CONN_UNDECIDED: more are needed. */
enum conn_protocol conn_protocol_detect(struct slice first);

/* Why a connection ends. Each reason has a counter. */
enum conn_end {
    CONN_END_CLOSED,  /* by the client, or by us after the last answer */
    CONN_END_BROKEN,  /* bad bytes */
    CONN_END_STALLED, /* the client does not read */
    CONN_END_SILENT,  /* no handshake, or no answer to a ping */
    CONN_END_EVICTED, /* it holds too much */
    CONN_END_NOMEM,
};

struct conn;
struct conn_set;

struct conn_events {
    /* The client's protocol is known: c->protocol is HTTP/2 or HTTP/1.1. False: no memory. */
    bool (*open)(struct conn *c);
    /* Returns how many bytes the session has consumed; the rest is offered again. It must consume
     * some, unless it calls conn_suspend_input, and must stop when conn_must_yield says so. */
    size_t (*bytes)(struct conn *c, struct slice bytes);
    /* There is room in the out buffer. False: the session has called conn_fail. */
    bool (*pump)(struct conn *c);
    /* The number of bytes that wait in the session to be sent. */
    uint64_t (*waiting_bytes)(const struct conn *c);
    /* Checks the session's time-outs. Returns when to call again, or UINT64_MAX. */
    uint64_t (*time)(struct conn *c, uint64_t now_ms);
    /* Frees the session; only called after open has returned true. */
    void (*close)(struct conn *c);
    /* Ends one call of a failed connection, ahead of `close`. False: none is left. May be NULL. */
    bool (*close_call)(struct conn *c);
};

struct conn_options {
    struct io *io;
    const struct conn_events *events;
    struct conn_counters *counters;
    bool has_http1; /* else HTTP/1.1 clients are told that this is HTTP/2 */
    uint32_t count_max;
    uint32_t write_stall_ms;
    uint64_t waiting_bytes_max; /* above it reading pauses while the socket takes nothing */
    size_t data_bytes;          /* of each connection's usage.data */
};

struct conn_spare;

/* The time that one pool's input has taken. */
struct conn_clock {
    uint64_t spent_us;       /* in this turn */
    uint64_t descheduled_us; /* the part of spent_us in which the process did not run */
    uint64_t resume_ms;      /* no input is processed before */
};

struct conn_set {
    struct conn_options options;
    struct budget budget; /* the owner sets the limits of what its sessions charge */
    struct handshake_queue handshakes[2]; /* by budget_principal.is_familiar */
    struct conn_clock clocks[BUDGET_POOL_COUNT];
    uint64_t yield_us; /* when the time for the current piece of input ends */
    bool is_piece_anonymous;
    uint64_t cpu_us;      /* a recent reading of the loop's CPU time */
    uint64_t cpu_read_us; /* when it was taken */
    struct timer backlog_timer;
    struct list resting;       /* authenticated principals with a backlog and a resume_ms */
    uint64_t resting_until_ms; /* the earliest of these */
    struct list all;
    struct list dirty;
    struct list dead;
    struct list held; /* in the order in which they were held */
    size_t count;
    struct conn_spare *spare; /* unused out buffers */
    size_t spare_count;
    bool is_closing; /* connections do not drain */
};

struct conn_out {
    uint8_t *data;
    size_t size;
    size_t capacity;
};

/* One direction of the socket. */
struct conn_buffer {
    struct budget_detached permit; /* stays with the principal that took it */
    uint64_t period_ms;            /* when the current period began */
    uint64_t period_bytes;
    uint64_t busy_ms; /* when a period last had enough traffic for a permit */
};

struct conn {
    struct conn_set *set;
    struct list link; /* set->all, or set->dead */
    struct list dirty_link;
    struct list hold_link; /* set->held */
    struct wire_stream stream;
    unsigned kind; /* bits of enum conn_kind */
    enum conn_protocol protocol;
    bool settled;     /* the handshake is done */
    bool reading;     /* a receive is in flight */
    bool paused;      /* do not receive */
    bool is_full;     /* the session takes no more bytes until conn_resume_input */
    bool sending;     /* a send is in flight: the kernel uses out.data */
    bool last_answer; /* close when everything is sent */
    bool read_all;    /* the client has ended its direction, and waits for the answer */
    bool ending;      /* on set->dead, or already torn down */
    bool may_drain;   /* ending, and the client is to get what the kernel has taken */
    bool is_draining; /* ending, but back on set->all until then */
    uint8_t first_size;
    uint8_t first[CONN_FIRST_BYTES_MAX];
    struct io_remote remote; /* as of the accept: a reset connection no longer has one */
    uint64_t address;        /* the client's source address, as a principal's ID */
    uint64_t handshake_charged;
    uint64_t ciphertext_charged_bytes;
    uint64_t decrypt_us; /* in total */
    uint64_t processed_bytes;
    struct buffer backlog;
    size_t backlog_done_bytes;
    uint32_t unserved_receives; /* since its input was last processed */
    uint64_t backlog_charged_bytes;
    struct conn_out out;
    size_t out_bytes_max; /* during events->pump: the session stops when it has written this much */
    uint64_t out_charged_bytes;
    struct timer timer; /* for all time-outs; it is only ever moved to an earlier time */
    uint64_t accepted_ms;
    uint64_t received_ms; /* when bytes last came */
    uint64_t sending_ms;  /* when the send in flight began */
    uint64_t held_ms;     /* when conn_hold was called */
    uint64_t linger_ms;   /* 0, or when the wait after the last answer ends */
    struct conn_buffer buffers[IO_DIRECTION_COUNT];
    uint32_t unacknowledged_bytes; /* at the last check after the last send */
    uint64_t acknowledged_ms;      /* when that last changed */
    void *session;
    struct conn_usage usage;
};

void conn_set_init(struct conn_set *set, const struct conn_options *options);

/* The set must be empty. */
void conn_set_done(struct conn_set *set);

/* Takes over fd, and closes it at once when the set has no slot for its address or memory is out.
 * filter: as in wire_open. kind: bits of enum conn_kind. */
void conn_set_accept(struct conn_set *set, int fd, struct wire_filter *filter, unsigned kind);

/* Ends the turn: sends the gathered output, and tears down connections that have failed. What
 * does not fit into CONN_FLUSH_US is left for the next turn, which then begins at once (I10). */
void conn_set_flush(struct conn_set *set);

/* Ends all connections. What they have sent is left to the kernel. */
void conn_set_close(struct conn_set *set);

/* Moves every authenticated connection to the principal that identity_of returns, and evicts those
 * that do not fit there. With the tier BUDGET_ANONYMOUS, the rest of the identity is ignored. A
 * connection that has moved may be visited again, and must then get the same identity. */
void conn_set_reassign(struct conn_set *set,
                       struct budget_identity (*identity_of)(void *owner, struct conn *c),
                       void *owner);

/* Ends the connection; its session is told at the next flush. A second call does nothing,
 * except that it cuts draining short. */
void conn_fail(struct conn *c, enum conn_end end);

/* Whether the connection is anonymous, and other anonymous input waits in the backlog. */
bool conn_is_contended(const struct conn *c);

/* Stops reading from the connection until it is released, or until CONN_HOLD_MS have passed. Its
 * requests wait with the client, where they cost the server nothing. A second call does nothing. */
void conn_hold(struct conn *c);

/* Releases `count` held connections, those that were held first. */
void conn_set_release(struct conn_set *set, size_t count);

/* Between these two calls the session gets no bytes; they wait in the backlog. */
void conn_suspend_input(struct conn *c);
void conn_resume_input(struct conn *c);

/* Only during events->bytes: whether the time for this input is used up. The session checks this
 * between steps, each of which completes at most one request head or message. */
static inline bool conn_must_yield(const struct conn *c)
{
    struct io *io = c->set->options.io;
    /* Once a user is known, the rest is processed on that user's time. */
    return (c->set->is_piece_anonymous && !budget_is_anonymous(&c->usage.account)) ||
           io->ops->now_us(io) >= c->set->yield_us;
}

static inline struct budget_account *conn_account(struct conn *c)
{
    return &c->usage.account;
}

/* Marks the connection as having something to write. */
void conn_mark(struct conn *c);

/* The handshake is done: from now on only the session's own time-outs apply. */
void conn_settle(struct conn *c);

/* Ends the connection when everything has been sent. */
void conn_close_flushed(struct conn *c);

/* Calls events->time at that moment, or before. */
void conn_wake_by(struct conn *c, uint64_t at_ms);

/* Only during events->pump: returns room for size bytes at the end of the out buffer. NULL: no
 * memory. */
uint8_t *conn_out_room(struct conn *c, size_t size);

static inline bool conn_out_is_full(const struct conn *c)
{
    return c->out.size >= c->out_bytes_max;
}

static inline uint64_t conn_now_ms(const struct conn *c)
{
    return io_now_ms(c->set->options.io);
}

#endif

/* grpc_internal.h: shared by grpc_server.c (listeners, connections), grpc_recv.c (requests),
 * grpc_upload.c (their pacing), grpc_memory.c (that of responses) and grpc.c (the functions that a
 * handler may call). */
#ifndef RPC_HTTP_GRPC_INTERNAL_H
#define RPC_HTTP_GRPC_INTERNAL_H

#include "rpc/http/grpc.h"
#include "rpc/http/grpc_codec.h"
#include "rpc/http/grpc_local.h"
#include "rpc/http/http1.h"
#include "rpc/http/http2_request.h"

enum {
    GRPC_SPARE_CALLS_MAX = 1024,
    GRPC_ARENA_BYTES_MIN = 64 * 1024,
    GRPC_ARENA_MESSAGES = 4, /* a call's arena can hold this many messages */
    GRPC_ACCEPT_RETRY_MS = 100,
    GRPC_UPLOAD_STALL_MS = 10 * 1000,
    /* less does not count as progress, unless it completes a message */
    GRPC_PROGRESS_BYTES = 8 * 1024,
    GRPC_CHALLENGE_MS = GRPC_PAUSED_MS / 4, /* a running client answers a ping within this time */
    GRPC_RESUME_MS = GRPC_PAUSED_MS / 2,    /* for clients to make progress after a general pause */
};

/* Reassembles a request message that arrived in fragments. */
struct grpc_in {
    uint8_t *data;
    size_t size;
    size_t capacity;
    uint64_t charged_bytes; /* charged as BUDGET_REQUEST_BYTES, for this buffer or the arena */
};

/* A response that is waiting for memory. Zero: none is. */
struct grpc_wait {
    uint64_t bytes; /* 0: granted, and `fn` is due */
    void (*fn)(void *owner, struct grpc_call *call);
    void *owner;
    struct list link; /* in a lane's calls, or among the granted ones */
};

struct grpc_call {
    struct http2_stream stream; /* must be the first member */
    struct grpc_server *server;
    const struct grpc_method *method; /* NULL: unknown */
    struct list link;                 /* server->in_batch while open, server->spare afterwards */
    struct arena arena;
    struct arena_meter meter; /* charges the arena once the headers have ended */
    bool is_over_budget;      /* the meter has denied an allocation */
    bool may_overdraw;        /* it denies none */
    struct grpc_metadata metadata;

    uint64_t began_us;
    bool is_counted; /* its end is recorded in the method's counters */
    bool is_nested;  /* made by another call */
    bool is_repeatable;
    uint64_t deadline_ms;
    uint64_t anonymous_until_ms; /* 0: the caller is identified */
    struct timer timer;
    void (*cancel_fn)(void *owner, struct grpc_call *call);
    void *cancel_owner;
    void (*drained_fn)(void *owner, struct grpc_call *call);
    void *drained_owner;
    struct list drained_link; /* server->drained */
    struct grpc_wait wait;

    struct slice path;         /* if the method is unknown */
    struct slice content_type; /* if it is not gRPC's */
    struct slice encoding;     /* if it is not identity */
    struct slice http_method;  /* if it is not POST */
    struct buffer head;        /* the headers so far, unless is_grpc (http2_head_add) */
    bool is_grpc; /* by its path or content type; otherwise it becomes an HTTP request */
    bool headers_ended;
    bool type_is_grpc;
    bool timeout_is_bad;
    bool has_token_header; /* from "token", which overrides "authorization" */

    uint64_t header_bytes;   /* charged as BUDGET_HEADER_BYTES */
    struct list upload_link; /* server->uploads, while the client has more to send */
    uint64_t upload_ms;      /* when the request last made progress */
    uint64_t upload_bytes;   /* received since then */

    struct grpc_prefix prefix;
    struct grpc_in in;
    struct grpc_reservation reservation;
    struct slice message; /* of a unary call, kept until the request has ended */
    bool message_seen;
    bool message_borrowed; /* the message is in the receive buffer, until on_batch_end */
};

struct grpc_listener {
    struct grpc_server *server;
    int fd;
    struct grpc_listen_options options;
    struct io_ref ref;
    bool accepting;
    struct timer retry;
};

struct grpc_server {
    struct grpc_options options;
    struct grpc_counters counters;
    struct conn_set conns;
    struct http2_env http2;
    struct slice *paths;                          /* of options.methods, in the same order */
    struct grpc_method_counters *method_counters; /* in the same order */
    struct grpc_listener listeners[GRPC_LISTENERS_MAX];
    size_t listener_count;

    struct list in_batch;     /* calls that started or got input since the last on_batch_end */
    struct list drained;      /* calls whose drained_fn is due */
    struct list ready_locals; /* struct grpc_local whose on_response is due */
    struct list spare;        /* free list of closed calls */
    size_t spare_count;
    struct list uploads; /* ordered by last progress, oldest first */
    struct timer upload_timer;
    struct list receiving;     /* granted reservations whose requests are still arriving */
    struct list reservations;  /* waiting, oldest first */
    uint64_t reservation_bytes_max; /* the largest of them, as of the last attempt to grant them */
    struct list waiting_lanes;      /* struct http2_lane with waiting calls, in round-robin order */
    struct timer memory_timer;      /* set while any request or response waits */
    struct grpc_call *oversized;    /* the waiting call that large responses yield to, or NULL */
    /* Until then, paused clients are not taken to hold up those that wait. */
    uint64_t readers_spared_until_ms;
    uint64_t uploads_spared_until_ms;
    uint64_t streams_yield_until_ms; /* a paused stream was evicted shortly before */
    uint64_t deadlines_end_us; /* end of this turn's slice for expiring calls; 0: not started */

    bool closing;
    struct timer grace;
    void (*closed_fn)(void *owner);
    void *closed_owner;
};

extern const struct http2_events grpc_stream_events;

/* Ends a call from the server side, notifying the handler if one holds it. */
void grpc_call_reject(struct grpc_call *call, const struct http2_refusal *refusal);

/* Like grpc_call_reject, with a formatted status text. */
void grpc_call_refuse(struct grpc_call *call, const char *http_status, enum grpc_status status,
                      const char *format, ...) PRINTF_FORMAT(4, 5);

/* Implements http2_events.bytes_to_boundary. */
size_t grpc_call_bytes_to_boundary(const struct http2_stream *s);

/* Record the start and end of the call in its method's counters. */
void grpc_call_count_begin(struct grpc_call *call);
void grpc_call_count_end(struct grpc_call *call, enum grpc_status status);

/* Takes the call away from its handler, and runs the handler's on_cancel. */
void grpc_call_cancel(struct grpc_call *call);

static inline struct budget_account *grpc_account_of(const struct grpc_call *call)
{
    return conn_account(call->stream.session->conn);
}

static inline bool grpc_call_holds_much(const struct grpc_call *call)
{
    return grpc_account_of(call)->held[BUDGET_RESPONSE_BYTES] >
           call->server->options.connection_out_bytes_max;
}

/* Resumes the responses for which there is memory now. */
void grpc_server_grant_memory(struct grpc_server *server);

/* Ends the streams of paused clients periodically, for as long as others wait for memory. */
void grpc_server_begin_checks(struct grpc_server *server);
void grpc_server_on_memory_time(void *owner);

/* Pings an HTTP/2 client unless a ping is outstanding, and returns whether that one is overdue. */
bool grpc_session_is_silent(struct http2 *session);

/* Charges the connection to the principal that the credentials identify. */
enum grpc_caller grpc_identify(struct grpc_server *server, struct conn *c,
                               struct grpc_metadata *metadata);

/* Like grpc_identify, and gives an anonymous call a deadline. Returns false if over budget. */
bool grpc_call_identify(struct grpc_call *call);

/* Returns whether GRPC_ANONYMOUS_MESSAGE_BYTES_MAX applies instead of message_bytes_max. */
bool grpc_call_has_anonymous_limit(const struct grpc_call *call);

/* Ends a call whose message exceeds that limit. */
void grpc_call_refuse_anonymous(struct grpc_call *call);

/* Sets the timer for the call's earliest deadline. */
void grpc_call_set_timer(struct grpc_call *call);
void grpc_call_on_deadline(void *owner);

/* Tracks upload progress, since a stalled upload holds memory that other clients need. */
void grpc_call_track_upload(struct grpc_call *call);

/* Reserves memory for a unary call's message, whose prefix has just arrived. */
void grpc_call_reserve_message(struct grpc_call *call);

/* In a narrow session, enlarges the window of a call that has more to send and need not wait. */
void grpc_call_open_window(struct grpc_call *call);

/* Passes a unary call's complete request to its handler. */
void grpc_call_dispatch_unary(struct grpc_call *call);

/* Resumes the requests for which there is memory now. */
void grpc_server_grant_reservations(struct grpc_server *server);

/* Ends the uploads of paused clients. Call it periodically while requests wait. */
void grpc_server_reclaim_reservations(struct grpc_server *server);

/* Frees the call's message, and releases its reservation. The arena stays charged. */
void grpc_call_release_message(struct grpc_call *call);

/* Rejects the call because it does not fit in its budget. */
void grpc_call_refuse_over_budget(struct grpc_call *call);

/* Fails requests whose clients have stopped sending. */
void grpc_server_on_upload_time(void *owner);

/* Frees the call, rather than returning it to the free list. */
void grpc_call_free(struct grpc_call *call);

#endif

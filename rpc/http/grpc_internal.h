/* grpc_internal.h: shared by grpc_server.c (listeners, connections), grpc_recv.c (requests) and
 * grpc.c (the functions that a handler may call). */
#ifndef RPC_HTTP_GRPC_INTERNAL_H
#define RPC_HTTP_GRPC_INTERNAL_H

#include "rpc/http/grpc.h"
#include "rpc/http/grpc_codec.h"
#include "rpc/http/http1.h"
#include "rpc/http/http2.h"

enum {
    GRPC_SPARE_CALLS_MAX = 1024,
    GRPC_ARENA_BYTES_MIN = 64 * 1024,
    GRPC_ARENA_MESSAGES = 4, /* a call's arena has room for this many messages */
    GRPC_ACCEPT_RETRY_MS = 100,
    GRPC_UPLOAD_STALL_MS = 10 * 1000,
    GRPC_UPLOAD_STEP_BYTES = 8 * 1024, /* less is no progress, unless it completes a message */
};

/* A request message that did not come in one piece. */
struct grpc_in {
    uint8_t *data;
    size_t size;
    size_t capacity;
    uint64_t counted_bytes; /* charged as BUDGET_REQUEST_BYTES, for this or for the arena */
};

struct grpc_call {
    struct http2_stream stream; /* must be the first member */
    struct grpc_server *server;
    const struct grpc_method *method; /* NULL: unknown */
    struct list link;                 /* server->fresh while open, server->spare afterwards */
    struct arena arena;
    struct arena_meter meter; /* charges the arena, from the end of the headers on */
    bool is_over_budget;      /* the meter has refused */
    struct grpc_metadata metadata;

    uint64_t began_us;
    bool is_counted; /* in its method's counters */
    bool is_inner;   /* made by another call */
    uint64_t deadline_ms;
    uint64_t anonymous_until_ms; /* 0: the caller is known */
    struct timer timer;
    void (*gone_fn)(void *owner, struct grpc_call *call);
    void *gone_owner;
    void (*drained_fn)(void *owner, struct grpc_call *call);
    void *drained_owner;
    struct list drained_link; /* server->drained */

    struct slice path;         /* if the method is unknown */
    struct slice content_type; /* if it is not gRPC's */
    struct slice encoding;     /* if it is not identity */
    struct slice http_method;  /* if it is not POST */
    bool headers_ended;
    bool type_is_ours;
    bool timeout_is_bad;
    bool token_is_exact; /* from "token", which wins over "authorization" */

    uint64_t header_bytes;   /* charged as BUDGET_HEADER_BYTES */
    struct list upload_link; /* server->uploads, while the client has more to send */
    uint64_t upload_ms;      /* when the request last made progress */
    uint64_t upload_bytes;   /* that came since */

    struct grpc_prefix prefix;
    struct grpc_in in;
    struct slice message; /* of a unary call, kept until the request has ended */
    bool message_seen;
    bool message_borrowed; /* the message is in the receive buffer, until on_settle */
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

    struct list fresh;   /* calls that began or got bytes since the last on_settle */
    struct list drained; /* calls whose drained_fn is due */
    struct list news;    /* struct grpc_local whose on_answer is due */
    struct list spare;   /* closed calls, to be reused */
    size_t spare_count;
    struct list uploads; /* ordered by the last progress, oldest first */
    struct timer upload_timer;
    uint64_t deadlines_end_us; /* of this turn's slice for expired calls; 0: none has expired */

    bool closing;
    struct timer grace;
    void (*closed_fn)(void *owner);
    void *closed_owner;
};

extern const struct http2_events grpc_stream_events;

/* Ends a call from the server's side. If a handler holds the call, the handler is told. */
void grpc_call_reject(struct grpc_call *call, const struct http2_refusal *refusal);

/* As http2_events.data_step. */
size_t grpc_call_data_step(const struct http2_stream *s);

/* Count the begin and the end of the call for its method. */
void grpc_call_count_begin(struct grpc_call *call);
void grpc_call_count_end(struct grpc_call *call, enum grpc_status status);

/* Ends the handler's claim to the call, and tells the handler. */
void grpc_call_lose(struct grpc_call *call);

static inline struct budget_account *grpc_account_of(const struct grpc_call *call)
{
    return conn_account(call->stream.session->conn);
}

/* Charges the connection to the principal whose credentials these are. */
enum grpc_caller grpc_identify(struct grpc_server *server, struct conn *c,
                               struct grpc_metadata *metadata);

/* The same for a call, which gets a deadline if it is anonymous. False: over budget. */
bool grpc_call_identify(struct grpc_call *call);

/* Whether GRPC_ANONYMOUS_MESSAGE_BYTES_MAX applies to the call, instead of message_bytes_max. */
bool grpc_call_has_anonymous_limit(const struct grpc_call *call);

/* Ends a call whose message exceeds that limit. */
void grpc_call_refuse_anonymous(struct grpc_call *call);

/* Sets the timer for the earlier of the call's deadlines. False: the loop has no timer left. */
bool grpc_call_set_timer(struct grpc_call *call);
void grpc_call_on_deadline(void *owner);

/* Ends requests whose clients have stopped sending. */
void grpc_server_on_upload_time(void *owner);

/* Frees the call's memory for good. */
void grpc_call_free(struct grpc_call *call);

#endif

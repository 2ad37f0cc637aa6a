/* grpc.h: a gRPC server over HTTP/2 (nghttp2 sessions on struct io).
 *
 * Sources: the gRPC project's PROTOCOL-HTTP2 text (framing, grpc-timeout, status trailers,
 *          percent-encoding) and statuscodes; RFC 9113.
 *
 * A call is one stream. The server decodes its framing, limits its size, watches its deadline, and
 * passes each request message to the method's handler: for a unary call when the client has ended
 * its request, for a stream as the messages come. The handler answers at once or later with
 * grpc_call_send and grpc_call_finish.
 *
 * Owner:    the server owns the calls. A handler may keep the pointer until it has called finish,
 *           or until its on_gone ran (client cancelled, deadline passed, connection lost). Exactly
 *           one of these ends each call; the pointer is invalid after it.
 * Lifetime: a message slice is valid only during the handler's call, unless it is copied to the
 *           call's arena. Sent bytes are copied before the function returns.
 * Thread:   the loop's. Responses gather during a turn and are sent at grpc_server_flush, which
 *           also ends broken connections. on_gone runs there, from timers, or while a client's
 *           bytes are handled; of the functions of this header only flush and close may call it.
 * Bounds:   options, divided among principals (budget.h). A connection is charged to the caller who
 *           last showed credentials on it. Every cap has a counter in grpc_counters and an answer:
 *           a connection past connection_count_max displaces an anonymous one or is closed at once,
 *           a stream past stream_count_max is refused, a message past message_bytes_max gets
 *           RESOURCE_EXHAUSTED. A client that does not read its answers is no longer read from, and
 *           is disconnected after write_stall_ms.
 * Errors:   bad bytes end their own connection (GOAWAY where HTTP/2 allows), nothing else. */
#ifndef RPC_HTTP_GRPC_H
#define RPC_HTTP_GRPC_H

#include "base/arena.h"
#include "base/histogram.h"
#include "base/io.h"
#include "proto/grpc_status.h"
#include "rpc/wire/budget.h"
#include "rpc/wire/counters.h"

enum {
    GRPC_LISTENERS_MAX = 32,
    GRPC_BLOCK_BYTES_BEFORE = 5, /* the prefix of each message on the wire */
    /* A call without valid credentials ends after this long: enough for a login under load. */
    GRPC_ANONYMOUS_CALL_MS = 30 * 1000,
    /* A larger message of such a call is not read, let alone decompressed or decoded. The scheduler
     * learns that an address is heavy only by serving it, so its first request must be cheap. */
    GRPC_ANONYMOUS_MESSAGE_BYTES_MAX = 16 << 10,
    /* What anonymous connections may hold together, on top of the limits in the options. They are
     * evicted from half of this on. */
    GRPC_ANONYMOUS_CALLS_MAX = 16384,    /* after a failover, thousands of clients log in at once */
    GRPC_ANONYMOUS_BYTES_MAX = 32 << 20, /* for each kind of memory */
};

struct conn_usage;
struct grpc_server;
struct grpc_call;
struct http1_env;

/* Metadata that the services know by name. The slices are valid as long as the call. */
struct grpc_metadata {
    struct slice authorization; /* the token, from "token" or else "authorization"; or empty */
    bool has_leader;            /* "hasleader: true": refuse the call if there is no leader */
    bool is_token_rejected;     /* it can never become valid, so it need not be verified again */
};

enum grpc_caller {
    GRPC_CALLER_KNOWN,
    GRPC_CALLER_ANONYMOUS,  /* the connection stays with its principal */
    GRPC_CALLER_OVER_BUDGET /* the caller's principal cannot take on this connection */
};

struct grpc_method {
    const char *path;    /* "/etcdserverpb.KV/Put" */
    bool client_streams; /* more than one request message may come */
    /* One request message. May finish the call. */
    void (*on_message)(void *owner, struct grpc_call *call, struct slice message);
    /* The client will send no more. Only for client_streams; may be NULL otherwise. */
    void (*on_half_close)(void *owner, struct grpc_call *call);
};

struct grpc_options {
    struct io *io;                     /* borrowed */
    const struct grpc_method *methods; /* borrowed, ordered by path (strcmp) */
    size_t method_count;
    size_t conn_data_bytes; /* of the owner's state for each connection (conn_usage.data) */
    void *owner;            /* the handlers' first argument */
    /* Returns the caller's tier, and in *ret_name the user, or nothing to budget by source address.
     * cert_name is as in grpc_call_cert_name. This only decides who pays; it grants no access. It
     * may set metadata->is_token_rejected. NULL: everyone is BUDGET_USER. */
    enum budget_tier (*identify)(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                                 struct slice *ret_name);
    /* Must finish a call that exceeds GRPC_ANONYMOUS_MESSAGE_BYTES_MAX, with a status that tells
     * the client what is wrong with its credentials. Required with identify. */
    void (*refuse_anonymous)(void *owner, struct grpc_call *call);
    /* Runs when a call of one of the methods ends, however that comes; may be NULL.
     * grpc_call_owner still works. */
    void (*on_end)(void *owner, const struct grpc_call *call, enum grpc_status status,
                   uint64_t took_us);
    const struct http1_env *http1; /* borrowed: answers HTTP/1.1; NULL: nothing does */
    uint32_t connection_count_max;
    uint32_t stream_count_max;         /* per connection, announced in SETTINGS */
    uint32_t call_count_max;           /* open at once, over all connections */
    uint64_t header_bytes_max;         /* for the metadata of open calls, over all connections */
    uint32_t message_bytes_max;        /* of a request message */
    const char *message_too_large;     /* the status text for larger ones; NULL: grpc-go's text */
    uint64_t request_bytes_max;        /* for requests until they are answered, all connections */
    const char *request_bytes_full;    /* the status text above that limit */
    uint64_t response_bytes_max;       /* for responses waiting to be sent, all connections */
    uint64_t connection_out_bytes_max; /* for responses waiting to be sent: above it new streams are
                                        * refused, and reading pauses while the socket is full */
    uint32_t write_stall_ms;           /* a client that accepts less than 128 KiB in it is closed */
    uint32_t keepalive_min_ms;         /* more frequent pings get too_many_pings (etcd: 5 s) */
    uint32_t keepalive_interval_ms;    /* idle connections are pinged (etcd: 2 h); 0: never */
    uint32_t keepalive_timeout_ms;     /* and closed if no answer comes in this time (etcd: 20 s) */
};

struct grpc_counters {
    struct conn_counters connections;
    uint64_t calls_busy; /* ended by grpc_call_finish_busy */
    uint64_t calls_started;
    uint64_t calls_open;
    uint64_t calls_too_large;
    uint64_t calls_refused;     /* at a cap on calls, streams, or bytes of requests or responses */
    uint64_t calls_malformed;   /* reset because of their headers or their length */
    uint64_t calls_stalled;     /* requests without progress for GRPC_UPLOAD_STALL_MS */
    uint64_t calls_anonymous;   /* ended after GRPC_ANONYMOUS_CALL_MS */
    uint64_t responses_refused; /* because of response_bytes_max */
    uint64_t calls_gone;        /* cancelled, deadline passed, or connection lost */
};

/* The counters of one method. */
struct grpc_method_counters {
    uint64_t started;
    uint64_t finished[GRPC_STATUS_COUNT]; /* by status; when the client left it is GRPC_CANCELLED */
    uint64_t received;                    /* messages */
    uint64_t sent;
    struct histogram times; /* from the headers to the status */
};

#define GRPC_SERVER_ERRORS(X)               \
    X(GRPC_SERVER_OK, "ok")                 \
    X(GRPC_SERVER_E_NOMEM, "out of memory") \
    X(GRPC_SERVER_E_OPTIONS, "options out of bounds, or methods not in order")

#define GRPC_SERVER_ENUM_ENTRY(name, text) name,
enum grpc_err { GRPC_SERVER_ERRORS(GRPC_SERVER_ENUM_ENTRY) };
#undef GRPC_SERVER_ENUM_ENTRY

const char *grpc_server_strerror(enum grpc_err err);

enum grpc_err grpc_server_open(struct grpc_server **ret_s, const struct grpc_options *options)
    MUST_USE;

/* Accepts connections on one more address, of at most GRPC_LISTENERS_MAX. *ret_bound tells which
 * port was chosen for port 0. 0 or -errno. */
int grpc_server_listen(struct grpc_server *s, const struct io_addr *addr,
                       struct io_addr *ret_bound);

struct grpc_listen_options {
    struct wire_filter *filter; /* such as TLS; NULL: bytes pass unchanged. Outlives the server */
    unsigned kind;              /* bits of enum conn_kind. With CONN_CONTROL only processes of root
                                 * and of this process' own user are accepted, on a unix socket */
};

int grpc_server_listen_as(struct grpc_server *s, const struct io_addr *addr,
                          const struct grpc_listen_options *options, struct io_addr *ret_bound);

/* Sends what gathered in this turn. The owner calls this at the end of each turn. */
void grpc_server_flush(struct grpc_server *s);

const struct grpc_counters *grpc_server_counters(const struct grpc_server *s);

/* Call this whenever grpc_options.identify may answer differently than before. A connection that is
 * charged to a user keeps at most the tier that login_tier returns. If that is BUDGET_ANONYMOUS, or
 * there is no user, it is identified again as if by a call without a token. */
void grpc_server_reassign(struct grpc_server *s,
                          enum budget_tier (*login_tier)(void *owner, struct slice user));

/* For the limits of the resources that the services charge. Valid as long as the server. */
struct budget *grpc_server_budget(struct grpc_server *s);

/* The caps in grpc_options; those in bytes with how much of them is in use. */
struct grpc_usage {
    uint64_t connections_max;
    uint64_t calls_max;
    uint64_t request_bytes;
    uint64_t request_bytes_max;
    uint64_t response_bytes;
    uint64_t response_bytes_max;
};
struct grpc_usage grpc_server_usage(const struct grpc_server *s);

/* One for each of grpc_options.methods. */
const struct grpc_method_counters *grpc_server_method_counters(const struct grpc_server *s);

/* There is room again: resumes reading from this many held connections, oldest first. */
void grpc_server_take_more(struct grpc_server *s, size_t connections);

/* How often a connection ceased to be congested (grpc_call_is_congested). */
uint64_t grpc_server_drains(const struct grpc_server *s);

/* Stops accepting, sends GOAWAY, lets open calls finish until the deadline, then closes all
 * connections. `fn` runs when nothing is left; the server is freed by then. */
void grpc_server_close(struct grpc_server *s, uint32_t grace_ms, void (*fn)(void *owner),
                       void *owner);

/* ---- a call ---- */

/* Memory that is freed with the call, so when finish or on_gone ends it; limited to a few times
 * message_bytes_max. It is charged to the caller as it grows (request_bytes_max), so any allocation
 * can fail. */
struct arena *grpc_call_arena(struct grpc_call *call);

/* Whether an allocation has failed because the caller's share of request_bytes_max was used up. */
bool grpc_call_is_over_budget(const struct grpc_call *call);

const struct grpc_metadata *grpc_call_metadata(const struct grpc_call *call);

/* The common name in the client's certificate, which was verified; NULL: it showed none. Valid as
 * long as the call. */
const char *grpc_call_cert_name(const struct grpc_call *call);

/* Whether root or our own user calls, on a listener with CONN_CONTROL: it may do everything. */
bool grpc_call_is_control(const struct grpc_call *call);

/* Whether another call makes this one (grpc_local_open_within). */
bool grpc_call_is_inner(const struct grpc_call *call);

/* The time since the call began. */
uint64_t grpc_call_age_us(const struct grpc_call *call);

/* Checks the credentials of a call again, unless it is charged to a user. False: the caller's
 * principal has no capacity for this connection, and the call must be refused. */
bool grpc_call_identify_again(struct grpc_call *call) MUST_USE;

/* Where the caller is. Costs a system call. */
void grpc_call_remote(const struct grpc_call *call, struct io_remote *ret_remote);

/* The index of the call's method in grpc_options.methods. */
size_t grpc_call_method(const struct grpc_call *call);

/* The client's deadline, on the clock of now_ms; UINT64_MAX: none. */
uint64_t grpc_call_deadline_ms(const struct grpc_call *call);

/* The server ends a call this long after its deadline, which the client has to notice first.
 * Otherwise a write is made twice:
 *   1. a put is committed, but this member's disk stalls, so it does not answer
 *   2. it ends the call with DEADLINE_EXCEEDED, a millisecond early by the client's clock
 *   3. etcd's Go client takes that for the time-out of one attempt, and sends the put again. */
enum { GRPC_DEADLINE_GRACE_MS = 250 };

/* A handler that keeps the call beyond on_message registers here. */
void grpc_call_on_gone(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                       void *owner);

/* The owner that was registered with grpc_call_on_gone; NULL: none yet. With it the next message of
 * a stream finds its owner. */
void *grpc_call_owner(const struct grpc_call *call);

/* Adds one response message: returns room for size bytes, which the caller must fill before it
 * does anything else with the call. So a message is packed directly into the send buffer. NULL:
 * out of memory, above response_bytes_max, or past 2 GiB for one call; then finish the call with
 * an error. */
uint8_t *grpc_call_send(struct grpc_call *call, size_t size);

/* Adds `count` messages that take several turns to write. `size` includes their prefixes
 * (grpc_codec.h), which the caller writes too. Neither they nor later messages are sent before
 * grpc_call_commit, and all are dropped if the call ends first. False: as for grpc_call_send. */
bool grpc_call_reserve(struct grpc_call *call, size_t count, size_t size) MUST_USE;
uint8_t *grpc_call_reserved(struct grpc_call *call); /* may move when a message is added */
void grpc_call_commit(struct grpc_call *call);

/* So many bytes wait for this client to read them that a large response should be delayed until
 * grpc_server_drains changes. */
bool grpc_call_is_congested(const struct grpc_call *call);

/* So many bytes of grpc_call_send wait for this client that its new calls are refused. Small
 * responses should be delayed, too. A turn of the loop follows when that ends. */
bool grpc_call_is_blocked(const struct grpc_call *call);

/* Of the call's connection. Valid as long as the call. */
struct conn_usage *grpc_call_usage(struct grpc_call *call);

/* Like grpc_call_send, but without a copy, for a message that was packed elsewhere. The block comes
 * from malloc, has GRPC_BLOCK_BYTES_BEFORE spare bytes in front of the message, and belongs to the
 * server from here on. Nothing else may wait on the call. False where grpc_call_send returns NULL;
 * the block is freed. */
bool grpc_call_send_block(struct grpc_call *call, uint8_t *block, size_t size) MUST_USE;

/* Bytes that were sent with grpc_call_send and still wait. A stream of many messages checks this
 * before the next one. */
size_t grpc_call_waiting_bytes(const struct grpc_call *call);

/* Runs fn once, at a grpc_server_flush after everything that waits now has been sent. Something
 * must be waiting. */
void grpc_call_on_drained(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                          void *owner);

/* Ends the call. text: the status message, any bytes (percent-encoded on the wire); NULL with
 * GRPC_OK. */
void grpc_call_finish(struct grpc_call *call, enum grpc_status status, const char *text);

/* Stops reading from the call's connection until grpc_server_take_more, or for half a second. */
void grpc_call_hold(struct grpc_call *call);

/* Ends the call with RESOURCE_EXHAUSTED for lack of room, and holds its connection. Without the
 * hold, a client that goes on asking would keep the server busy with refusing. */
void grpc_call_finish_busy(struct grpc_call *call, const char *text);

#endif

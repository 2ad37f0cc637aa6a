/* grpc.h: a gRPC server over HTTP/2 (nghttp2 sessions on struct io).
 *
 * Sources:  the gRPC project's PROTOCOL-HTTP2 (framing, grpc-timeout, status trailers,
 *           percent-encoding) and statuscodes documents; RFC 9113.
 *
 * A call is one stream. The server decodes its framing, enforces its size limit and deadline, and
 * passes each request message to the method's handler: after the request has ended for a unary
 * call, and on arrival for a streaming one. The handler responds, immediately or later, with
 * grpc_call_send and grpc_call_finish.
 *
 * Owner:    the server owns the calls. A handler may keep the pointer until it finishes the call or
 *           its on_cancel callback runs (cancelled, deadline exceeded, or connection lost). Exactly
 *           one of the two ends each call and invalidates the pointer.
 * Lifetime: a message slice is valid only during the handler, unless copied to the call's arena.
 *           Response bytes are copied before the sending function returns.
 * Thread:   the event loop. Responses are buffered during a turn and sent by grpc_server_flush,
 *           which also closes broken connections. on_cancel runs from there, from timers, or during
 *           input processing. Of the functions in this header, only flush and close may call it.
 * Bounds:   grpc_options, divided among principals (budget.h). A connection is charged to the
 *           caller that last presented credentials on it. Every limit has a counter in
 *           grpc_counters and a defined response: a connection over connection_count_max evicts an
 *           anonymous one or is closed, a stream over stream_count_max is refused, and a message
 *           over message_bytes_max gets RESOURCE_EXHAUSTED. A response waits for memory
 *           (grpc_call_await_memory). A client that does not read its socket has its input paused,
 *           and is disconnected after write_stall_ms.
 * Errors:   a protocol error closes only its own connection, with GOAWAY where HTTP/2 allows. */
#ifndef RPC_HTTP_GRPC_H
#define RPC_HTTP_GRPC_H

#include "base/arena.h"
#include "base/error.h"
#include "base/histogram.h"
#include "base/io.h"
#include "proto/grpc_status.h"
#include "rpc/wire/budget.h"
#include "rpc/wire/counters.h"

enum {
    GRPC_LISTENERS_MAX = 32,
    GRPC_MESSAGE_BYTES_MAX = INT32_MAX, /* the most that gRPC's libraries can receive */
    GRPC_BLOCK_BYTES_BEFORE = 5,        /* the prefix of each message on the wire */
    GRPC_UNCHARGED_BYTES = 4096 - GRPC_BLOCK_BYTES_BEFORE, /* such a response never has to wait */
    /* A client that has read nothing of a response, or sent nothing of a request, for this long
     * loses it, if another needs the memory. */
    GRPC_PAUSED_MS = 2000,
    /* The time limit for a call without valid credentials: enough for a login under load. */
    GRPC_ANONYMOUS_CALL_MS = 30 * 1000,
    /* Larger messages on such a call are not read, let alone decompressed or decoded. The scheduler
     * learns that an address is expensive only by serving it, so its first request must be
     * cheap. */
    GRPC_ANONYMOUS_MESSAGE_BYTES_MAX = 16 << 10,
    /* Totals for all anonymous connections, in addition to the limits in the options. Eviction
     * starts at half of these. */
    GRPC_ANONYMOUS_CALLS_MAX = 16384,    /* after a failover, thousands of clients log in at once */
    GRPC_ANONYMOUS_BYTES_MAX = 32 << 20, /* for each kind of memory */
};

struct conn_usage;
struct grpc_server;
struct grpc_call;
struct http_env;

/* The metadata that the services use. The slices are valid for the lifetime of the call. */
struct grpc_metadata {
    struct slice authorization; /* the token, from "token" or else "authorization"; or empty */
    bool has_leader;            /* "hasleader: true": reject the call if there is no leader */
    bool is_from_go_client;     /* etcd's, which alone sends "client-api-version" */
    bool is_token_rejected;     /* the token can never become valid, so skip verifying it again */
};

enum grpc_caller {
    GRPC_CALLER_IDENTIFIED,
    GRPC_CALLER_ANONYMOUS,  /* the connection stays with its principal */
    GRPC_CALLER_OVER_BUDGET /* the connection does not fit in the principal's share */
};

struct grpc_method {
    const char *path;    /* "/etcdserverpb.KV/Put" */
    bool client_streams; /* the client may send more than one message */
    /* Handles one request message. May finish the call. */
    void (*on_message)(void *owner, struct grpc_call *call, struct slice message);
    /* The client has finished sending. Used only with client_streams; may be NULL otherwise. */
    void (*on_half_close)(void *owner, struct grpc_call *call);
};

struct grpc_options {
    struct io *io;                     /* borrowed */
    const struct grpc_method *methods; /* borrowed, sorted by path (strcmp) */
    size_t method_count;
    size_t conn_data_bytes; /* size of the owner's per-connection state (conn_usage.data) */
    void *owner;            /* the handlers' first argument */
    /* Returns the caller's tier and sets *ret_name to the user, or leaves it empty to budget by
     * source address. cert_name is as in grpc_call_cert_name. This only decides who is charged; it
     * grants no access. It may set metadata->is_token_rejected. If NULL, all are BUDGET_USER. */
    enum budget_tier (*identify)(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                                 struct slice *ret_name);
    /* Must finish a call that exceeds GRPC_ANONYMOUS_MESSAGE_BYTES_MAX, with a status that explains
     * what is wrong with its credentials. Required if `identify` is set. */
    void (*refuse_anonymous)(void *owner, struct grpc_call *call);
    /* Optional. Runs when a call to a known method ends, for any reason. grpc_call_owner still
     * works. */
    void (*on_end)(void *owner, const struct grpc_call *call, enum grpc_status status,
                   uint64_t took_us);
    const struct http_env *http; /* borrowed: serves all other requests; NULL: gRPC only */
    uint32_t connection_count_max;
    uint32_t stream_count_max;      /* per connection; UINT32_MAX: only call_count_max */
    uint32_t call_count_max;        /* concurrent calls, across all connections */
    uint32_t unary_reserve;         /* calls that a connection's client streams must leave it */
    uint64_t header_bytes_max;      /* metadata of open calls, across all connections */
    uint32_t message_bytes_max;     /* per request message */
    const char *message_too_large;  /* status text for larger ones; NULL: grpc-go's */
    uint64_t request_bytes_max;     /* requests awaiting a response, across all connections */
    const char *request_bytes_full; /* status text when that limit is exceeded */
    uint64_t response_bytes_max;    /* unsent responses, across all connections */
    /* Unsent responses per connection. Above this, further ones of the same lane (http2.h) wait,
     * and reading pauses while the socket is full. */
    uint64_t connection_out_bytes_max;
    uint32_t write_stall_ms;        /* close a client that reads under 128 KiB in this time */
    uint32_t keepalive_min_ms;      /* more frequent pings get too_many_pings (etcd: 5 s) */
    uint32_t keepalive_interval_ms; /* idle connections are pinged (etcd: 2 h); 0: never */
    uint32_t keepalive_timeout_ms;  /* and closed without a reply in this time (etcd: 20 s) */
};

struct grpc_counters {
    struct conn_counters connections;
    uint64_t calls_busy; /* ended by grpc_call_finish_busy */
    uint64_t calls_started;
    uint64_t calls_open;
    uint64_t calls_too_large;
    uint64_t calls_refused;     /* over a limit on calls, streams, or request or response bytes */
    uint64_t calls_malformed;   /* reset for invalid headers or length */
    uint64_t calls_delayed;     /* waited for request memory */
    uint64_t calls_stalled;     /* streams that timed out without progress */
    uint64_t calls_anonymous;   /* timed out after GRPC_ANONYMOUS_CALL_MS */
    uint64_t responses_refused; /* over response_bytes_max or GRPC_MESSAGE_BYTES_MAX */
    uint64_t responses_delayed; /* waited for memory, or for their client */
    uint64_t responses_evicted; /* left unread for GRPC_PAUSED_MS while others waited */
    uint64_t calls_cancelled;   /* cancelled, deadline exceeded, or connection lost */
};

/* Per-method counters. */
struct grpc_method_counters {
    uint64_t started;
    uint64_t finished[GRPC_STATUS_COUNT]; /* by status; GRPC_CANCELLED if the client left */
    uint64_t received;                    /* messages */
    uint64_t sent;
    struct histogram times; /* from the headers to the status */
};

#define GRPC_SERVER_ERRORS(X)               \
    X(GRPC_SERVER_OK, "ok")                 \
    X(GRPC_SERVER_E_NOMEM, "out of memory") \
    X(GRPC_SERVER_E_OPTIONS, "options out of bounds, or methods not sorted")

enum grpc_err { GRPC_SERVER_ERRORS(ERROR_CONSTANT) };

const char *grpc_server_strerror(enum grpc_err err);

enum grpc_err grpc_server_open(struct grpc_server **ret_s, const struct grpc_options *options)
    MUST_USE;

/* Adds a listener, up to GRPC_LISTENERS_MAX. *ret_bound is the bound address, which reveals the
 * port chosen for port 0. Returns 0 or -errno. */
int grpc_server_listen(struct grpc_server *s, const struct io_addr *addr,
                       struct io_addr *ret_bound);

struct grpc_listen_options {
    struct wire_filter *filter; /* such as TLS, or NULL; must outlive the server */
    /* A mask of enum conn_kind. CONN_CONTROL, on a Unix socket, accepts only processes of root and
     * of this process's own user. */
    unsigned kind;
};

int grpc_server_listen_as(struct grpc_server *s, const struct io_addr *addr,
                          const struct grpc_listen_options *options, struct io_addr *ret_bound);

/* Sends the output buffered in this turn. The owner calls this at the end of each turn. */
void grpc_server_flush(struct grpc_server *s);

const struct grpc_counters *grpc_server_counters(const struct grpc_server *s);

/* Call this whenever the results of grpc_options.identify may have changed. A connection charged to
 * a user is capped at the tier that login_tier returns. If that is BUDGET_ANONYMOUS, or there is no
 * user, the connection is identified again as if by a call without a token. */
void grpc_server_reassign(struct grpc_server *s,
                          enum budget_tier (*login_tier)(void *owner, struct slice user));

/* Returns the budget, so that services can set their limits. Valid until the server is freed. */
struct budget *grpc_server_budget(struct grpc_server *s);

/* The limits from grpc_options, with current usage for those measured in bytes. */
struct grpc_usage {
    uint64_t connections_max;
    uint64_t calls_max;
    uint64_t request_bytes;
    uint64_t request_bytes_max;
    uint64_t response_bytes;
    uint64_t response_bytes_max;
};
struct grpc_usage grpc_server_usage(const struct grpc_server *s);

/* Returns an array parallel to grpc_options.methods. */
const struct grpc_method_counters *grpc_server_method_counters(const struct grpc_server *s);

/* Resumes reading from this many throttled connections, oldest first. */
void grpc_server_unthrottle(struct grpc_server *s, size_t connections);

/* Returns how many times a connection has stopped being congested (grpc_call_is_congested). */
uint64_t grpc_server_drain_count(const struct grpc_server *s);

/* Stops accepting, sends GOAWAY, gives open calls grace_ms to finish, then closes all connections.
 * `fn` runs at the end, and may read the final counters. The server is freed when it returns. */
void grpc_server_close(struct grpc_server *s, uint32_t grace_ms, void (*fn)(void *owner),
                       void *owner);

/* ---- calls ---- */

/* Returns an arena that is freed when the call ends. It is limited to a few times message_bytes_max
 * and charged to the caller as it grows (request_bytes_max), so any allocation can fail. */
struct arena *grpc_call_arena(struct grpc_call *call);

/* From now on, the arena is charged even beyond the caller's share. For a request that has taken
 * effect and must not fail any more; the handler bounds what it allocates. */
void grpc_call_allow_overdraft(struct grpc_call *call);

/* Returns whether an allocation failed because the caller's request_bytes_max share ran out. */
bool grpc_call_is_over_budget(const struct grpc_call *call);

const struct grpc_metadata *grpc_call_metadata(const struct grpc_call *call);

/* Returns the common name in the client's verified certificate, or NULL if it sent none. Valid for
 * the lifetime of the call. */
const char *grpc_call_cert_name(const struct grpc_call *call);

/* Returns whether the call came over the control socket, which grants all permissions. */
bool grpc_call_is_control(const struct grpc_call *call);

/* Returns whether this call was made by another call (grpc_local_open_nested). */
bool grpc_call_is_nested(const struct grpc_call *call);

/* Returns the time since the call started. */
uint64_t grpc_call_age_us(const struct grpc_call *call);

/* Rechecks the call's credentials, unless it is already charged to a user. Returns false if the
 * caller's principal has no capacity for this connection; the call must then be rejected. */
bool grpc_call_reidentify(struct grpc_call *call) MUST_USE;

/* Returns the client's address. */
void grpc_call_remote(const struct grpc_call *call, struct io_remote *ret_remote);

/* Returns the index of the call's method in grpc_options.methods. */
size_t grpc_call_method(const struct grpc_call *call);

/* Returns the client's deadline on the now_ms clock, or UINT64_MAX if there is none. */
uint64_t grpc_call_deadline_ms(const struct grpc_call *call);

/* Registers a cancellation callback. Required if a handler keeps the call beyond on_message. */
void grpc_call_on_cancel(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                         void *owner);

/* Returns the owner registered with grpc_call_on_cancel, or NULL. A streaming handler uses this to
 * find its state when the next message arrives. */
void *grpc_call_owner(const struct grpc_call *call);

/* Declares that the request has no effect, or none that a repetition would change. If its client
 * pauses while others wait for memory, the call may then be ended with UNAVAILABLE. */
void grpc_call_set_repeatable(struct grpc_call *call);

/* Declares, before any response, that the call is repeatable and responds with a stream. Its unread
 * messages then delay no other response, so the handler must limit them itself. */
void grpc_call_set_streaming(struct grpc_call *call);

enum grpc_pacing : uint8_t {
    GRPC_UNPACED,
    GRPC_PACED, /* the response was begun while the connection was not congested */
};

/* Call this before sending a message of more than GRPC_UNCHARGED_BYTES. Returns true if it has to
 * wait (L3): the handler should then drop the message, and `fn` runs from grpc_server_flush once
 * that much memory is set aside for it. If the call is waiting already, it keeps its place. Returns
 * false if the message can be sent now, or could never be, in which case sending it fails. */
bool grpc_call_await_memory(struct grpc_call *call, size_t size, enum grpc_pacing pacing,
                            void (*fn)(void *owner, struct grpc_call *call), void *owner) MUST_USE;

/* Returns whether such a message would fit in the caller's memory if nothing else were in it. */
bool grpc_call_may_fit(const struct grpc_call *call, uint64_t size);

/* Stops waiting, and releases memory that was set aside. Ending the call does so too. */
void grpc_call_forgo_memory(struct grpc_call *call);

/* Adds a response message and returns `size` bytes of the send buffer to pack it into. The caller
 * must fill them before doing anything else with the call. Returns NULL if out of memory, over
 * response_bytes_max, or over 2 GiB for this call; the caller should then finish with an error. */
uint8_t *grpc_call_send(struct grpc_call *call, size_t size);

/* Adds `count` messages that take several turns to write. `size` includes their prefixes
 * (grpc_codec.h), which the caller also writes. These and any later messages are staged until
 * grpc_call_commit, and dropped if the call ends first. Returns false where grpc_call_send
 * fails. */
bool grpc_call_reserve(struct grpc_call *call, size_t count, size_t size) MUST_USE;
uint8_t *grpc_call_reserved(struct grpc_call *call); /* may move when a message is added */
void grpc_call_commit(struct grpc_call *call);

/* Returns whether this client has so many large responses to read that no further one should be
 * begun until grpc_server_drain_count changes. Streams do not count. */
bool grpc_call_is_congested(const struct grpc_call *call);

/* Returns whether a stream should keep its queue short, to save memory. */
bool grpc_call_is_memory_short(const struct grpc_call *call);

/* Returns UINT64_MAX while memory is plentiful, or if the call does not accept parts. Otherwise a
 * stream should send a large message in parts of this size, which its client can accept at once. */
uint64_t grpc_call_pace_bytes(const struct grpc_call *call);

/* Returns the usage of the call's connection. Valid for the lifetime of the call. */
struct conn_usage *grpc_call_usage(struct grpc_call *call);

/* A zero-copy grpc_call_send for a message that is already packed. The server takes ownership of
 * the malloc'ed block, which must have GRPC_BLOCK_BYTES_BEFORE spare bytes before the message. The
 * call must have no other output queued. On failure, frees the block and returns false.
 *
 * If rest_bytes is not 0, the block is only the first part of the message. The handler must then
 * send exactly that many bytes with grpc_call_send_part, or finish the call with an error. The
 * whole message is limited to GRPC_MESSAGE_BYTES_MAX, and only the queued part to
 * response_bytes_max. */
bool grpc_call_send_block(struct grpc_call *call, uint8_t *block, size_t size, uint64_t rest_bytes)
    MUST_USE;

/* Like grpc_call_send_block, for a later part. This block has no spare bytes. */
bool grpc_call_send_part(struct grpc_call *call, uint8_t *block, size_t size) MUST_USE;

/* Whether a message may be sent in parts. In-process callers (grpc_local.h) need whole messages. */
bool grpc_call_accepts_parts(const struct grpc_call *call);

/* Returns the call's unsent bytes. A streaming handler checks this before sending more. */
size_t grpc_call_waiting_bytes(const struct grpc_call *call);

/* Calls `fn` once, from grpc_server_flush, after the call's queued output has been sent. There must
 * be queued output. */
void grpc_call_on_drained(struct grpc_call *call, void (*fn)(void *owner, struct grpc_call *call),
                          void *owner);

/* Ends the call. `text` is the status message, which may contain any bytes (it is percent-encoded
 * on the wire), or NULL with GRPC_OK. */
void grpc_call_finish(struct grpc_call *call, enum grpc_status status, const char *text);

/* Makes a gRPC client leave this endpoint out for its connection backoff of about a second: asks it
 * to reconnect, and closes the new connection. Open calls continue. Does nothing for a local call.
 */
void grpc_call_turn_away(struct grpc_call *call);

/* Stops reading from the call's connection until grpc_server_unthrottle, or for 500 ms. */
void grpc_call_throttle(struct grpc_call *call);

/* Ends the call and throttles its connection. Otherwise a client that
 * keeps retrying would keep the server busy rejecting it. */
void grpc_call_finish_busy(struct grpc_call *call, enum grpc_status status, const char *text);

#endif

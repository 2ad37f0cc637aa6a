/* call.h: a client call, as seen by its handler.
 *
 * A handler receives a decoded request and responds through these functions. They hide the
 * transport, which is gRPC over HTTP/2 or JSON over HTTP (rpc/http/grpc_local.h).
 *
 * A handler finishes each call exactly once, immediately or later, with api_call_reply,
 * api_call_reply_block or api_call_finish. A handler that retains the call must register with
 * api_call_on_cancel.
 *
 * Owner:    the struct is allocated in the call's arena.
 * Thread:   the event loop.
 * Lifetime: until the handler finishes the call or on_cancel runs (client cancelled, deadline
 *           exceeded, connection lost, shutdown). The pointer is invalid afterwards.
 * Bounds:   see grpc.h. A stream checks api_call_waiting_bytes before it sends, and resumes from
 *           the api_call_on_drained callback. */
#ifndef SERVER_API_CALL_H
#define SERVER_API_CALL_H

#include <protobuf-c/protobuf-c.h>

#include "base/list.h"
#include "proto/etcd_error.h"
#include "rpc/http/grpc.h"
#include "state/keyspace/access.h"

struct api_method;
struct api;
struct keyspace;

struct api_call {
    struct grpc_call *grpc;
    struct api *api;
    const struct keyspace *keyspace;
    const struct api_method *method;
    struct arena *arena;  /* freed with the call */
    struct slice message; /* the packed request; valid while its handler runs */
    /* For log entries (server/node/flow/requests.h). */
    struct slice user;          /* empty: unknown, or authentication is disabled */
    uint64_t auth_epoch;        /* at which the caller was checked */
    uint64_t password_revision; /* of the user's login (state/keyspace/access.h) */
    struct list link;           /* in api->streams; unused for unary calls */
    struct list jobs;           /* struct api_job; cancelled when the call ends */

    /* The last permission check, which caller_check_again repeats. */
    enum access_need checked_need;
    const ProtobufCMessage *checked_request; /* NULL with API_CLIENT_STREAMS */
    bool is_allowed;

    bool is_queued; /* waits in the node, charged to the `queue` budget (api_wait_begin) */
    enum budget_resource queue;

    /* For the slow request log (slow.h). */
    const ProtobufCMessage *request; /* NULL: a stream */
    size_t request_bytes;
    size_t response_bytes;
    uint64_t keys;          /* keys read for the response */
    uint64_t raft_began_ms; /* 0: not waiting for other members */
    uint64_t waited_ms;
    uint64_t thread_began_ms; /* 0: not waiting for a thread */
    uint64_t thread_ms;       /* total time spent waiting for a thread */

    /* For audit.h. */
    struct {
        int64_t revision;        /* of the response; 0: unknown */
        enum etcd_error error;   /* as passed to api_call_finish */
        bool is_authorized;      /* its handler ran for an authenticated caller */
        bool was_proposed;       /* set by handlers whose requests nest puts or deletes */
        bool may_have_written;   /* one of its nested calls has succeeded */
        bool is_recorded;        /* by api_audit_applied */
        uint64_t reserved_bytes; /* charged as BUDGET_AUDIT_BYTES */
    } audit;

    void *owner; /* handler state, kept between the messages of a stream */
    void (*cancelled)(void *owner, struct api_call *call);
    void (*interrupted)(void *owner); /* may send last responses (api_call_interrupt) */
    void (*drained)(void *owner, struct api_call *call);
    void (*resumed)(void *owner, struct api_call *call);
    uint8_t *held; /* a block of response_bytes that waits for memory (api_call_reply) */
};

/* Sets the methods, callbacks and owner in `options`. `methods` is borrowed and has at most
 * API_METHODS_MAX entries. */
void api_serve(struct api *api, const struct api_method *methods, size_t count,
               struct grpc_options *options);

/* Returns the caller's user name, or an empty slice if unknown. Valid for the life of the call. */
struct slice api_call_user(const struct api_call *call);

/* Allocates a handler's state in the call's arena. If that fails, finishes the call and returns
 * NULL. */
void *api_call_zalloc(struct api_call *call, size_t size);

/* Registers fn, which runs when the call is cancelled. The handler must not use the call after
 * that. */
void api_call_on_cancel(struct api_call *call, void (*fn)(void *owner, struct api_call *call),
                        void *owner);

/* See grpc_call_await_memory. `fn` gets the owner from api_call_on_cancel. A handler that waits
 * must not keep the response, a view or a pin for it, and builds the response again. */
bool api_call_await_memory(struct api_call *call, size_t size, enum grpc_pacing pacing,
                           void (*fn)(void *owner, struct api_call *call)) MUST_USE;

/* Sends a single response and finishes the call. If there is no memory for the response, the call
 * keeps a copy until there is, since that to a write cannot be built again. The copies of all calls
 * are limited like the arenas of large_response.h, and together with them. */
void api_call_reply(struct api_call *call, const ProtobufCMessage *response);

/* Whether api_call_reply could keep such a response. If not, it may fail for lack of memory. */
bool api_call_can_hold(const struct api_call *call, size_t size);

/* Like api_call_reply, for a response packed into a malloc'd block after GRPC_BLOCK_BYTES_BEFORE
 * bytes of headroom. The call takes ownership of the block. */
void api_call_reply_block(struct api_call *call, uint8_t *block, size_t size);

/* Sends one response from such a block, or its first part if rest_bytes is not 0. The send queue
 * must be empty. Returns false if the response does not fit; the handler must then finish the
 * call. */
bool api_call_send_block(struct api_call *call, uint8_t *block, size_t size, uint64_t rest_bytes)
    MUST_USE;

/* See grpc_call_send_part and grpc_call_accepts_parts. */
bool api_call_send_part(struct api_call *call, uint8_t *block, size_t size) MUST_USE;
bool api_call_accepts_parts(const struct api_call *call);

/* Sends one stream response. Returns false if it does not fit; the handler must then finish the
 * call. */
bool api_call_send(struct api_call *call, const ProtobufCMessage *response) MUST_USE;

/* Reserves buffer space for one stream response, which must be packed before any other use of the
 * call. Returns NULL if it does not fit; the handler must then finish the call. */
uint8_t *api_call_reserve(struct api_call *call, size_t size);

/* Finishes the call; ETCD_OK marks a stream as complete. ETCD_E_TOO_MANY_REQUESTS also pauses
 * reading from the client's connection. */
void api_call_finish(struct api_call *call, enum etcd_error error);

/* Finishes the call with ETCD_E_QUOTA, and names the prefix. */
void api_call_finish_over_quota(struct api_call *call, struct slice prefix);

/* Aborts a call that its handler has retained: runs on_cancel and sends the error. */
void api_call_abort(struct api_call *call, enum etcd_error error);

/* Like api_call_abort, for an established stream. An error that a new login would cure is sent as
 * UNAVAILABLE, after which etcd's Go client logs in and resumes its watches (L2). */
void api_call_interrupt(struct api_call *call, enum etcd_error error);

/* Like api_call_abort with status UNKNOWN, for errors that have no code in etcd's handlers. */
void api_call_abort_unknown(struct api_call *call, const char *text);

/* Returns the number of bytes queued for the client. */
size_t api_call_waiting_bytes(const struct api_call *call);

/* Runs fn once, with the owner from api_call_on_cancel, when everything now queued has been sent.
 * The queue must not be empty. This lets a stream send up to a limit and resume once the client has
 * caught up. */
void api_call_on_drained(struct api_call *call, void (*fn)(void *owner, struct api_call *call));

/* See grpc_call_usage. */
struct conn_usage *api_call_usage(struct api_call *call);
struct budget_account *api_call_account(struct api_call *call);

/* See grpc_call_is_congested. */
bool api_call_is_congested(const struct api_call *call);

/* Stops reading from this client for a while. */
void api_call_throttle(struct api_call *call);

/* Equivalent to protobuf-c's packing, but faster for a long range or a nested transaction.
 * api_message_pack takes and returns the result of api_message_size. */
size_t api_message_size(const ProtobufCMessage *message);
size_t api_message_pack(const ProtobufCMessage *message, size_t size, uint8_t *to);

#endif

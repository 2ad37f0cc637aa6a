/* call.h: one call of a client, as its handler sees it.
 *
 * A handler gets a decoded request and answers through these functions. It does not see the
 * transport: gRPC over HTTP/2, or JSON over HTTP/1.1 (rpc/http/grpc_local.h).
 *
 * A handler ends each call once, immediately or later: with api_call_reply, api_call_reply_block or
 * api_call_finish. A handler that keeps the call registers with api_call_on_gone.
 *
 * Owner:    the struct lies in the call's arena.
 * Thread:   the loop's.
 * Lifetime: until the handler has ended the call, or until on_gone ran (client cancelled, deadline
 *           passed, connection lost, server ends). After either the pointer is dead.
 * Bounds:   those of grpc.h. A stream checks api_call_waiting_bytes before it sends, and continues
 *           when the callback of api_call_on_drained runs. */
#ifndef SERVER_API_CALL_H
#define SERVER_API_CALL_H

#include <protobuf-c/protobuf-c.h>

#include "base/list.h"
#include "proto/etcd_error.h"
#include "rpc/http/grpc.h"
#include "server/keyspace/access.h"

struct api_method;
struct api;
struct keyspace;

struct api_call {
    struct grpc_call *grpc;
    struct api *api;
    const struct keyspace *keyspace;
    const struct api_method *method;
    struct arena *arena;  /* freed with the call */
    struct slice message; /* the request as it was packed; valid while its handler runs */
    /* For entries of the log (server/node/flow/requests.h). */
    struct slice user;          /* empty: unknown, or users are not enabled */
    uint64_t auth_epoch;        /* at which the caller was checked */
    uint64_t password_revision; /* of the user's log-in (server/keyspace/access.h) */
    struct list link;           /* api->streams, unless it is unary */
    struct list jobs;           /* struct api_job; cancelled when the call ends */

    /* The last permission check, which caller_check_again repeats. */
    enum access_need checked_need;
    const ProtobufCMessage *checked_request; /* NULL with API_CLIENT_STREAMS */
    bool is_allowed;

    bool is_queued; /* in the node, and charged as `queue` (api_wait_begin) */
    enum budget_resource queue;

    /* For slow.h. */
    const ProtobufCMessage *request; /* NULL: a stream */
    size_t request_bytes;
    size_t response_bytes;
    uint64_t keys;          /* read for the answer */
    uint64_t wait_began_ms; /* 0: it does not wait for other members now */
    uint64_t waited_ms;
    uint64_t queue_began_ms; /* 0: it does not wait for a thread now */
    uint64_t queued_ms;

    /* For audit.h. */
    struct {
        int64_t revision;        /* of the answer; 0: not known */
        enum etcd_error error;   /* that api_call_finish was given */
        bool is_authorized;      /* its handler ran, and not for an anonymous caller */
        bool was_proposed;       /* set by handlers whose requests nest puts or deletes */
        bool may_have_written;   /* one of its inner calls has succeeded */
        bool is_recorded;        /* by api_audit_applied */
        uint64_t reserved_bytes; /* charged as BUDGET_AUDIT_BYTES */
    } audit;

    void *owner; /* the handler's own data, kept between the messages of a stream */
    void (*gone)(void *owner, struct api_call *call);
    void (*drained)(void *owner, struct api_call *call);
};

/* Serves these methods, which are borrowed and at most API_METHODS_MAX: fills in the methods, the
 * callbacks and the owner of `options`. */
void api_serve(struct api *api, const struct api_method *methods, size_t count,
               struct grpc_options *options);

/* The name of the user who makes the call; empty: not known. Valid as long as the call. */
struct slice api_call_user(const struct api_call *call);

/* Registers fn, which runs when the call is lost. The handler must not use the call after that. */
void api_call_on_gone(struct api_call *call, void (*fn)(void *owner, struct api_call *call),
                      void *owner);

/* Sends the one response, and ends the call. */
void api_call_reply(struct api_call *call, const ProtobufCMessage *response);

/* Does the same with a copy of a response that is packed. */
void api_call_reply_packed(struct api_call *call, struct slice response);

/* Does the same with a response that is packed in a block from malloc, behind
 * GRPC_BLOCK_BYTES_BEFORE spare bytes. The call takes ownership of the block. */
void api_call_reply_block(struct api_call *call, uint8_t *block, size_t size);

/* Sends one response of a stream, in such a block. Nothing else may be waiting to be sent. False:
 * there is no room for it, and the handler must end the call. */
bool api_call_send_block(struct api_call *call, uint8_t *block, size_t size) MUST_USE;

/* Sends one response of a stream. False: there is no room for it, and the handler must end the
 * call. */
bool api_call_send(struct api_call *call, const ProtobufCMessage *response) MUST_USE;

/* Returns room for one response of a stream. The caller must pack the response before anything else
 * happens to the call. NULL: there is no room, and the handler must end the call. */
uint8_t *api_call_room(struct api_call *call, size_t size);

/* Ends the call. ETCD_OK means that a stream is complete. When the server is busy
 * (ETCD_E_TOO_MANY_REQUESTS), the client's connection is not read for a while. */
void api_call_finish(struct api_call *call, enum etcd_error error);

/* Ends a call that its handler keeps: on_gone runs, and the client gets the error. */
void api_call_abort(struct api_call *call, enum etcd_error error);

/* Does the same with only a text, for errors that have no code in etcd's handlers. */
void api_call_abort_unknown(struct api_call *call, const char *text);

/* Bytes that were sent but that the client has not taken yet. */
size_t api_call_waiting_bytes(const struct api_call *call);

/* Runs fn once, with the owner of api_call_on_gone, when everything that waits now has been sent.
 * Something must be waiting. So a stream can send up to a limit, and continue when its client has
 * taken that. */
void api_call_on_drained(struct api_call *call, void (*fn)(void *owner, struct api_call *call));

/* See grpc_call_usage and grpc_call_is_blocked. */
struct conn_usage *api_call_usage(struct api_call *call);
struct budget_account *api_call_account(struct api_call *call);
bool api_call_is_blocked(const struct api_call *call);

/* Whether so much data waits for this client that a large response should wait, too. */
bool api_call_is_congested(const struct api_call *call);

/* Stops reading from this client for a while. */
void api_call_hold(struct api_call *call);

/* Packs like protobuf-c, but is faster for a long range or a nested transaction. `size` is the
 * result of api_message_size, and is returned. */
size_t api_message_size(const ProtobufCMessage *message);
size_t api_message_pack(const ProtobufCMessage *message, size_t size, uint8_t *to);

#endif

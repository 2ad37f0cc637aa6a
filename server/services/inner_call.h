/* inner_call.h: a call to one of our own methods on behalf of a client's call.
 *
 * Locks and elections are built from the methods that a client would use for them, and run with the
 * caller's permissions. One inner call runs at a time.
 *
 * Owner:    the caller owns the struct, in memory that outlives the outer call's on_cancel, which
 *           must call inner_close.
 * Thread:   the event loop.
 * Lifetime: a response is valid until its callback returns. */
#ifndef SERVER_SERVICES_INNER_CALL_H
#define SERVER_SERVICES_INNER_CALL_H

#include "rpc/http/grpc_local.h"
#include "server/services/methods.h"

struct inner_call {
    struct grpc_local local;
    struct api_call *outer;
    const struct api_method *method;
    bool (*fn)(void *owner, const ProtobufCMessage *response);
    void *owner;
};

/* Initialises the struct in place. */
void inner_init(struct inner_call *inner, struct api_call *outer, void *owner);

/* Closes the previous inner call and starts a new one, which passes its response to fn. For a
 * stream, fn receives each response until it returns false; it must return false if it has ended
 * the outer call or started another inner call. If the inner call fails or its watch is rejected,
 * the outer call is aborted with the same text: its on_cancel runs, and fn does not. */
void inner_begin(struct inner_call *inner, const char *grpc_path, const ProtobufCMessage *request,
                 bool (*fn)(void *owner, const ProtobufCMessage *response));

/* Closes the inner call; no more responses are delivered. Idempotent. */
void inner_close(struct inner_call *inner);

#endif

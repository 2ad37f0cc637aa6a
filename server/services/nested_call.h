/* nested_call.h: a call to one of our own methods on behalf of a client's call.
 *
 * Locks and elections are built from the methods that a client would use for them, and run with the
 * caller's permissions. One nested call runs at a time.
 *
 * Owner:    the caller owns the struct, in memory that outlives the outer call's on_cancel, which
 *           must call nested_close.
 * Thread:   the event loop.
 * Lifetime: a response is valid until its callback returns. */
#ifndef SERVER_SERVICES_NESTED_CALL_H
#define SERVER_SERVICES_NESTED_CALL_H

#include "rpc/http/grpc_local.h"
#include "server/services/methods.h"

struct nested_call {
    struct grpc_local local;
    struct api_call *outer;
    const struct api_method *method;
    bool (*fn)(void *owner, const ProtobufCMessage *response);
    void *owner;
};

/* Initialises the struct in place. */
void nested_init(struct nested_call *nested, struct api_call *outer, void *owner);

/* Closes the previous nested call and starts a new one, which passes its response to fn. For a
 * stream, fn receives each response until it returns false; it must return false if it has ended
 * the outer call or started another nested call. If the nested call fails or its watch is rejected,
 * the outer call is aborted with the same text: its on_cancel runs, and fn does not. */
void nested_begin(struct nested_call *nested, const char *grpc_path,
                  const ProtobufCMessage *request,
                  bool (*fn)(void *owner, const ProtobufCMessage *response));

/* Closes the nested call; no more responses are delivered. Idempotent. */
void nested_close(struct nested_call *nested);

#endif

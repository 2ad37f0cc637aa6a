/* inner_call.h: a call to one of our own methods on behalf of a client's call.
 *
 * Locks and elections are built from the methods that a client would use for them, with the
 * permissions of their caller. One inner call runs at a time.
 *
 * Owner:    the caller owns the struct, in memory that outlives the outer call's on_gone, which
 *           must call inner_close.
 * Thread:   the loop's.
 * Lifetime: an answer is valid until its callback returns. */
#ifndef SERVER_SERVICES_INNER_CALL_H
#define SERVER_SERVICES_INNER_CALL_H

#include "rpc/http/grpc_local.h"
#include "server/services/methods.h"

struct inner_call {
    struct grpc_local local;
    struct api_call *outer;
    const struct api_method *method;
    bool (*fn)(void *owner, const ProtobufCMessage *answer);
    void *owner;
};

/* Initialises the struct in place. */
void inner_init(struct inner_call *inner, struct api_call *outer, void *owner);

/* Runs fn with the answer. For a stream, fn runs with each answer until it returns false. It must
 * also return false when it has ended the outer call or begun another inner call. When the inner
 * call fails, or its watch is refused, the outer call ends with the same text: its on_gone runs,
 * and fn does not. Ends the previous inner call. */
void inner_begin(struct inner_call *inner, const char *grpc_path, const ProtobufCMessage *request,
                 bool (*fn)(void *owner, const ProtobufCMessage *answer));

/* After this no answer comes. Further calls do nothing. */
void inner_close(struct inner_call *inner);

#endif

/* Separate from client.c, so that libholdfast does not have to link proto/pb_arena.c. */
#include "client/client_internal.h"
#include "proto/pb_arena.h"

void *client_ask(struct client *c, const struct client_method *method,
                 const ProtobufCMessage *request, struct arena *arena,
                 struct client_error *ret_error)
{
    struct slice bytes;
    ProtobufCMessage *response;
    if (!client_exchange(c, method, request, &bytes, ret_error))
        return NULL;
    enum pb_err err =
        pb_arena_decode(arena, method->response, bytes, CLIENT_RESPONSE_DEPTH_MAX, &response);
    if (err == PB_E_NOMEM)
        *ret_error = (struct client_error){ .code = GRPC_RESOURCE_EXHAUSTED,
                                            .message = "the response is too large to unpack" };
    else if (err != PB_OK)
        client_error_malformed(ret_error, method);
    return response;
}

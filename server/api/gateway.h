/* gateway.h: the client API as JSON over HTTP/1.1: POST /v3/kv/range and so on, like etcd's
 * gateway.
 *
 * A request becomes a gRPC call within this process (grpc_local.h), so the same checks,
 * permissions, limits and errors apply. A streaming method takes one JSON value after another. It
 * answers with one {"result":...} per line, for as long as the stream lasts. Each method may also
 * be called over a WebSocket: a message of the client's is a request, and each answer is a message.
 *
 * Owner:    each request owns its memory, until its answer is sent or its client is gone.
 * Thread:   the loop's.
 * Bounds:   a request's text is limited to GATEWAY_TEXT_FACTOR times the largest message, and all
 *           texts together like requests over gRPC. An answer is written as the client takes it,
 *           whatever its size.
 * Errors:   {"code":...,"message":...} with the HTTP status that grpc-gateway has for the code. */
#ifndef SERVER_API_GATEWAY_H
#define SERVER_API_GATEWAY_H

#include "rpc/http/http1.h"
#include "server/api/method.h"

enum { GATEWAY_TEXT_FACTOR = 2 }; /* base64 takes 4/3; names and numbers add little */

/* All borrowed. */
struct gateway {
    struct grpc_server *grpc;
    uint32_t message_bytes_max;       /* of grpc_options */
    const struct api_method *methods; /* in any order */
    size_t method_count;
};

/* Takes over a request whose path begins with "/v3/" or "/v3beta/". `g` is borrowed. */
void gateway_on_request(struct gateway *g, struct http1 *h);

#endif

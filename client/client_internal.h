/* client_internal.h: the parts of a client that ask.c and stream.c need. */
#ifndef CLIENT_CLIENT_INTERNAL_H
#define CLIENT_CLIENT_INTERNAL_H

#include "base/assert.h"
#include "client/client.h"

enum { CLIENT_RESPONSE_DEPTH_MAX = 32 }; /* protobuf-c recurses, and transactions can be nested */

struct client_h2;

/* Makes a call without unpacking its response, which is valid until the client is next used. */
bool client_exchange(struct client *c, const struct client_method *method,
                     const ProtobufCMessage *request, struct slice *ret_response,
                     struct client_error *ret_error) MUST_USE;

void client_error_malformed(struct client_error *ret_error, const struct client_method *method);

/* Connects to a reachable endpoint and hands the connection to the caller. The token, which may be
 * NULL, belongs to the client and is valid until its next call. */
bool client_detach_connection(struct client *c, const struct client_method *method,
                              struct client_h2 **ret_h2, const char **ret_token,
                              struct client_error *ret_error) MUST_USE;

uint64_t client_receive_bytes_max(const struct client *c);

#endif

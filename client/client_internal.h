/* client_internal.h: the parts of a client that stream.c needs. */
#ifndef CLIENT_CLIENT_INTERNAL_H
#define CLIENT_CLIENT_INTERNAL_H

#include "base/assert.h"
#include "client/client.h"

struct client_h2;

/* Connects to a reachable endpoint and hands the connection to the caller. The token, which may be
 * NULL, belongs to the client and is valid until its next call. */
bool client_detach_connection(struct client *c, struct client_h2 **ret_h2, const char **ret_token,
                              struct client_error *ret_error) MUST_USE;

uint64_t client_receive_bytes_max(const struct client *c);

#endif

/* client.h: a blocking gRPC client for one cluster, over one connection at a time.
 *
 * A call goes to the current endpoint. When that cannot be reached, or answers UNAVAILABLE, the
 * client tries the next endpoint, round after round until the call's deadline. That is safe for
 * reads. A write is sent again only when the cluster cannot have acted on any byte of it: no
 * connection was made, or the server refused the stream. Otherwise its outcome is unknown, and the
 * caller is told so.
 *
 * Owner:    the client copies its endpoints. A response belongs to the caller, who frees it with
 *           protobuf_c_message_free_unpacked(response, NULL).
 * Lifetime: open .. close. A failed call leaves the client usable.
 * Thread:   one at a time; each thread opens its own client.
 * Bounds:   endpoint_count <= CLIENT_ENDPOINT_COUNT_MAX; a response larger than receive_bytes_max
 *           ends the call with RESOURCE_EXHAUSTED.
 * Errors:   gRPC status code and text in struct client_error, from the server or from the client
 *           itself. */
#ifndef TOOLS_CLIENT_CLIENT_H
#define TOOLS_CLIENT_CLIENT_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/assert.h"
#include "rpc/http/grpc.h"
#include "tools/client/methods.h"

enum {
    CLIENT_ENDPOINT_COUNT_MAX = 64,
    CLIENT_ENDPOINT_BYTES_MAX = 512,
    CLIENT_ERROR_BYTES_MAX = 1024,
};

struct client;

/* The texts are borrowed during client_open. NULL or empty: not given. */
struct client_tls {
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    bool skips_verify; /* accept any server certificate */
    bool is_for_plain; /* use TLS for endpoints without a scheme, too; so does any file above */
};

struct client_options {
    const char *const *endpoints; /* "host:port", http://, https://, unix:// or unixs:// */
    struct client_tls tls;
    size_t endpoint_count;      /* > 0 */
    uint32_t dial_timeout_ms;   /* > 0, for one attempt to connect */
    uint32_t call_timeout_ms;   /* > 0, for one call with all its attempts */
    uint64_t receive_bytes_max; /* > 0, for one response */
    bool trace;                 /* log connections and calls on stderr */
};

struct client_error {
    enum grpc_status code;
    bool is_unsent; /* no server has seen the request, so it has had no effect */
    char message[CLIENT_ERROR_BYTES_MAX]; /* cut when longer */
};

/* Does not connect yet. False: *ret_error says which option or endpoint is wrong. */
bool client_open(struct client **ret_client, const struct client_options *options,
                 struct client_error *ret_error) MUST_USE;

void client_close(struct client *c); /* NULL is fine */

/* Makes all later calls as this user. The strings are borrowed until client_close, since the client
 * asks for a new token when the old one has expired. */
bool client_log_in(struct client *c, const char *user, const char *password,
                   struct client_error *ret_error) MUST_USE;

/* False: *ret_error is filled and *ret_response untouched. */
bool client_call(struct client *c, const struct client_method *method,
                 const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                 struct client_error *ret_error) MUST_USE;

/* The endpoint that served the last call, as it was given to client_open. */
const char *client_endpoint(const struct client *c);

/* The time of CLOCK_MONOTONIC. */
uint64_t client_now_ms(void);

#endif

/* client.h: a blocking gRPC client for one cluster, over one connection at a time.
 *
 * A call goes to the current endpoint. If that is unreachable or returns UNAVAILABLE, the client
 * cycles through the other endpoints until the call's deadline. This is always safe for reads. A
 * write is retried only if the cluster cannot have acted on it, because no connection was
 * established, or the server refused the stream or redirected the call (server/api/redirect.h).
 * Otherwise the call fails with an unknown outcome. A write fails after one round if all endpoints
 * are standbys, or all are fenced.
 * The first round passes over members that have no leader.
 * Connection attempts overlap, so a frozen endpoint does not cost the whole dial timeout (dial.h).
 *
 * Owner:    the client copies its endpoints. The caller frees a response of client_call with
 *           protobuf_c_message_free_unpacked(response, NULL); one of client_ask is in its arena.
 * Lifetime: from client_open to client_close. A failed call leaves the client usable.
 * Thread:   one at a time; each thread opens its own client.
 * Bounds:   endpoint_count <= CLIENT_ENDPOINT_COUNT_MAX. A response larger than receive_bytes_max
 *           fails the call with RESOURCE_EXHAUSTED.
 * Errors:   a gRPC status code and message in struct client_error, from the server or the
 *           client. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/clock.h"
#include "client/methods.h"
#include "rpc/http/grpc.h"

enum {
    CLIENT_ENDPOINT_COUNT_MAX = 64,
    CLIENT_ENDPOINT_BYTES_MAX = 512,
    CLIENT_ERROR_BYTES_MAX = 1024,
};

struct client;
struct addr_url;
struct addr_list;

typedef int client_resolve_fn(const struct addr_url *url, struct addr_list *ret_list);

/* The strings are borrowed during client_open. NULL or empty means unset. */
struct client_tls {
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    bool skips_verify; /* accept any server certificate */
    bool is_default;   /* use TLS for endpoints without a scheme; implied by a CA or cert file */
};

struct client_options {
    const char *const *endpoints; /* "host:port", http://, https://, unix:// or unixs:// */
    struct client_tls tls;
    size_t endpoint_count;      /* > 0 */
    uint32_t dial_timeout_ms;   /* > 0, per connection attempt */
    uint32_t call_timeout_ms;   /* > 0, per call, with retries but not the first name lookups */
    uint64_t receive_bytes_max; /* > 0, per response */
    const char *token;          /* sent with every call, and never renewed; copied; NULL: none */
    client_resolve_fn *resolve; /* NULL: addr_resolve_all */
    bool tries_once;            /* a failed call is not retried */
    bool trace;                 /* log connections and calls on stderr */
};

struct client_error {
    enum grpc_status code;
    bool is_unsent;                       /* no server has acted on the request, and none will */
    char message[CLIENT_ERROR_BYTES_MAX]; /* truncated if longer */
};

/* Does not connect yet. Returns false if an option or endpoint is invalid; see *ret_error. */
bool client_open(struct client **ret_client, const struct client_options *options,
                 struct client_error *ret_error) MUST_USE;

void client_close(struct client *c); /* accepts NULL */

/* Authenticates all later calls as this user. The strings are borrowed until client_close, since
 * the client logs in again when its token expires. */
bool client_login(struct client *c, const char *user, const char *password,
                  struct client_error *ret_error) MUST_USE;

/* Returns whether the last call or watch failed because TLS rejected its connections. It then had
 * no effect, and waiting will not help. */
bool client_was_rejected(const struct client *c);

/* Adopts another client's credentials and token, without a call. Returns false if out of memory. */
bool client_copy_login(struct client *c, const struct client *from) MUST_USE;

/* client_call logs in again when necessary, but the owner of a stream has to. `error` is the text
 * of a status, or the reason for which a watch was canceled. */
bool client_needs_login(const struct client *c, const char *error);
bool client_renew_token(struct client *c, struct client_error *ret_error) MUST_USE;

/* On failure, returns false, fills *ret_error and leaves *ret_response untouched. If ret_response
 * is NULL, the response is discarded. */
bool client_call(struct client *c, const struct client_method *method,
                 const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                 struct client_error *ret_error) MUST_USE;

/* Like client_call, but returns the response, which is unpacked into the arena, or NULL on failure.
 * A response that does not fit fails the call with RESOURCE_EXHAUSTED. */
void *client_ask(struct client *c, const struct client_method *method,
                 const ProtobufCMessage *request, struct arena *arena,
                 struct client_error *ret_error) MUST_USE;

/* Whether there are several endpoints, or one whose name stands for several members. */
bool client_can_fail_over(const struct client *c);

/* Makes the next call or stream start at the next member, because this one did not serve. */
void client_skip_endpoint(struct client *c);

/* Returns the endpoint that served the last call, as passed to client_open. */
const char *client_endpoint(const struct client *c);

#endif

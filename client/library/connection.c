/* Options, calls, and the classification of their errors. */
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "client/keep_alive.h"
#include "client/library/internal.h"
#include "proto/etcd_error.h"

enum { TIMEOUT_MS = 5000, DIAL_TIMEOUT_MS = 2000, RECEIVE_BYTES_MAX = 64 << 20 };

/* ---- errors ---- */

enum holdfast_status fail(struct holdfast *h, enum holdfast_status status, const char *message)
{
    IGNORE(snprintf(h->error.message, sizeof h->error.message, "%s", message) < 0,
           "a truncated message is acceptable");
    return status;
}

enum holdfast_status fail_no_memory(struct holdfast *h)
{
    return fail(h, HOLDFAST_FAILED, "out of memory");
}

enum holdfast_status fail_null(struct holdfast *h)
{
    return is_open(h) ? fail(h, HOLDFAST_INVALID, "a required argument is NULL") : HOLDFAST_INVALID;
}

const char *holdfast_error(const struct holdfast *h)
{
    return h ? h->error.message : "out of memory";
}

enum holdfast_status status_of(const struct client_error *error)
{
    static const struct {
        enum etcd_error error;
        enum holdfast_status status;
    } known[] = {
        { ETCD_E_COMPACTED, HOLDFAST_COMPACTED },
        { ETCD_E_LEASE_NOT_FOUND, HOLDFAST_LOST },
        { ETCD_E_AUTH_FAILED, HOLDFAST_DENIED },
        { ETCD_E_NO_PASSWORD_USER, HOLDFAST_DENIED },
        { ETCD_E_USER_EMPTY, HOLDFAST_DENIED },
        { ETCD_E_PERMISSION_DENIED, HOLDFAST_DENIED },
        { ETCD_E_TOO_MANY_REQUESTS, HOLDFAST_UNAVAILABLE },
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strstr(error->message, etcd_error_text(known[i].error)))
            return known[i].status;
    }
    /* etcd reports its own copy of our deadline with the code UNKNOWN. */
    if (error->code == GRPC_UNAVAILABLE || error->code == GRPC_DEADLINE_EXCEEDED ||
        strcmp(error->message, "context deadline exceeded") == 0)
        return HOLDFAST_UNAVAILABLE;
    if (error->code == GRPC_INVALID_ARGUMENT || error->code == GRPC_OUT_OF_RANGE)
        return HOLDFAST_INVALID;
    return error->code == GRPC_UNAUTHENTICATED ? HOLDFAST_DENIED : HOLDFAST_FAILED;
}

/* RESOURCE_EXHAUSTED proves nothing: it may concern the response, and etcd applies the write that
 * exceeds its quota. */
static bool had_no_effect(const struct client_error *error)
{
    enum grpc_status code = error->code;
    return error->is_unsent || code == GRPC_INVALID_ARGUMENT || code == GRPC_NOT_FOUND ||
           code == GRPC_FAILED_PRECONDITION || code == GRPC_OUT_OF_RANGE ||
           code == GRPC_PERMISSION_DENIED || code == GRPC_UNAUTHENTICATED ||
           code == GRPC_UNIMPLEMENTED;
}

/* ---- calls ---- */

enum holdfast_status connection_call(struct holdfast *h, const struct client_method *method,
                                     bool is_repeatable, const ProtobufCMessage *request,
                                     ProtobufCMessage **ret_response)
{
    struct client_method call = *method;
    call.reads_only = is_repeatable;
    /* A member that freezes while we are connected uses up the whole first attempt. */
    for (bool may_retry = is_repeatable;; may_retry = false) {
        struct client_error error;
        h->sent_ms = client_lease_now_ms();
        if (client_call(h->client, &call, request, ret_response, &error))
            return HOLDFAST_OK;
        enum holdfast_status status = fail(h, status_of(&error), error.message);
        if (status == HOLDFAST_UNAVAILABLE)
            client_skip_endpoint(h->client);
        if (client_was_rejected(h->client))
            return HOLDFAST_DENIED;
        if (!may_retry || status != HOLDFAST_UNAVAILABLE || error.is_unsent ||
            !client_can_fail_over(h->client))
            return is_repeatable || had_no_effect(&error) ? status : HOLDFAST_IN_DOUBT;
    }
}

/* ---- opening ---- */

/* NULL becomes "". Returns NULL if out of memory. */
static char *text_keep(struct holdfast *h, const char *text)
{
    struct slice from = slice_of_text(text ? text : "");
    char *copy = arena_alloc(&h->strings, from.size + 1);
    if (copy)
        slice_copy_text(copy, from);
    return copy;
}

static enum holdfast_status open_with(struct holdfast *h, const struct holdfast_options *o)
{
    uint32_t timeout_ms = o->timeout_ms > 0 ? o->timeout_ms : TIMEOUT_MS;
    char *list = text_keep(h, o->endpoints), *rest;
    const char *user = text_keep(h, o->user), *password = text_keep(h, o->password);
    const struct client_tls tls = { .ca_file = text_keep(h, o->ca_file),
                                    .cert_file = text_keep(h, o->cert_file),
                                    .key_file = text_keep(h, o->key_file) };
    if (!list || !user || !password || !tls.ca_file || !tls.cert_file || !tls.key_file)
        return fail_no_memory(h);
    h->options = (struct client_options){
        .endpoints = h->endpoints,
        .tls = tls,
        .dial_timeout_ms = (uint32_t)min_u64(timeout_ms, DIAL_TIMEOUT_MS),
        .call_timeout_ms = timeout_ms,
        .receive_bytes_max = RECEIVE_BYTES_MAX,
    };
    for (char *at = strtok_r(list, ", ", &rest);
         at && h->options.endpoint_count <= CLIENT_ENDPOINT_COUNT_MAX;
         at = strtok_r(NULL, ", ", &rest))
        h->endpoints[h->options.endpoint_count++] = at;
    if (client_open(&h->client, &h->options, &h->error) &&
        (user[0] == '\0' || client_login(h->client, user, password, &h->error)))
        return HOLDFAST_OK;
    bool was_rejected = h->client && client_was_rejected(h->client);
    client_close(h->client);
    h->client = NULL;
    return was_rejected ? HOLDFAST_DENIED : status_of(&h->error);
}

static enum holdfast_status open_from_environment(struct holdfast *h)
{
    const char *endpoints = secure_getenv("ETCDCTL_ENDPOINTS");
    char *user = text_keep(h, secure_getenv("ETCDCTL_USER"));
    if (!user)
        return fail_no_memory(h);
    struct holdfast_options options = {
        .endpoints = endpoints ? endpoints : "127.0.0.1:2379",
        .ca_file = secure_getenv("ETCDCTL_CACERT"),
        .cert_file = secure_getenv("ETCDCTL_CERT"),
        .key_file = secure_getenv("ETCDCTL_KEY"),
        .user = user,
        .password = secure_getenv("ETCDCTL_PASSWORD"),
    };
    char *colon = strchr(user, ':');
    if (colon && !options.password) {
        *colon = '\0';
        options.password = colon + 1;
    }
    return open_with(h, &options);
}

enum holdfast_status holdfast_open(const struct holdfast_options *options,
                                   struct holdfast **ret_connection)
{
    if (!ret_connection)
        return HOLDFAST_INVALID;
    struct holdfast *h = *ret_connection = calloc(1, sizeof *h);
    if (!h)
        return HOLDFAST_FAILED;
    arena_init(&h->strings, LIBRARY_ARENA_BYTES_MAX);
    return options ? open_with(h, options) : open_from_environment(h);
}

struct holdfast *connection_adopt(struct client *client, const struct client_options *options)
{
    struct holdfast *h = malloc(sizeof *h);
    if (!h) {
        client_close(client);
        return NULL;
    }
    *h = (struct holdfast){ .client = client, .options = *options };
    arena_init(&h->strings, LIBRARY_ARENA_BYTES_MAX);
    return h;
}

void holdfast_close(struct holdfast *h)
{
    if (!h)
        return;
    client_close(h->client);
    arena_done(&h->strings);
    free(h);
}

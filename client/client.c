#include "client/client.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth.pb-c.h"
#include "client/client_internal.h"
#include "client/dial.h"
#include "proto/etcd_error.h"
#include "proto/pb_arena.h"
#include "rpc/wire/tls.h"

enum { BACKOFF_MS_MIN = 10, BACKOFF_MS_MAX = 250 };

struct endpoint {
    char given[CLIENT_ENDPOINT_BYTES_MAX];
    char text[CLIENT_ENDPOINT_BYTES_MAX]; /* host and port, each NUL-terminated */
    struct client_host host;
};

struct client {
    struct client_options options;
    struct endpoint *endpoints;
    size_t current;
    struct tls *tls;      /* NULL: no endpoint uses TLS */
    struct client_h2 *h2; /* to the current endpoint, or NULL */
    uint32_t backoff_ms;  /* pause before the next round over the endpoints */
    size_t round;         /* how often all endpoints have failed during this call */
    bool was_rejected;
    bool has_cert;
    const char *user; /* NULL: none; borrowed, like the password */
    const char *password;
    char *token; /* owned; NULL: no token */
};

static void status_set(struct client_error *error, enum grpc_status code, const char *text,
                       const char *detail)
{
    error->code = code;
    error->is_unsent = false;
    IGNORE(snprintf(error->message, sizeof error->message, "%s%s", text, detail) < 0,
           "a truncated message is acceptable");
}

static bool is_given(const char *text)
{
    return text && text[0] != '\0';
}

/* Strips the scheme from *rest. Without a scheme, the options decide, as in etcd's client. */
static void scheme_strip(char **rest, const struct client_tls *tls, bool *ret_tls, bool *ret_unix)
{
    static const struct {
        const char *prefix;
        bool is_tls;
        bool is_unix;
    } schemes[] = { { "http://", false, false }, { "https://", true, false },
                    { "unix://", false, true },  { "unixs://", true, true },
                    { "unix:", false, true },    { "unixs:", true, true } };
    *ret_unix = false;
    *ret_tls = tls->is_default || is_given(tls->ca_file) || is_given(tls->cert_file);
    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        size_t size = strlen(schemes[i].prefix);
        if (strncasecmp(*rest, schemes[i].prefix, size) != 0)
            continue;
        *rest += size;
        *ret_tls = schemes[i].is_tls;
        *ret_unix = schemes[i].is_unix;
        return;
    }
}

/* Like etcd's client, ignores the path and the user of a URL. An empty host is the local one. */
static bool host_split(struct endpoint *e, char *rest)
{
    rest[strcspn(rest, "/?#")] = '\0';
    char *at = strrchr(rest, '@');
    rest = at ? at + 1 : rest;
    char *colon = strrchr(rest, ':');
    char *bracket = strrchr(rest, ']');
    if (colon == NULL || (bracket != NULL && colon != bracket + 1) || colon[1] == '\0')
        return false;
    if (colon[1 + strspn(colon + 1, "0123456789")] != '\0')
        return false;
    *colon = '\0';
    if (bracket != NULL) {
        if (rest[0] != '[')
            return false;
        *bracket = '\0';
        rest++;
    } else if (strchr(rest, ':') != NULL) {
        return false;
    }
    e->host.target.host = rest[0] != '\0' ? rest : "localhost";
    e->host.target.port = colon + 1;
    return true;
}

static bool tls_ready(struct client *c, struct client_error *ret_error)
{
    if (c->tls)
        return true;
    const struct client_tls *tls = &c->options.tls;
    const struct tls_settings settings = {
        .name = "servers",
        .dial_cert_file = tls->cert_file,
        .dial_key_file = tls->key_file,
        .ca_file = tls->ca_file,
        .skip_verify = tls->skips_verify,
        .http_alpn = true,
    };
    struct error error = { 0 };
    c->has_cert = is_given(tls->cert_file);
    if (is_given(tls->cert_file) != is_given(tls->key_file))
        status_set(ret_error, GRPC_INVALID_ARGUMENT, "certificate and key must be given together",
                   "");
    else if (tls_open(&c->tls, NULL, &settings, &error))
        return true;
    else
        status_set(ret_error, GRPC_INVALID_ARGUMENT, error.message, "");
    return false;
}

static bool endpoint_init(struct client *c, struct endpoint *e, const char *given,
                          struct client_error *ret_error)
{
    size_t size = strlen(given);
    if (size >= sizeof e->given) {
        status_set(ret_error, GRPC_INVALID_ARGUMENT, "endpoint is too long: ", given);
        return false;
    }
    memcpy(e->given, given, size + 1);
    memcpy(e->text, given, size + 1);
    char *rest = e->text;
    if (size >= 2 && rest[0] == '"' && rest[size - 1] == '"') { /* etcdctl reads the list as CSV */
        rest[size - 1] = '\0';
        rest++;
    }
    bool is_tls, is_unix;
    scheme_strip(&rest, &c->options.tls, &is_tls, &is_unix);
    e->host.target.host = rest;
    if (is_unix ? rest[0] == '\0' : !host_split(e, rest)) {
        status_set(ret_error, GRPC_INVALID_ARGUMENT,
                   "an endpoint must be host:port or http://host:port, not ", given);
        return false;
    }
    if (is_tls && !tls_ready(c, ret_error))
        return false;
    e->host.target.filter = is_tls ? tls_filter(c->tls) : NULL;
    return true;
}

bool client_open(struct client **ret_client, const struct client_options *options,
                 struct client_error *ret_error)
{
    ASSERT(options->dial_timeout_ms > 0);
    ASSERT(options->call_timeout_ms > 0);
    ASSERT(options->receive_bytes_max > 0);
    if (options->endpoint_count == 0) {
        status_set(ret_error, GRPC_INVALID_ARGUMENT, "at least one endpoint must be given", "");
        return false;
    }
    if (options->endpoint_count > CLIENT_ENDPOINT_COUNT_MAX) {
        status_set(ret_error, GRPC_INVALID_ARGUMENT, "too many endpoints", "");
        return false;
    }
    struct client *c = calloc(1, sizeof *c);
    if (c != NULL) {
        c->endpoints = calloc(options->endpoint_count, sizeof *c->endpoints);
        c->token = options->token ? strdup(options->token) : NULL;
    }
    if (c == NULL || c->endpoints == NULL || (options->token && !c->token)) {
        status_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory", "");
        client_close(c);
        return false;
    }
    c->options = *options;
    c->options.endpoints = NULL; /* borrowed; so are the token and the strings in `tls` */
    for (size_t i = 0; i < options->endpoint_count; i++) {
        if (!endpoint_init(c, &c->endpoints[i], options->endpoints[i], ret_error)) {
            client_close(c);
            return false;
        }
    }
    *ret_client = c;
    return true;
}

void client_close(struct client *c)
{
    if (c == NULL)
        return;
    client_h2_close(c->h2);
    tls_close(c->tls);
    free(c->endpoints);
    free(c->token);
    free(c);
}

const char *client_endpoint(const struct client *c)
{
    return c->endpoints[c->current].given;
}

static void client_trace(const struct client *c, const char *what, const char *detail)
{
    if (c->options.trace)
        fprintf(stderr, "client: %s: %s%s%s\n", client_endpoint(c), what, *detail ? ": " : "",
                detail);
}

static void client_disconnect(struct client *c)
{
    client_h2_close(c->h2);
    c->h2 = NULL;
}

void client_skip_endpoint(struct client *c)
{
    struct client_host *host = &c->endpoints[c->current].host;
    client_disconnect(c);
    host->current = client_host_next_member(host);
    c->current = (c->current + 1) % c->options.endpoint_count;
}

bool client_can_fail_over(const struct client *c)
{
    const struct client_host *host = &c->endpoints[0].host;
    return c->options.endpoint_count > 1 ||
           (!c->options.tries_once && client_host_next_member(host) != host->current);
}

/* OpenSSL's words for a certificate that either side did not accept, and ours for plaintext. */
static bool is_tls_rejection(const struct client_error *error)
{
    static const char *const words[] = { "certificate", "unknown ca", " mismatch", "requires TLS" };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (error->code == GRPC_UNAVAILABLE && strstr(error->message, words[i]))
            return true;
    return false;
}

struct dial {
    struct client *client;
    size_t endpoints[CLIENT_ENDPOINT_COUNT_MAX]; /* for each host */
    const uint64_t *deadline_ms;
    bool detects_rejection;
    bool has_error;
    struct client_error *error;
};

static void on_dial_failure(void *owner, size_t host, const struct client_error *error)
{
    struct dial *dial = owner;
    struct client *c = dial->client;
    if (dial->has_error && clock_now_ms() >= *dial->deadline_ms)
        return; /* an attempt that was cut short must not hide the earlier cause */
    dial->has_error = true;
    c->current = dial->endpoints[host];
    client_trace(c, "cannot connect", error->message);
    if (dial->detects_rejection) {
        if (c->was_rejected)
            return; /* nor must a member that is down hide a rejection */
        c->was_rejected = is_tls_rejection(error);
    }
    *dial->error = *error;
}

/* Only endpoints that have not failed in this round take part. Otherwise a nearby member without a
 * leader would always win against a distant one that is healthy. */
static bool client_connect(struct client *c, bool detects_rejection, uint64_t *deadline_ms,
                           struct client_error *ret_error)
{
    if (c->h2 != NULL && client_h2_is_usable(c->h2))
        return true;
    client_disconnect(c);
    tls_refresh(c->tls);
    struct dial dial = { .client = c,
                         .detects_rejection = detects_rejection,
                         .deadline_ms = deadline_ms,
                         .error = ret_error };
    struct client_dial_options options = {
        .timeout_ms = c->options.dial_timeout_ms,
        .deadline_ms = deadline_ms,
        /* A dead name server makes a lookup take as long as the default timeout. */
        .excludes_lookups = c->round == 0,
        .resolve = c->options.resolve ? c->options.resolve : addr_resolve_all,
        /* It costs a round trip, which is wasted if there is no other server to try. */
        .awaits_server = c->options.endpoint_count > 1,
        .awaits_frame = detects_rejection,
        .on_failure = on_dial_failure,
        .owner = &dial,
    };
    for (size_t i = 0; i < c->options.endpoint_count; i++) {
        size_t at = (c->current + i) % c->options.endpoint_count;
        if (client_host_is_exhausted(&c->endpoints[at].host))
            continue;
        dial.endpoints[options.count] = at;
        options.hosts[options.count++] = &c->endpoints[at].host;
    }
    size_t winner;
    c->h2 = client_dial(&options, &winner);
    if (c->h2 == NULL)
        return false;
    c->current = dial.endpoints[winner];
    client_trace(c, "connected", "");
    return true;
}

static void round_begin(struct client *c, size_t round)
{
    c->round = round;
    for (size_t i = 0; i < c->options.endpoint_count; i++)
        client_host_begin_round(&c->endpoints[i].host);
}

/* Switches to the next endpoint. After a full round of failures, backs off exponentially first.
 * Returns false if the deadline passes before the next attempt. */
static bool client_next_endpoint(struct client *c, uint64_t deadline_ms)
{
    client_host_fail_member(&c->endpoints[c->current].host);
    client_skip_endpoint(c);
    for (size_t i = 0; i < c->options.endpoint_count; i++)
        if (!client_host_is_exhausted(&c->endpoints[i].host))
            return clock_now_ms() < deadline_ms;
    round_begin(c, c->round + 1);
    uint64_t now_ms = clock_now_ms();
    if (now_ms >= deadline_ms)
        return false;
    uint64_t left_ms = deadline_ms - now_ms;
    uint64_t wait_ms = c->backoff_ms < left_ms ? c->backoff_ms : left_ms;
    IGNORE(poll(NULL, 0, (int)wait_ms) < 0, "an interrupted sleep is only shorter");
    c->backoff_ms = c->backoff_ms * 2 < BACKOFF_MS_MAX ? c->backoff_ms * 2 : BACKOFF_MS_MAX;
    return clock_now_ms() < deadline_ms;
}

static bool call_may_retry(const struct client_method *method,
                           const struct client_h2_result *result)
{
    if (result->error.code != GRPC_UNAVAILABLE)
        return false;
    return method->reads_only || !result->reached_server;
}

/* Whether the call was redirected for a reason that lasts until an operator acts. If all endpoints
 * give the same one, they are all of one region, so no switchover is about to help. */
static bool redirect_is_lasting(const struct client_method *method, const char *message)
{
    return strstr(message, ETCD_REDIRECT_TEXT) == message &&
           (strstr(message, etcd_error_text(ETCD_E_NO_AUTH)) ||
            (!method->reads_only && (strstr(message, etcd_error_text(ETCD_E_STANDBY)) ||
                                     strstr(message, etcd_error_text(ETCD_E_MOVED)))));
}

bool client_was_rejected(const struct client *c)
{
    return c->was_rejected;
}

/* A call without a token would run as the certificate's user. A client that has a user of its own
 * therefore sends an invalid token instead, which is ignored until authentication is enabled. */
static const char *token_for(const struct client *c, const struct client_method *method)
{
    if (method == &client_auth_authenticate)
        return NULL;
    return !c->token && c->user && c->has_cert ? "none" : c->token;
}

/* Makes one attempt to connect and call. */
static void client_attempt(struct client *c, const struct client_method *method,
                           struct slice request, uint64_t *deadline_ms,
                           struct client_h2_result *ret_result)
{
    *ret_result = (struct client_h2_result){ .error.code = GRPC_UNAVAILABLE };
    if (!client_connect(c, false, deadline_ms, &ret_result->error)) {
        ret_result->error.code = GRPC_UNAVAILABLE;
        return;
    }
    client_trace(c, "call", method->path);
    const struct client_h2_request call = {
        .path = method->path,
        .token = token_for(c, method),
        /* A member that is cut off would hold the call until its deadline. */
        .needs_leader = c->round == 0 && client_can_fail_over(c),
        .deadline_ms = *deadline_ms,
        .receive_bytes_max = c->options.receive_bytes_max,
    };
    client_h2_call(c->h2, &call, request, ret_result);
    if (call.needs_leader && strcmp(ret_result->error.message, "etcdserver: no leader") == 0)
        ret_result->reached_server = false; /* it was rejected before its handler ran */
    if (ret_result->error.code != GRPC_OK)
        client_trace(c, "failed", ret_result->error.message);
}

static bool client_call_packed(struct client *c, const struct client_method *method,
                               struct slice request, struct client_h2_result *ret_result)
{
    uint64_t deadline_ms = clock_now_ms() + c->options.call_timeout_ms;
    c->backoff_ms = BACKOFF_MS_MIN;
    round_begin(c, 0);
    char name[CLIENT_ENDPOINT_BYTES_MAX] = "";
    struct client_error cause = { .message = "" };
    bool is_futile = true;
    for (size_t failures = 0;; failures++) {
        client_attempt(c, method, request, &deadline_ms, ret_result);
        if (c->round == 0 || ret_result->from_server ||
            (ret_result->reached_server && !method->reads_only))
            c->was_rejected = (failures == 0 || c->was_rejected) && !ret_result->from_server &&
                              is_tls_rejection(&ret_result->error);
        if (ret_result->error.code == GRPC_DEADLINE_EXCEEDED && !ret_result->from_server)
            client_disconnect(c); /* the server may hang, which the next connection will show */
        /* A timeout of the last attempt says nothing about the real problem, so report the earlier
         * cause. Not for a write, since that would hide that it may have taken effect. */
        if (ret_result->error.code == GRPC_DEADLINE_EXCEEDED && method->reads_only && c->round > 0)
            break;
        if (!call_may_retry(method, ret_result))
            return ret_result->error.code == GRPC_OK;
        is_futile = is_futile && redirect_is_lasting(method, ret_result->error.message) &&
                    (failures == 0 || strcmp(ret_result->error.message, cause.message) == 0);
        if (failures == 0 || clock_now_ms() < deadline_ms) {
            memcpy(name, client_endpoint(c), sizeof name);
            cause = ret_result->error;
        }
        if (c->options.tries_once || !client_next_endpoint(c, deadline_ms) ||
            (is_futile && c->round > 0))
            break;
    }
    /* Return an error from the server unchanged. Otherwise use etcd's text for a missed deadline,
     * followed by the cause. */
    if (!ret_result->from_server) {
        IGNORE(snprintf(ret_result->error.message, sizeof ret_result->error.message,
                        "context deadline exceeded: %s: %.400s", name, cause.message) < 0,
               "a truncated message is acceptable");
        ret_result->error.code = GRPC_DEADLINE_EXCEEDED;
    }
    return false;
}

/* Packs the request and makes the call. */
static bool client_exchange_once(struct client *c, const struct client_method *method,
                                 const ProtobufCMessage *request, struct slice *ret_response,
                                 struct client_error *ret_error)
{
    size_t size = protobuf_c_message_get_packed_size(request);
    uint8_t *packed = malloc(size + 1);
    if (packed == NULL) {
        status_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory", "");
        return false;
    }
    protobuf_c_message_pack(request, packed);
    struct client_h2_result result;
    bool ok = client_call_packed(c, method, slice_of(packed, size), &result);
    free(packed);
    if (!ok) {
        *ret_error = result.error;
        ret_error->is_unsent = !result.reached_server;
        return false;
    }
    *ret_response = result.message;
    return true;
}

void client_error_malformed(struct client_error *ret_error, const struct client_method *method)
{
    status_set(ret_error, GRPC_INTERNAL, "the server's response is not a ", method->response->name);
}

static bool response_unpack(const struct client_method *method, struct slice bytes,
                            ProtobufCMessage **ret_response, struct client_error *ret_error)
{
    ProtobufCMessage *response = NULL;
    if (pb_depth_is_within(method->response, bytes, CLIENT_RESPONSE_DEPTH_MAX))
        response = protobuf_c_message_unpack(method->response, NULL, bytes.size, bytes.data);
    if (response == NULL) {
        client_error_malformed(ret_error, method);
        return false;
    }
    if (ret_response)
        *ret_response = response;
    else
        protobuf_c_message_free_unpacked(response, NULL);
    return true;
}

bool client_renew_token(struct client *c, struct client_error *ret_error)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    ProtobufCMessage *response = NULL;
    struct slice bytes;
    request.name = (char *)(uintptr_t)c->user;
    request.password = (char *)(uintptr_t)c->password;
    free(c->token);
    c->token = NULL;
    if (!client_exchange_once(c, &client_auth_authenticate, &request.base, &bytes, ret_error))
        /* If authentication is disabled, the credentials are ignored. */
        return strcmp(ret_error->message, "etcdserver: authentication is not enabled") == 0;
    if (!response_unpack(&client_auth_authenticate, bytes, &response, ret_error))
        return false;
    c->token = strdup(((const Etcdserverpb__AuthenticateResponse *)response)->token);
    protobuf_c_message_free_unpacked(response, NULL);
    if (c->token != NULL)
        return true;
    status_set(ret_error, GRPC_RESOURCE_EXHAUSTED, "out of memory", "");
    return false;
}

bool client_login(struct client *c, const char *user, const char *password,
                  struct client_error *ret_error)
{
    c->user = user;
    c->password = password;
    return client_renew_token(c, ret_error);
}

bool client_copy_login(struct client *c, const struct client *from)
{
    c->user = from->user;
    c->password = from->password;
    free(c->token);
    c->token = from->token ? strdup(from->token) : NULL;
    return c->token || !from->token;
}

/* Either there is no token, because the last login failed or authentication was disabled then, or
 * the token is no longer valid. */
bool client_needs_login(const struct client *c, const char *error)
{
    return c->user != NULL && (strstr(error, "etcdserver: invalid auth token") != NULL ||
                               strstr(error, "etcdserver: revision of auth store is old") != NULL ||
                               strstr(error, "etcdserver: user name is empty") != NULL);
}

bool client_exchange(struct client *c, const struct client_method *method,
                     const ProtobufCMessage *request, struct slice *ret_response,
                     struct client_error *ret_error)
{
    if (client_exchange_once(c, method, request, ret_response, ret_error))
        return true;
    return client_needs_login(c, ret_error->message) && client_renew_token(c, ret_error) &&
           client_exchange_once(c, method, request, ret_response, ret_error);
}

bool client_call(struct client *c, const struct client_method *method,
                 const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                 struct client_error *ret_error)
{
    struct slice bytes;
    return client_exchange(c, method, request, &bytes, ret_error) &&
           response_unpack(method, bytes, ret_response, ret_error);
}

bool client_detach_connection(struct client *c, const struct client_method *method,
                              struct client_h2 **ret_h2, const char **ret_token,
                              struct client_error *ret_error)
{
    uint64_t deadline_ms = clock_now_ms() + c->options.call_timeout_ms;
    c->backoff_ms = BACKOFF_MS_MIN;
    round_begin(c, 0);
    c->was_rejected = false;
    /* A watch is reopened whenever its connection is lost, so a rejection would go unnoticed.
     * Observe is matched by its path, since libholdfast does not link it. */
    bool detects_rejection = method == &client_watch || strstr(method->path, "/Observe");
    while (!client_connect(c, detects_rejection, &deadline_ms, ret_error)) {
        if (!client_next_endpoint(c, deadline_ms))
            return false;
    }
    *ret_h2 = c->h2;
    *ret_token = token_for(c, method);
    c->was_rejected = false;
    c->h2 = NULL;
    return true;
}

uint64_t client_receive_bytes_max(const struct client *c)
{
    return c->options.receive_bytes_max;
}

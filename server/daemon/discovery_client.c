#include "server/daemon/discovery_client.h"

#include <stdio.h>
#include <stdlib.h>

#include "auth.pb-c.h"
#include "backup/repository/curl.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"

enum {
    PREFIX_BYTES = 5, /* of a gRPC message: the compression flag and the size */
    ARENA_BYTES = 16 * DISCOVERY_RESPONSE_BYTES_MAX,
    STATUS_INVALID_ARGUMENT = 3, /* which includes a wrong password */
    STATUS_PERMISSION_DENIED = 7,
    STATUS_FAILED_PRECONDITION = 9, /* from Authenticate: authentication is not enabled */
};

struct call {
    struct discovery_client *client;
    const struct curl_library *curl;
    CURL *handle;
    struct curl_slist *headers;
    struct buffer request;
    struct buffer response;
    long status;          /* grpc-status; negative: none */
    struct error message; /* grpc-message */
    char detail[CURL_ERROR_SIZE];
};

#define SET(call, option, value) \
    ((call)->curl->easy_setopt((call)->handle, CURLOPT_##option, value) == CURLE_OK)

static size_t on_body(char *data, size_t size, size_t count, void *owner)
{
    struct call *call = owner;
    return buffer_add(&call->response, slice_of(data, size * count)) ? size * count : 0;
}

/* Also receives the trailers. */
static size_t on_header(char *data, size_t size, size_t count, void *owner)
{
    static const char status[] = "grpc-status: ", message[] = "grpc-message: ";
    struct call *call = owner;
    char line[512];
    struct slice text = slice_trim(slice_of(data, size * count));
    snprintf(line, sizeof line, "%.*s", (int)text.size, (const char *)text.data);
    if (text_has_prefix(line, status))
        call->status = strtol(line + sizeof status - 1, NULL, 10);
    if (text_has_prefix(line, message))
        error_set(&call->message, "%s", line + sizeof message - 1);
    return size * count;
}

static bool header_add(struct call *call, const char *name, const char *value)
{
    struct buffer line = buffer_growable(DISCOVERY_RESPONSE_BYTES_MAX);
    struct curl_slist *longer = buffer_add_format(&line, "%s: %s", name, value)
                                    ? call->curl->slist_append(call->headers, (char *)line.data)
                                    : NULL;
    buffer_done(&line);
    call->headers = longer ? longer : call->headers;
    return longer;
}

static bool request_set(struct call *call, const ProtobufCMessage *request)
{
    const char *token = call->client->token;
    size_t size = protobuf_c_message_get_packed_size(request);
    uint8_t *bytes = buffer_extend(&call->request, PREFIX_BYTES + size);
    if (!bytes)
        return false;
    bytes[0] = 0;
    put_be32(bytes + 1, (uint32_t)protobuf_c_message_pack(request, bytes + PREFIX_BYTES));
    return header_add(call, "content-type", "application/grpc") &&
           header_add(call, "te", "trailers") && (!token || header_add(call, "token", token)) &&
           SET(call, HTTPHEADER, call->headers) &&
           SET(call, POSTFIELDSIZE_LARGE, (curl_off_t)call->request.size) &&
           SET(call, POSTFIELDS, (const char *)bytes);
}

static bool tls_set(struct call *call)
{
    const struct options_discovery *flags = call->client->flags;
    return (flags->cert_file[0] == '\0' || SET(call, SSLCERT, flags->cert_file)) &&
           (flags->key_file[0] == '\0' || SET(call, SSLKEY, flags->key_file)) &&
           (flags->ca_file[0] == '\0' ||
            (SET(call, CAINFO, flags->ca_file) && SET(call, CAPATH, (char *)NULL))) &&
           (!flags->skips_verify ||
            (SET(call, SSL_VERIFYPEER, 0L) && SET(call, SSL_VERIFYHOST, 0L)));
}

static bool connection_set(struct call *call, const char *method)
{
    const struct options_discovery *flags = call->client->flags;
    const struct addr_url *at = &call->client->url;
    const char *scheme = at->tls ? "https" : "http";
    char url[ADDR_TEXT_BYTES_MAX + 100];
    if (at->is_unix)
        snprintf(url, sizeof url, "%s://localhost%s", scheme, method);
    else if (strchr(at->host, ':'))
        snprintf(url, sizeof url, "%s://[%s]:%u%s", scheme, at->host, at->port, method);
    else
        snprintf(url, sizeof url, "%s://%s:%u%s", scheme, at->host, at->port, method);
    long version = at->tls ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE;
    return SET(call, URL, url) && (!at->is_unix || SET(call, UNIX_SOCKET_PATH, at->host)) &&
           SET(call, HTTP_VERSION, version) && SET(call, NOSIGNAL, 1L) && SET(call, NOPROXY, "*") &&
           SET(call, CONNECTTIMEOUT_MS, (long)flags->dial_timeout_ms) &&
           SET(call, TIMEOUT_MS, (long)(flags->dial_timeout_ms + flags->request_timeout_ms)) &&
           SET(call, ERRORBUFFER, call->detail) && SET(call, WRITEFUNCTION, on_body) &&
           SET(call, WRITEDATA, call) && SET(call, HEADERFUNCTION, on_header) &&
           SET(call, HEADERDATA, call) && tls_set(call);
}

static bool call_run(struct call *call, const char *method, const ProtobufCMessage *request,
                     struct error *error)
{
    if (!call->handle || !connection_set(call, method) || !request_set(call, request))
        return error_set(error,
                         "cannot prepare the request: out of memory, or libcurl lacks HTTP/2");
    CURLcode result = call->curl->easy_perform(call->handle);
    if (call->status > 0)
        return error_set(error, "%s (gRPC status %ld)", call->message.message, call->status);
    if (result != CURLE_OK)
        return error_set(error, "%s",
                         call->detail[0] != '\0' ? call->detail
                                                 : call->curl->easy_strerror(result));
    const struct buffer *body = &call->response;
    return (call->status == 0 && body->size >= PREFIX_BYTES && body->data[0] == 0 &&
            get_be32(body->data + 1) == body->size - PREFIX_BYTES) ||
           error_set(error, "the response is not gRPC");
}

/* Each call has a connection of its own, because libcurl 7.88 cannot reuse one that began with
 * HTTP/2 in cleartext. */
ProtobufCMessage *discovery_client_call(struct discovery_client *c, const char *method,
                                        const ProtobufCMessage *request,
                                        const ProtobufCMessageDescriptor *response,
                                        struct error *error)
{
    struct call call = { .client = c,
                         .curl = curl_library(),
                         .request = buffer_growable(DISCOVERY_RESPONSE_BYTES_MAX),
                         .response = buffer_growable(DISCOVERY_RESPONSE_BYTES_MAX),
                         .status = -1 };
    ProtobufCMessage *message = NULL;
    call.handle = call.curl->easy_init();
    if (call_run(&call, method, request, error)) {
        message = pb_arena_unpack(
            &c->arena, response,
            slice_of(call.response.data + PREFIX_BYTES, call.response.size - PREFIX_BYTES));
        if (!message)
            error_set(error, "the response is malformed");
    }
    c->status = call.status;
    c->is_rejected =
        call.status == STATUS_INVALID_ARGUMENT || call.status == STATUS_PERMISSION_DENIED;
    call.curl->easy_cleanup(call.handle);
    call.curl->slist_free_all(call.headers);
    buffer_done(&call.request);
    buffer_done(&call.response);
    return message;
}

static bool log_in(struct discovery_client *c, struct error *error)
{
    Etcdserverpb__AuthenticateRequest request = ETCDSERVERPB__AUTHENTICATE_REQUEST__INIT;
    request.name = pb_string(c->flags->user);
    request.password = pb_string(c->flags->password);
    const Etcdserverpb__AuthenticateResponse *response =
        (Etcdserverpb__AuthenticateResponse *)discovery_client_call(
            c, "/etcdserverpb.Auth/Authenticate", &request.base,
            &etcdserverpb__authenticate_response__descriptor, error);
    c->token = response ? response->token : NULL;
    return response || c->status == STATUS_FAILED_PRECONDITION;
}

bool discovery_client_open(struct discovery_client *c, const struct options_discovery *flags,
                           const char *endpoint, struct error *error)
{
    const char *why;
    *c = (struct discovery_client){ .flags = flags, .is_rejected = true };
    arena_init(&c->arena, ARENA_BYTES);
    if (!curl_library())
        return error_set(error, "discovery requires libcurl: install the libcurl4 package");
    /* As in etcd's client, the TLS flags decide for an endpoint that has no scheme. */
    bool has_tls_flags = !flags->is_insecure || flags->skips_verify || flags->ca_file[0] != '\0' ||
                         flags->cert_file[0] != '\0';
    bool has_scheme = strstr(endpoint, "://") || text_has_prefix(endpoint, "unix:") ||
                      text_has_prefix(endpoint, "unixs:");
    char url[2 * ADDR_TEXT_BYTES_MAX];
    snprintf(url, sizeof url, "%s%s",
             has_scheme      ? ""
             : has_tls_flags ? "https://"
                             : "http://",
             endpoint);
    if (!addr_parse_url(slice_of_text(url), &c->url, &why))
        return error_set(error, "%s", why);
    c->is_rejected = false;
    return flags->user[0] == '\0' || log_in(c, error);
}

void discovery_client_close(struct discovery_client *c)
{
    arena_done(&c->arena);
}

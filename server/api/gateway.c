#include "server/api/gateway.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "base/escape.h"
#include "rpc/http/grpc_codec.h"
#include "rpc/http/grpc_local.h"
#include "rpc/http/json_read.h"
#include "rpc/http/json_write.h"

enum {
    ERROR_TEXT_BYTES_MAX = 1024, /* longer status texts are truncated */
    ERROR_BYTES_MAX = 6 * ERROR_TEXT_BYTES_MAX + 64,
};
_Static_assert(ERROR_BYTES_MAX + 16 <= HTTP_FILL_BYTES, "a stream's error must fit in one fill");

static const char json_type[] = "application/json";
static const char metadata[] = "Grpc-Metadata-Content-Type: application/grpc\r\n";

struct gateway_call {
    struct gateway *gateway;
    const struct api_method *method;
    struct grpc_local call;
    bool is_anonymous;
    /* JSON that has not been converted to a message yet. */
    struct buffer text;
    uint64_t text_reserved_bytes; /* with grpc_local_reserve, or by `reservation` */
    struct grpc_reservation reservation;
    struct json_scan scan; /* of a stream's incomplete value */
    bool ignores_input;    /* discard further input */
    /* The response message being written. */
    struct json_write response_writer;
    bool is_writing;
};

/* ---- errors ---- */

/* Maps a gRPC status to an HTTP status, as grpc-gateway does. */
static uint16_t http_status(enum grpc_status status)
{
    switch (status) {
    case GRPC_OK:
        return 200;
    case GRPC_CANCELLED:
        return 499;
    case GRPC_INVALID_ARGUMENT:
    case GRPC_FAILED_PRECONDITION:
    case GRPC_OUT_OF_RANGE:
        return 400;
    case GRPC_DEADLINE_EXCEEDED:
        return 504;
    case GRPC_NOT_FOUND:
        return 404;
    case GRPC_ALREADY_EXISTS:
    case GRPC_ABORTED:
        return 409;
    case GRPC_PERMISSION_DENIED:
        return 403;
    case GRPC_UNAUTHENTICATED:
        return 401;
    case GRPC_RESOURCE_EXHAUSTED:
        return 429;
    case GRPC_UNIMPLEMENTED:
        return 501;
    case GRPC_UNAVAILABLE:
        return 503;
    case GRPC_UNKNOWN:
    case GRPC_INTERNAL:
    case GRPC_DATA_LOSS:
        break;
    }
    return 500;
}

/* {"code":5,"message":"..."} */
static void error_write(struct buffer *out, enum grpc_status status, struct slice text)
{
    if (text.size > ERROR_TEXT_BYTES_MAX)
        text.size = ERROR_TEXT_BYTES_MAX;
    buffer_add_format(out, "{\"code\":%d,\"message\":", status);
    escape_json(out, text);
    buffer_add_byte(out, '}');
}

/* Sends an error, unless the response has already started. */
static void refuse(struct http_request *h, enum grpc_status status, struct slice text)
{
    /* Some clients treat a 401 without this header as malformed. */
    static const char challenge[] = "Www-Authenticate: etcdserver: invalid auth token\r\n";
    uint8_t storage[ERROR_BYTES_MAX];
    struct buffer body = buffer_fixed(storage, sizeof storage);
    if (h->status != 0)
        return;
    error_write(&body, status, text);
    http_respond_text(h, http_status(status), json_type,
                      status == GRPC_UNAUTHENTICATED ? challenge : NULL, buffer_slice(&body));
}

/* ---- requests ---- */

static void text_clear(struct http_request *h)
{
    struct gateway_call *g = h->data;
    grpc_reservation_end(&g->reservation);
    buffer_done(&g->text);
    grpc_local_release(h->conn, g->text_reserved_bytes);
    g->text_reserved_bytes = 0;
}

/* The only header that a browser can set on a WebSocket is the protocol: "Bearer, TOKEN". */
static struct slice token_of(const struct http_request *h)
{
    static const char scheme[] = "Bearer,";
    enum { SCHEME_BYTES = sizeof scheme - 1 };
    struct slice token = http_header(h, "grpc-metadata-token");
    struct slice protocol = http_header(h, "sec-websocket-protocol");
    if (token.data)
        return token;
    if (!h->is_websocket || protocol.size < SCHEME_BYTES ||
        memcmp(protocol.data, scheme, SCHEME_BYTES) != 0)
        return http_header(h, "authorization");
    size_t skip = SCHEME_BYTES;
    skip += protocol.size > skip && protocol.data[skip] == ' ';
    return slice_of(protocol.data + skip, protocol.size - skip);
}

static bool timeout_check(struct http_request *h)
{
    char text[ERROR_TEXT_BYTES_MAX];
    uint64_t ms;
    struct slice timeout = http_header(h, "grpc-timeout");
    if (!timeout.data || grpc_timeout_parse(timeout, &ms))
        return true;
    int size = snprintf(text, sizeof text, "invalid grpc-timeout: %.*s",
                        (int)(timeout.size < 64 ? timeout.size : 64), (const char *)timeout.data);
    refuse(h, GRPC_INVALID_ARGUMENT, slice_of(text, (size_t)size));
    return false;
}

/* Forwards the headers that grpc-gateway forwards, including those with its metadata prefix. */
static bool headers_forward(struct http_request *h, struct grpc_local *call)
{
    static const struct {
        const char *from;
        const char *to;
    } rows[] = {
        { "grpc-timeout", "grpc-timeout" },
        { "grpc-metadata-hasleader", "hasleader" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct slice value = http_header(h, rows[i].from);
        if (value.data && !grpc_local_header(call, rows[i].to, value))
            return false;
    }
    struct slice token = token_of(h);
    return !token.data || grpc_local_header(call, "token", token);
}

static bool call_begin(struct http_request *h)
{
    struct gateway_call *g = h->data;
    if (!timeout_check(h))
        return false;
    if (!grpc_local_open(&g->call, g->gateway->grpc, h, slice_of_text(g->method->grpc_path)) ||
        !headers_forward(h, &g->call)) {
        refuse(h, GRPC_RESOURCE_EXHAUSTED, slice_of_text("etcdserver: too many requests"));
        return false;
    }
    grpc_local_start(&g->call);
    return true;
}

/* Returns false if the text's buffer is over budget. */
static bool text_charge(struct http_request *h)
{
    struct gateway_call *g = h->data;
    if (g->text.capacity <= g->text_reserved_bytes ||
        (g->text.size <= HTTP2_NARROW_WINDOW_BYTES && !g->is_anonymous))
        return true;
    if (grpc_reservation_is_waiting(&g->reservation))
        return grpc_reservation_hold(&g->reservation, g->text.capacity);
    if (!grpc_local_reserve(g->gateway->grpc, h->conn, g->text.capacity - g->text_reserved_bytes))
        return false;
    g->text_reserved_bytes = g->text.capacity;
    return true;
}

/* Appends to the request body. Returns false if the request was rejected. */
static bool text_add(struct http_request *h, struct slice bytes)
{
    struct gateway_call *g = h->data;
    size_t size = g->text.size + bytes.size;
    uint32_t message_max = g->gateway->message_bytes_max;
    if (size > g->text.size_max) {
        char text[ERROR_TEXT_BYTES_MAX];
        int text_bytes =
            snprintf(text, sizeof text, "grpc: received message larger than max (%zu vs. %u)", size,
                     message_max);
        refuse(h, GRPC_RESOURCE_EXHAUSTED, slice_of(text, (size_t)text_bytes));
        return false;
    }
    if (g->is_anonymous && size > GRPC_ANONYMOUS_MESSAGE_BYTES_MAX) {
        text_clear(h);
        if (g->call.stream || call_begin(h))
            grpc_local_refuse_anonymous(&g->call);
        return false;
    }
    if (!buffer_add(&g->text, bytes) || !text_charge(h)) {
        text_clear(h);
        refuse(h, GRPC_RESOURCE_EXHAUSTED, slice_of_text("etcdserver: too many requests"));
        return false;
    }
    return true;
}

/* Converts the JSON to a packed message, which the caller frees. On failure, returns false and sets
 * `error`. */
static bool message_from_json(struct gateway_call *g, uint8_t **ret_wire, size_t *ret_size,
                              char error[JSON_ERROR_BYTES])
{
    size_t capacity = JSON_WIRE_BYTES_MAX(g->text.size);
    *ret_wire = malloc(capacity);
    if (!*ret_wire) {
        snprintf(error, JSON_ERROR_BYTES, "out of memory");
        return false;
    }
    struct slice text = buffer_slice(&g->text);
    return json_read(g->method->request, text, *ret_wire, capacity, ret_size, error);
}

/* A WebSocket client may send further messages after a unary request. */
static bool has_started(const struct http_request *h)
{
    const struct gateway_call *g = h->data;
    return h->status != 0 || g->call.stream;
}

static void unary_on_body(struct http_request *h, struct slice bytes)
{
    if (!has_started(h))
        IGNORE(text_add(h, bytes), "the client has been sent the error");
}

static void unary_on_end(struct http_request *h)
{
    struct gateway_call *g = h->data;
    uint8_t *wire;
    size_t size;
    char error[JSON_ERROR_BYTES];
    if (has_started(h) || grpc_reservation_is_waiting(&g->reservation))
        return;
    if (!message_from_json(g, &wire, &size, error)) {
        refuse(h, GRPC_INVALID_ARGUMENT, slice_of_text(error));
    } else if (call_begin(h)) {
        if (g->text.size > GRPC_SMALL_REQUEST_BYTES)
            grpc_local_transfer(&g->call, &g->text_reserved_bytes);
        text_clear(h);
        grpc_local_send(&g->call, slice_of(wire, size));
        grpc_local_half_close(&g->call);
    }
    free(wire);
}

static void text_on_granted(struct grpc_reservation *r)
{
    struct http_request *h = r->owner;
    http_set_paused(h, false);
    if (h->request_ended)
        unary_on_end(h);
}

static void text_on_evicted(struct grpc_reservation *r)
{
    struct http_request *h = r->owner;
    text_clear(h);
    refuse(h, GRPC_UNAVAILABLE,
           slice_of_text("the request stalled while others waited for memory: send it again"));
}

/* A body of unknown length cannot wait for memory, and is charged as it arrives. */
static void text_reserve(struct http_request *h)
{
    struct gateway_call *g = h->data;
    struct slice length = http_header(h, "content-length");
    uint64_t bytes = length.data ? strtoull((const char *)length.data, NULL, 10) : 0;
    if (g->is_anonymous || h->is_websocket || bytes <= GRPC_SMALL_REQUEST_BYTES ||
        bytes > g->text.size_max)
        return;
    g->reservation = (struct grpc_reservation){ .conn = h->conn,
                                                .charged_bytes = &g->text_reserved_bytes,
                                                .granted = text_on_granted,
                                                .evicted = text_on_evicted,
                                                .owner = h };
    grpc_reservation_begin(&g->reservation, g->gateway->grpc, bytes);
    bool waits = grpc_reservation_is_waiting(&g->reservation);
    if (waits || bytes > HTTP2_INITIAL_WINDOW_BYTES)
        http_set_paused(h, waits);
}

/* Half-closes the stream. Malformed input does this too, as in etcd. */
static void request_stop(struct gateway_call *g)
{
    if (!g->ignores_input)
        grpc_local_half_close(&g->call);
    g->ignores_input = true;
}

static void stream_on_value(struct http_request *h)
{
    struct gateway_call *g = h->data;
    uint8_t *wire;
    size_t size;
    char error[JSON_ERROR_BYTES];
    if (message_from_json(g, &wire, &size, error))
        grpc_local_send(&g->call, slice_of(wire, size));
    else
        request_stop(g);
    free(wire);
    text_clear(h);
    json_scan_begin(&g->scan);
}

static void stream_on_body(struct http_request *h, struct slice bytes)
{
    struct gateway_call *g = h->data;
    while (bytes.size > 0 && !g->ignores_input) {
        struct slice rest = bytes;
        enum json_scan_result result = json_scan(&g->scan, &rest);
        if (result == JSON_SCAN_BAD || !text_add(h, slice_of(bytes.data, bytes.size - rest.size)))
            request_stop(g);
        else if (result == JSON_SCAN_END)
            stream_on_value(h);
        bytes = rest;
    }
}

static void stream_on_end(struct http_request *h)
{
    request_stop(h->data);
}

/* ---- responses ---- */

/* The first response, or the error that replaces it, determines the HTTP status. */
static void on_poll(struct http_request *h)
{
    struct gateway_call *g = h->data;
    struct slice message;
    enum grpc_status status;
    if (!g->call.stream)
        return;
    if (grpc_local_next(&g->call, &message)) {
        json_write_begin(&g->response_writer, g->method->response, message);
        g->is_writing = true;
        http_respond_streamed(h, 200, json_type, metadata);
    } else if (grpc_local_has_ended(&g->call, &status, &message)) {
        if (status == GRPC_OK)
            http_respond_text(h, 200, NULL, NULL, slice_of("", 0));
        else if (!(g->method->traits & API_SERVER_STREAMS))
            refuse(h, status, message);
        else
            http_respond_streamed(h, http_status(status), json_type, NULL);
    }
}

static void unary_fill(struct http_request *h, struct buffer *out)
{
    struct gateway_call *g = h->data;
    json_write(&g->response_writer, out);
    if (json_write_is_done(&g->response_writer))
        http_finish(h);
}

/* An error after the first response is written as a separate line. */
static void stream_end(struct http_request *h, struct buffer *out)
{
    struct gateway_call *g = h->data;
    struct slice text;
    enum grpc_status status;
    if (!grpc_local_has_ended(&g->call, &status, &text))
        return;
    http_finish(h);
    if (status == GRPC_OK)
        return;
    buffer_add_text(out, "{\"error\":");
    error_write(out, status, text);
    buffer_add_text(out, "}\n");
}

/* Writes one response per HTTP chunk, because python3-etcd3gw parses each chunk as a response. */
static void stream_fill(struct http_request *h, struct buffer *out)
{
    struct gateway_call *g = h->data;
    if (!g->is_writing) {
        struct slice message;
        if (!grpc_local_next(&g->call, &message)) {
            stream_end(h, out);
            return;
        }
        json_write_begin(&g->response_writer, g->method->response, message);
        g->is_writing = true;
    }
    if (!g->response_writer.has_begun)
        buffer_add_text(out, "{\"result\":");
    json_write(&g->response_writer, out);
    if (json_write_is_done(&g->response_writer)) {
        buffer_add_text(out, "}\n");
        g->is_writing = false;
    }
}

static void on_closed(struct http_request *h)
{
    struct gateway_call *g = h->data;
    grpc_local_close(&g->call);
    text_clear(h);
    free(g);
}

/* Handlers for unary, server-streaming and bidirectional methods. */
static const struct http_handler unary = { .body = unary_on_body,
                                           .request_end = unary_on_end,
                                           .message_end = unary_on_end,
                                           .poll = on_poll,
                                           .fill = unary_fill,
                                           .closed = on_closed };
static const struct http_handler streams_out = { .body = unary_on_body,
                                                 .request_end = unary_on_end,
                                                 .message_end = unary_on_end,
                                                 .poll = on_poll,
                                                 .fill = stream_fill,
                                                 .closed = on_closed };
static const struct http_handler streams_both = { .body = stream_on_body,
                                                  .request_end = stream_on_end,
                                                  .poll = on_poll,
                                                  .fill = stream_fill,
                                                  .closed = on_closed,
                                                  .message_bytes_min = sizeof "{}" - 1 };

/* ---- methods ---- */

/* Returns the path after "/v3", or after "/v3beta", which etcd still accepts. */
static struct slice path_of(const struct http_request *h)
{
    struct slice path = http_path(h);
    const uint8_t *slash = memchr(path.data + 1, '/', path.size - 1);
    return slice_of(slash, path.size - (size_t)(slash - path.data));
}

static const struct api_method *method_find(const struct gateway *gateway, struct slice path)
{
    static const char version[] = "/v3";
    for (size_t i = 0; i < gateway->method_count; i++) {
        const struct api_method *m = &gateway->methods[i];
        if (m->json_path && slice_equal(slice_of_text(m->json_path + sizeof version - 1), path))
            return m;
        if (m->json_path_old &&
            slice_equal(slice_of_text(m->json_path_old + sizeof version - 1), path))
            return m;
    }
    return NULL;
}

static const struct http_handler *handler_of(const struct api_method *method)
{
    if (method->traits & API_CLIENT_STREAMS)
        return &streams_both;
    return method->traits & API_SERVER_STREAMS ? &streams_out : &unary;
}

void gateway_on_request(struct gateway *gateway, struct http_request *h)
{
    const struct api_method *method = method_find(gateway, path_of(h));
    if (http_wants_websocket(h) && !http_to_websocket(h))
        return;
    if (!method) {
        refuse(h, GRPC_NOT_FOUND, slice_of_text("Not Found"));
        return;
    }
    if (http_method(h) != METHOD_POST && !h->is_websocket) {
        refuse(h, GRPC_UNIMPLEMENTED, slice_of_text("Method Not Allowed"));
        return;
    }
    enum grpc_caller caller = grpc_local_identify(gateway->grpc, h->conn, token_of(h));
    if (caller == GRPC_CALLER_OVER_BUDGET) {
        refuse(h, GRPC_RESOURCE_EXHAUSTED, slice_of_text("etcdserver: too many requests"));
        return;
    }
    struct gateway_call *g = calloc(1, sizeof *g);
    if (!g) {
        refuse(h, GRPC_RESOURCE_EXHAUSTED, slice_of_text("out of memory"));
        return;
    }
    g->gateway = gateway;
    g->method = method;
    g->is_anonymous = caller == GRPC_CALLER_ANONYMOUS;
    g->text = buffer_growable((size_t)gateway->message_bytes_max * GATEWAY_TEXT_FACTOR);
    json_scan_begin(&g->scan);
    http_handle(h, handler_of(method), g);
    if (method->traits & API_CLIENT_STREAMS)
        g->ignores_input = !call_begin(h);
    else
        text_reserve(h);
}

#include "tests/fuzz/member/clients.h"

#include <nghttp2/nghttp2.h>
#include <stdarg.h>
#include <stdio.h>
#include <zlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/varint.h"
#include "proto/pb_arena.h"
#include "rpc/http/grpc_internal.h"
#include "rpc/http/json_write.h"
#include "tests/fuzz/member/cluster.h"
#include "tests/fuzz/member/harness.h"

enum {
    CLIENTS = 2 * PRINCIPALS * PROTOCOLS,
    TOKEN_BYTES = 256,
    HTTP2_HEADER_BYTES = 9,
    FRAME_BYTES_MAX = 16384, /* the HTTP/2 default */
    SPLIT_FRAMES_MAX = 32,   /* per message; the rest is sent in full frames */
    JSON_BYTES_MAX = 8 * RECIPE_MESSAGE_BYTES_MAX,
    WEBSOCKET_FIN = 0x80,
    WEBSOCKET_TEXT = 1,
    WEBSOCKET_CLOSE = 8,
    RESPONSE_BYTES_MAX = 8192,
    RESPONSE_TICKS_MAX = 300,
    TICK_MS = 100,
};

struct client {
    enum principal principal;
    enum protocol protocol;
    int fd;
    const struct api_method *method; /* the last call on this connection; NULL: none */
    uint32_t stream_id;              /* that call's HTTP/2 stream */
    size_t split_bytes;              /* 0: frames are as large as possible */
    size_t pad_gap;                  /* 0: no padding; see request_pad */
    const char *header;              /* NULL: no extra header */
    struct recipe header_value;      /* points into the input */
};

static struct clients {
    struct client all[CLIENTS];
    struct client checker; /* for clients_request */
    char tokens[PRINCIPALS][TOKEN_BYTES];
    struct connection {
        struct client *client; /* NULL: never used */
        enum principal principal;
        size_t observed_bytes;
    } connections[FAKE_NET_STREAMS];
    clients_output_fn *on_output;
} clients;

static struct fuzz_writer out;

/* ---- connections ---- */

void clients_open(clients_output_fn *on_output)
{
    clients = (struct clients){ .on_output = on_output,
                                .checker = { .protocol = PROTOCOL_JSON, .fd = -1 } };
    for (unsigned i = 0; i < CLIENTS; i++)
        clients.all[i] = (struct client){ .principal = i % PRINCIPALS,
                                          .protocol = i / PRINCIPALS % PROTOCOLS,
                                          .fd = -1 };
}

struct client *client_of(uint8_t number)
{
    return &clients.all[number % CLIENTS];
}

uint8_t client_number(enum principal principal, enum protocol protocol)
{
    return (uint8_t)((unsigned)protocol * PRINCIPALS + principal);
}

enum principal client_principal(const struct client *c)
{
    return c->principal;
}

const struct api_method *client_method_find(const char *suffix)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    for (size_t i = 0;; i++) {
        ASSERT(i < count);
        const char *found = strstr(methods[i].grpc_path, suffix);
        if (found && strcmp(found, suffix) == 0)
            return &methods[i];
    }
}

void clients_observe(void)
{
    for (int fd = 0; fd < FAKE_NET_STREAMS; fd++) {
        struct connection *connection = &clients.connections[fd];
        struct slice all = harness_output(HARNESS_CLIENTS, fd);
        size_t from = connection->observed_bytes;
        if (!connection->client || all.size <= from)
            continue;
        from = from > CLIENTS_OVERLAP_BYTES ? from - CLIENTS_OVERLAP_BYTES : 0;
        clients.on_output(connection->principal, slice_of(all.data + from, all.size - from));
        connection->observed_bytes = all.size;
    }
}

static void hang_up(struct client *c)
{
    harness_hang_up(HARNESS_CLIENTS, c->fd);
    c->fd = -1;
    c->method = NULL;
}

static bool is_connected(const struct client *c)
{
    return harness_is_connected(HARNESS_CLIENTS, c->fd);
}

static void reconnect(struct client *c)
{
    hang_up(c);
    clients_observe();
    int fd = harness_connect(HARNESS_CLIENTS, (uint8_t)(1 + c->principal));
    if (fd < 0)
        return;
    struct client *previous = clients.connections[fd].client;
    if (previous && previous->fd == fd)
        previous->fd = -1;
    clients.connections[fd] = (struct connection){ .client = c, .principal = c->principal };
    c->fd = fd;
    c->stream_id = 0;
}

static void out_send(const struct client *c)
{
    harness_send(HARNESS_CLIENTS, c->fd, slice_of(out.bytes, out.size));
    out.size = 0;
}

PRINTF_FORMAT(1, 2) static void put_format(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int size = vsnprintf((char *)out.bytes + out.size, sizeof out.bytes - out.size, format, args);
    va_end(args);
    ASSERT(size >= 0 && (size_t)size < sizeof out.bytes - out.size);
    out.size += (size_t)size;
}

static struct slice header_value(const struct client *c)
{
    struct recipe r = c->header_value;
    return recipe_text(&r, "header");
}

/* ---- frames ---- */

static void http2_frame_put(uint8_t type, uint8_t flags, uint32_t id, struct slice payload)
{
    uint8_t header[HTTP2_HEADER_BYTES];
    put_be32(header, (uint32_t)payload.size << 8 | type);
    header[4] = flags;
    put_be32(header + 5, id);
    fuzz_put(&out, slice_of(header, sizeof header));
    fuzz_put(&out, payload);
}

static void websocket_frame_put(uint8_t first, struct slice payload)
{
    enum { MASKED = 0x80, SHORT_MAX = 125 };
    fuzz_put_u8(&out, first);
    fuzz_put_u8(&out, MASKED | (payload.size > SHORT_MAX ? SHORT_MAX + 1 : (unsigned)payload.size));
    if (payload.size > SHORT_MAX)
        fuzz_put_u16(&out, __builtin_bswap16((uint16_t)payload.size));
    fuzz_put(&out, slice_of("\0\0\0", 4)); /* an all-zero mask */
    fuzz_put(&out, payload);
}

static void chunk_put(struct slice payload)
{
    put_format("%zx\r\n", payload.size);
    fuzz_put(&out, payload);
    put_format("\r\n");
}

/* Sends a message in frames. A split message ends with an empty frame if the protocol allows
 * one. */
static void frames_send(const struct client *c, struct slice message, bool ends_call)
{
    struct fuzz_reader r = { message };
    bool is_last = false;
    for (unsigned i = 0; !is_last; i++) {
        bool is_split = c->split_bytes > 0 && i < SPLIT_FRAMES_MAX;
        struct slice fragment = fuzz_take(&r, is_split ? c->split_bytes : FRAME_BYTES_MAX);
        is_last = c->split_bytes > 0 ? fragment.size == 0 : r.left.size == 0;
        if (c->protocol == PROTOCOL_GRPC)
            http2_frame_put(NGHTTP2_DATA, is_last && ends_call ? NGHTTP2_FLAG_END_STREAM : 0,
                            c->stream_id, fragment);
        else if (c->protocol == PROTOCOL_WEBSOCKET)
            websocket_frame_put((is_last ? WEBSOCKET_FIN : 0) | (i == 0 ? WEBSOCKET_TEXT : 0),
                                fragment);
        else if (fragment.size > 0)
            chunk_put(fragment);
        if (c->protocol == PROTOCOL_JSON && is_last && ends_call)
            chunk_put(slice_of(NULL, 0));
        out_send(c);
    }
}

/* ---- gRPC ---- */

static void hpack_string_put(struct fuzz_writer *w, struct slice text)
{
    enum { PREFIX_MAX = 127 }; /* RFC 7541 §5.1 */
    uint8_t rest[VARINT_BYTES_MAX];
    fuzz_put_u8(w, text.size < PREFIX_MAX ? (unsigned)text.size : PREFIX_MAX);
    if (text.size >= PREFIX_MAX)
        fuzz_put(w, slice_of(rest, (size_t)(varint_put(rest, text.size - PREFIX_MAX) - rest)));
    fuzz_put(w, text);
}

static void hpack_put(struct fuzz_writer *w, const char *name, struct slice value)
{
    fuzz_put_u8(w, 0);
    hpack_string_put(w, slice_of_text(name));
    hpack_string_put(w, value);
}

static void grpc_connect(struct client *c)
{
    reconnect(c);
    put_format(NGHTTP2_CLIENT_MAGIC);
    http2_frame_put(NGHTTP2_SETTINGS, 0, 0, slice_of(NULL, 0));
    out_send(c);
}

static void grpc_headers_send(struct client *c, const struct api_method *method)
{
    static struct fuzz_writer block;
    const char *token = clients.tokens[c->principal];
    if (!is_connected(c))
        grpc_connect(c);
    c->stream_id += c->stream_id == 0 ? 1 : 2;
    block.size = 0;
    hpack_put(&block, ":method", slice_of_text("POST"));
    hpack_put(&block, ":scheme", slice_of_text("http"));
    hpack_put(&block, ":path", slice_of_text(method->grpc_path));
    hpack_put(&block, ":authority", slice_of_text("a"));
    hpack_put(&block, "content-type", slice_of_text("application/grpc"));
    if (token[0] != '\0')
        hpack_put(&block, "token", slice_of_text(token));
    if (c->header)
        hpack_put(&block, c->header, header_value(c));
    struct fuzz_reader r = { slice_of(block.bytes, block.size) };
    for (uint8_t type = NGHTTP2_HEADERS; r.left.size > 0; type = NGHTTP2_CONTINUATION) {
        struct slice fragment = fuzz_take(&r, FRAME_BYTES_MAX);
        http2_frame_put(type, r.left.size == 0 ? NGHTTP2_FLAG_END_HEADERS : 0, c->stream_id,
                        fragment);
    }
    out_send(c);
}

/* Writes a single stored block (RFC 1951 §3.2.4). The gunzip target covers real compression. */
static void gzip_put(struct fuzz_writer *w, struct slice bytes)
{
    uint8_t trailer[8];
    put_le32(trailer, (uint32_t)crc32(0, bytes.data, (unsigned)bytes.size));
    put_le32(trailer + 4, (uint32_t)bytes.size);
    fuzz_put(w, slice_of("\x1f\x8b\x08\0\0\0\0\0\0\3\1", 11));
    fuzz_put_u16(w, bytes.size);
    fuzz_put_u16(w, bytes.size ^ UINT16_MAX);
    fuzz_put(w, bytes);
    fuzz_put(w, slice_of(trailer, sizeof trailer));
}

static struct slice grpc_encode(const struct client *c, struct slice message)
{
    enum { PREFIX_BYTES = 5 };
    static struct fuzz_writer w;
    bool is_compressed = c->header && strcmp(c->header, "grpc-encoding") == 0;
    w.size = PREFIX_BYTES;
    (is_compressed ? gzip_put : fuzz_put)(&w, message);
    w.bytes[0] = is_compressed;
    put_be32(w.bytes + 1, (uint32_t)(w.size - PREFIX_BYTES));
    return slice_of(w.bytes, w.size);
}

/* ---- JSON and WebSocket ---- */

/* A message that cannot be decoded is sent as is, so raw bytes can produce any JSON text. */
static struct slice json_encode(const ProtobufCMessageDescriptor *type, struct slice message)
{
    static uint8_t text[JSON_BYTES_MAX];
    static struct json_write w;
    struct arena arena;
    struct slice merged; /* JSON allows each field only once */
    arena_init(&arena, (size_t)64 << 20);
    const ProtobufCMessage *decoded = pb_arena_unpack(&arena, type, message);
    if (decoded && pb_arena_pack(&arena, decoded, &merged)) {
        struct buffer json = buffer_fixed(text, sizeof text);
        json_write_begin(&w, type, merged);
        json_write(&w, &json);
        message = buffer_slice(&json);
    }
    arena_done(&arena);
    return message;
}

/* Completes the request line after the path, and writes the common headers. The caller adds any
 * others and the blank line. */
static void http1_headers_put(const struct client *c)
{
    const char *token = clients.tokens[c->principal];
    put_format(" HTTP/1.1\r\n");
    if (!c->header || strcmp(c->header, "host") != 0)
        put_format("Host: a\r\n");
    if (token[0] != '\0' && c->protocol == PROTOCOL_WEBSOCKET)
        put_format("Sec-WebSocket-Protocol: Bearer, %s\r\n", token);
    else if (token[0] != '\0')
        put_format("Authorization: %s\r\n", token);
    if (!c->header)
        return;
    put_format("%s: ", c->header);
    fuzz_put(&out, header_value(c));
    put_format("\r\n");
}

/* Requests are pipelined, but a stream or a WebSocket occupies its connection. */
static void http1_connect(struct client *c)
{
    if (!is_connected(c) ||
        (c->method && (c->protocol == PROTOCOL_WEBSOCKET || api_method_is_stream(c->method))))
        reconnect(c);
}

static void gateway_head_put(struct client *c, const struct api_method *method)
{
    http1_connect(c);
    put_format("%s %s", c->protocol == PROTOCOL_WEBSOCKET ? "GET" : "POST",
               method->json_path ? method->json_path : method->grpc_path);
    http1_headers_put(c);
    if (c->protocol == PROTOCOL_WEBSOCKET)
        put_format("Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                   "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n");
    else
        put_format("Content-Type: application/json\r\n");
}

/* ---- steps ---- */

static bool client_streams(const struct api_method *method)
{
    return method->traits & API_CLIENT_STREAMS;
}

/* Pads the message with tiny unknown fields, `gap` fewer than would fill a call's arena when
 * decoded. */
static struct slice request_pad(const ProtobufCMessageDescriptor *type, struct slice message,
                                size_t gap)
{
    enum { FIELD_BYTES = 2, UNKNOWN_TAG = 15 << 3 };
    static uint8_t padded[RECIPE_MESSAGE_BYTES_MAX];
    size_t low = 0;
    size_t high = (sizeof padded - message.size) / FIELD_BYTES;
    memcpy(padded, message.data, message.size);
    for (size_t i = 0; i < high * FIELD_BYTES; i++)
        padded[message.size + i] = i % FIELD_BYTES == 0 ? UNKNOWN_TAG : 0;
    while (low + 1 < high) {
        size_t count = (low + high) / 2;
        struct arena arena;
        arena_init(&arena,
                   (size_t)HARNESS_MESSAGE_BYTES_MAX * GRPC_ARENA_MESSAGES + GRPC_ARENA_BYTES_MIN);
        ASSERT(arena_alloc(&arena, sizeof(struct api_call)));
        bool fits =
            pb_arena_unpack(&arena, type, slice_of(padded, message.size + count * FIELD_BYTES));
        *(fits ? &low : &high) = count;
        arena_done(&arena);
    }
    return slice_of(padded, message.size + (low > gap ? low - gap : 0) * FIELD_BYTES);
}

static struct slice request_build(const struct client *c, const struct api_method *method,
                                  struct recipe *r)
{
    struct slice message = recipe_message(r, method->request);
    if (c->protocol == PROTOCOL_GRPC && c->pad_gap > 0)
        message = request_pad(method->request, message, c->pad_gap * (r->round + 1));
    if (c->protocol == PROTOCOL_GRPC)
        return grpc_encode(c, message);
    return method->json_path ? json_encode(method->request, message) : message;
}

void client_begin(struct client *c, const struct api_method *method, struct recipe *r)
{
    struct slice request = request_build(c, method, r);
    bool has_length =
        c->protocol == PROTOCOL_JSON && !client_streams(method) && c->split_bytes == 0;
    if (c->protocol == PROTOCOL_GRPC) {
        grpc_headers_send(c, method);
    } else {
        gateway_head_put(c, method);
        if (has_length)
            put_format("Content-Length: %zu\r\n", request.size);
        else if (c->protocol == PROTOCOL_JSON)
            put_format("Transfer-Encoding: chunked\r\n");
        put_format("\r\n");
        out_send(c);
    }
    c->method = method;
    if (has_length)
        harness_send(HARNESS_CLIENTS, c->fd, request);
    else
        frames_send(c, request, !client_streams(method));
}

void client_more(struct client *c, struct recipe *r)
{
    if (c->method)
        frames_send(c, request_build(c, c->method, r), false);
}

void client_end(struct client *c, struct recipe *r)
{
    (void)r;
    if (c->method)
        frames_send(c, slice_of(NULL, 0), true);
}

static uint32_t recent_stream(const struct client *c, uint8_t choice)
{
    uint32_t back = 2 * (choice % 4u);
    return back < c->stream_id ? c->stream_id - back : 0;
}

void client_cancel(struct client *c, struct recipe *r)
{
    if (c->protocol == PROTOCOL_GRPC)
        http2_frame_put(NGHTTP2_RST_STREAM, 0, recent_stream(c, fuzz_u8(&r->bytes)),
                        slice_of((uint8_t[]){ 0, 0, 0, NGHTTP2_CANCEL }, 4));
    else if (c->protocol == PROTOCOL_WEBSOCKET)
        websocket_frame_put(WEBSOCKET_FIN | WEBSOCKET_CLOSE, slice_of(NULL, 0));
    else
        hang_up(c);
    out_send(c);
}

void client_header(struct client *c, struct recipe *r)
{
    /* clang-format off */
    static const char *const names[] = {
        NULL, "token", "authorization", "hasleader", "grpc-timeout", "grpc-encoding", "user-agent",
        "client-api-version", "grpc-metadata-token", "grpc-metadata-hasleader", "content-type",
        "origin", "host", "expect", "connection", "sec-websocket-protocol", "if-none-match",
    };
    /* clang-format on */
    c->header = names[fuzz_u8(&r->bytes) % (sizeof names / sizeof names[0])];
    c->header_value = *r;
}

void client_split(struct client *c, struct recipe *r)
{
    c->split_bytes = recipe_size(r, 13);
}

void client_pad(struct client *c, struct recipe *r)
{
    c->pad_gap = fuzz_u8(&r->bytes);
}

void client_frame(struct client *c, struct recipe *r)
{
    uint8_t type = fuzz_u8(&r->bytes);
    uint8_t flags = fuzz_u8(&r->bytes);
    struct slice payload = recipe_text(r, "");
    if (c->protocol == PROTOCOL_GRPC && !is_connected(c))
        grpc_connect(c);
    if (c->protocol == PROTOCOL_GRPC)
        http2_frame_put(type % 16, flags, type < 0x80 ? recent_stream(c, type / 16) : 0, payload);
    else if (c->protocol == PROTOCOL_WEBSOCKET)
        websocket_frame_put((flags & WEBSOCKET_FIN) | type % 16, payload);
    else
        chunk_put(payload);
    out_send(c);
}

void client_get(struct client *c, struct recipe *r)
{
    static const char *const verbs[] = { "GET", "HEAD", "OPTIONS", "POST" };
    http1_connect(c);
    put_format("%s ", verbs[fuzz_u8(&r->bytes) % (sizeof verbs / sizeof verbs[0])]);
    fuzz_put(&out, recipe_text(r, "page"));
    if (r->bytes.left.size > 0)
        fuzz_put(&out, recipe_text(r, ""));
    http1_headers_put(c);
    put_format("\r\n");
    out_send(c);
}

void client_raw(struct client *c, struct recipe *r)
{
    if (!is_connected(c))
        reconnect(c);
    harness_send(HARNESS_CLIENTS, c->fd, r->bytes.left);
}

void client_hang_up(struct client *c, struct recipe *r)
{
    (void)r;
    hang_up(c);
}

/* ---- setup and checks ---- */

const char *clients_request(enum principal principal, const char *path, const char *json)
{
    static char response[RESPONSE_BYTES_MAX];
    struct client *c = &clients.checker;
    harness_stall_clients(false);
    c->principal = principal;
    reconnect(c);
    for (unsigned i = 0; i < CLIENTS && c->fd < 0; i++) { /* the harness is out of connections */
        hang_up(&clients.all[i]);
        harness_advance(TICK_MS);
        reconnect(c);
    }
    put_format("POST %s", path);
    http1_headers_put(c);
    put_format("Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n", strlen(json));
    for (const char *at = json; *at != '\0'; at++)
        fuzz_put_u8(&out, *at == '\'' ? '"' : (uint8_t)*at);
    out_send(c);
    harness_settle();
    for (unsigned i = 0; harness_output(HARNESS_CLIENTS, c->fd).size == 0 && !harness_has_stopped();
         i++) {
        ASSERT(i < RESPONSE_TICKS_MAX);
        harness_advance(TICK_MS);
    }
    struct slice output = harness_output(HARNESS_CLIENTS, c->fd);
    snprintf(response, sizeof response, "%.*s", (int)output.size,
             output.size > 0 ? (const char *)output.data : "");
    hang_up(c);
    return response;
}

bool clients_log_in(enum principal principal)
{
    static const char *const requests[] = {
        [PRINCIPAL_ANONYMOUS] = "{'name':'nobody','password':'" CLUSTER_PASSWORD "'}",
        [PRINCIPAL_LIMITED] = "{'name':'app','password':'" CLUSTER_PASSWORD "'}",
        [PRINCIPAL_ROOT] = "{'name':'root','password':'" CLUSTER_PASSWORD "'}",
    };
    static const char name[] = "\"token\":\"";
    const char *token =
        strstr(clients_request(principal, "/v3/auth/authenticate", requests[principal]), name);
    if (!token)
        return false;
    token += strlen(name);
    ASSERT(snprintf(clients.tokens[principal], TOKEN_BYTES, "%.*s", (int)strcspn(token, "\""),
                    token) < TOKEN_BYTES);
    return true;
}

/* Fuzzes the byte stream of a client connection, delivered in chunks while time advances. Covers
 * gRPC over HTTP/2, the JSON gateway over HTTP/1.1, and the requests that they carry. */
#include <nghttp2/nghttp2.h>
#include <stdlib.h>

#include "base/assert.h"
#include "proto/pb_arena.h"
#include "rpc/http/grpc.h"
#include "server/api/gateway.h"
#include "state/keyspace/check.h"
#include "tests/fuzz/fuzz.h"
#include "tests/support/fake_net.h"

enum { CHUNK_BYTES_MAX = 900, MESSAGE_PREFIX_BYTES = 5, TURNS = 8 };

static struct fake_net net;
static struct grpc_server *server;
static bool closed;

static void respond(struct grpc_call *call, enum etcd_error error)
{
    grpc_call_finish(call, etcd_error_status(error),
                     error == ETCD_OK ? NULL : etcd_error_text(error));
}

static void on_put(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    const Etcdserverpb__PutRequest *put = (const Etcdserverpb__PutRequest *)pb_arena_unpack(
        grpc_call_arena(call), &etcdserverpb__put_request__descriptor, message);
    respond(call, put ? check_put(put) : ETCD_E_BAD_MESSAGE);
}

static void on_range(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    const Etcdserverpb__RangeRequest *range = (const Etcdserverpb__RangeRequest *)pb_arena_unpack(
        grpc_call_arena(call), &etcdserverpb__range_request__descriptor, message);
    uint8_t *body = grpc_call_send(call, message.size);
    if (body && message.size > 0)
        memcpy(body, message.data, message.size);
    respond(call, range ? check_range(range) : ETCD_E_BAD_MESSAGE);
}

static void on_held_cancel(void *owner, struct grpc_call *call)
{
    (void)owner, (void)call;
}

static void on_watch(void *owner, struct grpc_call *call, struct slice message)
{
    (void)message;
    grpc_call_on_cancel(call, on_held_cancel, owner);
}

static const struct grpc_method methods[] = {
    { "/etcdserverpb.KV/Put", false, on_put, NULL },
    { "/etcdserverpb.KV/Range", false, on_range, NULL },
    { "/etcdserverpb.Watch/Watch", true, on_watch, NULL },
};

static struct gateway gateway;

static void on_request(struct http_request *h)
{
    if (slice_has_prefix(http_path(h), slice_of_text("/v3/")))
        gateway_on_request(&gateway, h);
    else
        http_respond_text(h, 404, NULL, NULL, slice_of_text("Not Found"));
}

static const struct http_env http = { .on_request = on_request };

static const struct api_method json_methods[] = {
    { "/etcdserverpb.KV/Put", "/v3/put", &etcdserverpb__put_request__descriptor,
      &etcdserverpb__put_response__descriptor, .traits = 0 },
    { "/etcdserverpb.KV/Range", "/v3/range", &etcdserverpb__range_request__descriptor,
      &etcdserverpb__range_request__descriptor, .traits = API_SERVER_STREAMS },
    { "/etcdserverpb.Watch/Watch", "/v3/watch", &etcdserverpb__txn_request__descriptor,
      &etcdserverpb__txn_response__descriptor, .traits = API_CLIENT_STREAMS | API_SERVER_STREAMS },
};

static void server_create(void)
{
    fake_net_init(&net);
    struct grpc_options options = {
        .io = &net.io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .http = &http,
        .connection_count_max = 4,
        .stream_count_max = 20,
        .message_bytes_max = 1 << 14,
        .call_count_max = 100000,
        .header_bytes_max = 64 << 20,
        .request_bytes_max = 1 << 16,
        .response_bytes_max = 1 << 18,
        .connection_out_bytes_max = 1 << 16,
        .write_stall_ms = 5000,
        .keepalive_min_ms = 5000,
        .keepalive_interval_ms = 60 * 1000,
        .keepalive_timeout_ms = 20 * 1000,
    };
    struct io_addr any = { 0 };
    struct io_addr bound;
    ASSERT(grpc_server_open(&server, &options) == GRPC_SERVER_OK);
    gateway = (struct gateway){ .grpc = server,
                                .message_bytes_max = options.message_bytes_max,
                                .methods = json_methods,
                                .method_count = sizeof json_methods / sizeof json_methods[0] };
    ASSERT(grpc_server_listen(server, &any, &bound) == 0);
}

static void turns(void)
{
    for (int i = 0; i < TURNS && !closed; i++) {
        grpc_server_flush(server);
        if (!closed)
            fake_net_turn(&net);
    }
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* An input is the chunk size and the delay after each chunk, followed by the stream. */
static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    size_t chunk_bytes = 1 + fuzz_u8(&r) * (size_t)CHUNK_BYTES_MAX / UINT8_MAX;
    uint64_t delay_ms = 10ull * fuzz_u8(&r);
    closed = false;
    server_create();
    int fd = fake_net_connect(&net);
    while (r.left.size > 0 && fake_net_deliver(&net, fd, fuzz_take(&r, chunk_bytes))) {
        turns();
        fake_net_advance(&net, delay_ms);
    }
    /* With a full backlog, the server sees the end of the stream only once it reads again. */
    for (int i = 0; i < TURNS && net.streams[fd].open && !net.streams[fd].recv; i++) {
        fake_net_advance(&net, HTTP_STALL_MS);
        turns();
    }
    if (net.streams[fd].open)
        fake_net_eof(&net, fd);
    turns();
    ASSERT(grpc_server_counters(server)->connections.open == 0);
    ASSERT(grpc_server_counters(server)->calls_open == 0);
    grpc_server_close(server, 0, on_closed, &closed);
    turns();
    ASSERT(closed);
    fake_net_done(&net);
}

/* ---- seeds: a session recorded from a client library ---- */

static struct fuzz_writer writer;

static ssize_t on_record(nghttp2_session *ng, const uint8_t *data, size_t size, int flags,
                         void *owner)
{
    (void)ng, (void)flags, (void)owner;
    fuzz_put(&writer, slice_of(data, size));
    return (ssize_t)size;
}

static ssize_t on_message(nghttp2_session *ng, int32_t id, uint8_t *to, size_t capacity,
                          uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    (void)ng, (void)id, (void)owner;
    const struct slice *message = source->ptr;
    ASSERT(message->size <= capacity);
    memcpy(to, message->data, message->size);
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)message->size;
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){ (uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                         strlen(value), NGHTTP2_NV_FLAG_NONE };
}

static void record_call(nghttp2_session *ng, const char *path, struct slice message)
{
    const char *type = strncmp(path, "/v3/", 4) == 0 ? "application/json" : "application/grpc";
    nghttp2_nv fields[] = {
        field(":method", "POST"),     field(":scheme", "http"),  field(":authority", "t"),
        field(":path", path),         field("te", "trailers"),   field("content-type", type),
        field("grpc-timeout", "30S"), field("token", "abc.123"), field("grpc-encoding", "gzip"),
    };
    nghttp2_data_provider provider = { { .ptr = &message }, on_message };
    ASSERT(nghttp2_submit_request(ng, NULL, fields, sizeof fields / sizeof fields[0], &provider,
                                  NULL) > 0);
    ASSERT(nghttp2_session_send(ng) == 0);
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    static const uint8_t put[] = { 0, 0, 0, 0, 6, 0x0a, 1, 'k', 0x12, 1, 'v' };
    static const char zipped[] = "\1\0\0\0\x14\x1f\x8b\x08\0\0\0\0\0\0\3\3\0\0\0\0\0\0\0\0\0";
    static const char pipelined[] =
        "..GET /v3/range?a=b HTTP/1.1\r\nHost: localhost\r\n\r\n"
        "POST /v3/put HTTP/1.1\r\nContent-Length: 25\r\n\r\n"
        "{\"key\":\"aw==\",\"lease\":1}"
        "POST /v3beta/range HTTP/1.1\r\nExpect: 100-continue\r\n"
        "Content-Length: 14\r\nAuthorization: t\r\n\r\n{\"key\":\"aw==\"}";
    static const char stream[] = "..POST /v3/watch HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
                                 "7\r\n{\"compa\r\n9\r\nre\":[]} {\r\n1\r\n}\r\n0\r\n\r\n";
    static const char websocket[] =
        "..GET /v3/watch HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
        "\x01\x81\0\0\0\0{\x89\x80\0\0\0\0\x80\x81\0\0\0\0}\x88\x80\0\0\0\0";
    nghttp2_session_callbacks *callbacks;
    nghttp2_session *ng;
    ASSERT(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_send_callback(callbacks, on_record);
    ASSERT(nghttp2_session_client_new(&ng, callbacks, NULL) == 0);
    nghttp2_session_callbacks_del(callbacks);
    writer.size = 0;
    fuzz_put_u8(&writer, 255);
    fuzz_put_u8(&writer, 0);
    ASSERT(nghttp2_submit_settings(ng, NGHTTP2_FLAG_NONE, NULL, 0) == 0);
    record_call(ng, "/etcdserverpb.KV/Put", slice_of(put, sizeof put));
    record_call(ng, "/etcdserverpb.KV/Range", slice_of(put, MESSAGE_PREFIX_BYTES + 3));
    record_call(ng, "/etcdserverpb.Watch/Watch", slice_of(put, sizeof put));
    ASSERT(nghttp2_submit_ping(ng, NGHTTP2_FLAG_NONE, NULL) == 0);
    ASSERT(nghttp2_submit_rst_stream(ng, NGHTTP2_FLAG_NONE, 5, NGHTTP2_CANCEL) == 0);
    record_call(ng, "/none/None", slice_of(put, sizeof put));
    record_call(ng, "/etcdserverpb.KV/Put", slice_of(zipped, sizeof zipped - 1));
    record_call(ng, "/v3/put", slice_of_text("{\"key\":\"aw==\"}"));
    record_call(ng, "/v3/watch", slice_of_text("{} {}"));
    nghttp2_session_del(ng);
    add(owner, "session", slice_of(writer.bytes, writer.size));
    add(owner, "http1", slice_of(pipelined, sizeof pipelined - 1));
    add(owner, "http1-stream", slice_of(stream, sizeof stream - 1));
    add(owner, "websocket", slice_of(websocket, sizeof websocket - 1));
}

const struct fuzz_target fuzz_http2 = { "http2", 6000, run, seeds, NULL };

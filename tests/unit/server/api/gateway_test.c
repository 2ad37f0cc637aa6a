/* Tests the JSON gateway against stub methods with known responses. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/pb_arena.h"
#include "rpc.pb-c.h"
#include "rpc/http/grpc.h"
#include "server/api/gateway.h"
#include "tests/support/fake_net.h"

static struct fake_net net;
static struct grpc_server *server;
static struct grpc_call *held;
static uint64_t streamed;
static bool is_cancelled;
static bool closed;

/* ---- methods ---- */

static void reply(struct grpc_call *call, const ProtobufCMessage *message)
{
    uint8_t *to = grpc_call_send(call, protobuf_c_message_get_packed_size(message));
    cr_assert(to);
    protobuf_c_message_pack(message, to);
}

/* Returns `limit` key-value pairs, or an error if the key is empty. */
static void on_range(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    Etcdserverpb__RangeRequest *r = (Etcdserverpb__RangeRequest *)pb_arena_unpack(
        grpc_call_arena(call), &etcdserverpb__range_request__descriptor, message);
    cr_assert(r);
    if (r->key.len == 0) {
        grpc_call_finish(call, GRPC_NOT_FOUND, "no \"key\"");
        return;
    }
    Etcdserverpb__RangeResponse response = ETCDSERVERPB__RANGE_RESPONSE__INIT;
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    kv.key = r->key;
    response.n_kvs = (size_t)r->limit;
    response.kvs = calloc(response.n_kvs, sizeof(void *));
    for (size_t i = 0; i < response.n_kvs; i++)
        response.kvs[i] = &kv;
    response.count = r->limit;
    reply(call, &response.base);
    free(response.kvs);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_cancel(void *owner, struct grpc_call *call)
{
    (void)owner;
    cr_assert_eq(call, held);
    is_cancelled = true;
}

static void on_hold(void *owner, struct grpc_call *call, struct slice message)
{
    (void)message;
    held = call;
    grpc_call_on_cancel(call, on_cancel, owner);
}

/* Echoes each key, and fails the stream on the key "end". */
static void on_stream(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    Etcdserverpb__PutRequest *r = (Etcdserverpb__PutRequest *)pb_arena_unpack(
        grpc_call_arena(call), &etcdserverpb__put_request__descriptor, message);
    cr_assert(r);
    streamed++;
    if (slice_equal(slice_of(r->key.data, r->key.len), slice_of_text("end")))
        grpc_call_finish(call, GRPC_UNAVAILABLE, "it ends");
    else
        reply(call, &r->base);
}

static void on_stream_end(void *owner, struct grpc_call *call)
{
    (void)owner;
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_token(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner, (void)message;
    const struct grpc_metadata *m = grpc_call_metadata(call);
    char text[64];
    snprintf(text, sizeof text, "%.*s %d", (int)m->authorization.size,
             (const char *)m->authorization.data, m->has_leader);
    grpc_call_finish(call, GRPC_PERMISSION_DENIED, text);
}

static const struct grpc_method methods[] = {
    { "/t/Hold", false, on_hold, NULL },
    { "/t/Range", false, on_range, NULL },
    { "/t/Stream", true, on_stream, on_stream_end },
    { "/t/Token", false, on_token, NULL },
};

#define RANGE &etcdserverpb__range_request__descriptor, &etcdserverpb__range_response__descriptor
#define PUT   &etcdserverpb__put_request__descriptor, &etcdserverpb__put_request__descriptor
static const struct api_method json_methods[] = {
    { "/t/Hold", "/v3/hold", RANGE, .traits = 0 },
    { "/t/Range", "/v3/range", RANGE, .traits = 0 },
    { "/t/Range", "/v3/lines", RANGE, .traits = API_SERVER_STREAMS },
    { "/t/Stream", "/v3/stream", PUT, .traits = API_CLIENT_STREAMS | API_SERVER_STREAMS },
    { "/t/Token", "/v3/token", RANGE, .traits = 0 },
};

/* ---- the client ---- */

static struct gateway gateway;
static uint64_t request_bytes_max = 1 << 15;

static void on_request(struct http_request *h)
{
    gateway_on_request(&gateway, h);
}

static const struct http_env http = { .on_request = on_request };

static int client_open(void)
{
    struct grpc_options options = {
        .io = &net.io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .http = &http,
        .connection_count_max = 4,
        .stream_count_max = 20,
        .message_bytes_max = 1 << 12,
        .call_count_max = 100000,
        .header_bytes_max = 64 << 20,
        .request_bytes_max = request_bytes_max,
        .response_bytes_max = 1 << 24,
        .connection_out_bytes_max = 1 << 16,
        .write_stall_ms = 5000,
    };
    struct io_addr any = { 0 };
    struct io_addr bound;
    fake_net_init(&net);
    cr_assert_eq(grpc_server_open(&server, &options), GRPC_SERVER_OK);
    cr_assert_eq(grpc_server_listen(server, &any, &bound), 0);
    gateway = (struct gateway){ .grpc = server,
                                .message_bytes_max = options.message_bytes_max,
                                .methods = json_methods,
                                .method_count = sizeof json_methods / sizeof json_methods[0] };
    return fake_net_connect(&net);
}

static void turns(void)
{
    for (int i = 0; i < 100 && !closed; i++) {
        grpc_server_flush(server);
        if (!closed)
            fake_net_turn(&net);
    }
}

static void on_closed(void *owner)
{
    (void)owner;
    closed = true;
}

static void client_close(int fd)
{
    if (net.streams[fd].open)
        fake_net_eof(&net, fd);
    turns();
    cr_assert_eq(grpc_server_counters(server)->calls_open, 0);
    grpc_server_close(server, 0, on_closed, NULL);
    turns();
    cr_assert(closed);
    closed = false;
    fake_net_done(&net);
}

static void post(int fd, const char *path, const char *headers, const char *body)
{
    char text[8192];
    snprintf(text, sizeof text, "POST %s HTTP/1.1\r\nContent-Length: %zu\r\n%s\r\n%s", path,
             strlen(body), headers, body);
    cr_assert(fake_net_deliver(&net, fd, slice_of_text(text)));
    turns();
}

/* Checks the HTTP status code and the raw response body. */
static void expect(int fd, int status, const char *body)
{
    struct fake_stream *s = &net.streams[fd];
    const char *text = (const char *)s->out;
    cr_assert_gt(s->out_size, 0);
    const char *end = memmem(text, s->out_size, "\r\n\r\n", 4);
    cr_assert(end);
    size_t size = s->out_size - (size_t)(end + 4 - text);
    cr_assert_eq(strtol(text + 9, NULL, 10), status, "%.*s", (int)s->out_size, text);
    cr_assert_eq(size, strlen(body), "%.*s", (int)s->out_size, text);
    cr_assert_eq(memcmp(end + 4, body, size), 0, "%.*s", (int)size, end + 4);
    s->out_size = 0;
}

/* ---- tests ---- */

Test(gateway, each_unary_request_gets_one_response)
{
    static const struct {
        const char *path;
        const char *body;
        int status;
        const char *response_body;
    } rows[] = {
        { "/v3/range", "{\"key\":\"a2V5\",\"limit\":1}", 200,
          "{\"kvs\":[{\"key\":\"a2V5\"}],\"count\":\"1\"}" },
        { "/v3beta/range", "{\"key\":\"a2V5\"}", 200, "{}" },
        { "/v3/range", "", 404, "{\"code\":5,\"message\":\"no \\\"key\\\"\"}" },
        { "/v3/range", "{", 400, "{\"code\":3,\"message\":\"unexpected EOF\"}" },
        { "/v3/range", "{\"key\":\"%\"}", 400,
          "{\"code\":3,\"message\":\"proto: (line 1:8): invalid value for bytes field key: "
          "\\\"%\\\"\"}" },
        { "/v3/none", "{}", 404, "{\"code\":5,\"message\":\"Not Found\"}" },
        { "/v3/range/", "{}", 404, "{\"code\":5,\"message\":\"Not Found\"}" },
    };
    int fd = client_open();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        post(fd, rows[i].path, "", rows[i].body);
        expect(fd, rows[i].status, rows[i].response_body);
    }
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("GET /v3/range HTTP/1.1\r\n\r\n")));
    turns();
    expect(fd, 501, "{\"code\":12,\"message\":\"Method Not Allowed\"}"); /* sic: etcd's status */
    client_close(fd);
}

Test(gateway, headers_become_metadata)
{
    int fd = client_open();
    post(fd, "/v3/token", "Authorization: abc.1\r\nGrpc-Metadata-hasleader: true\r\n", "{}");
    expect(fd, 403, "{\"code\":7,\"message\":\"abc.1 1\"}");
    post(fd, "/v3/hold", "Grpc-Timeout: 10m\r\n", "{}");
    fake_net_advance(&net, 9);
    turns();
    cr_assert(held && !is_cancelled);
    fake_net_advance(&net, 1);
    turns();
    expect(fd, 503, "{\"code\":14,\"message\":\"etcdserver: request timed out\"}");
    client_close(fd);
}

Test(gateway, disconnecting_cancels_the_call)
{
    int fd = client_open();
    post(fd, "/v3/hold", "", "{}");
    cr_assert(held && !is_cancelled);
    client_close(fd);
    cr_assert(is_cancelled);
}

/* The JSON text has been freed, but the decoded message still takes memory. */
Test(gateway, a_waiting_request_stays_charged_for_its_memory)
{
    int fd = client_open();
    char body[4001];
    memset(body, 'A', sizeof body - 1);
    memcpy(body, "{\"key\":\"", 8);
    memcpy(body + sizeof body - 3, "\"}", 3);
    post(fd, "/v3/hold", "Grpc-Timeout: 10m\r\n", body);
    /* Only the decoded message is charged, which is three quarters the size of the text. */
    uint64_t counted = grpc_server_usage(server).request_bytes;
    cr_assert(counted > strlen(body) * 7 / 10 && counted < strlen(body) * 8 / 10);
    fake_net_advance(&net, 10);
    turns();
    expect(fd, 503, "{\"code\":14,\"message\":\"etcdserver: request timed out\"}");
    cr_assert_eq(grpc_server_usage(server).request_bytes, 0);
    client_close(fd);
}

Test(gateway, a_request_waits_for_memory_unless_it_is_small)
{
    request_bytes_max = 1 << 20;
    int fd = client_open();
    struct budget *budget = grpc_server_budget(server);
    budget_set_limit(budget, BUDGET_REQUEST_BYTES, (struct budget_limit){});
    post(fd, "/v3/range", "", "{\"key\":\"YQ==\"}");
    cr_assert_gt(net.streams[fd].out_size, 0);
    net.streams[fd].out_size = 0;
    char body[3000];
    snprintf(body, sizeof body, "{\"key\":\"YQ==\"%2000s}", "");
    post(fd, "/v3/hold", "", body);
    fake_net_advance(&net, 3 * HTTP_STALL_MS);
    turns();
    cr_assert(net.streams[fd].open && !held);
    budget_set_limit(budget, BUDGET_REQUEST_BYTES, (struct budget_limit){ .max = 1 << 20 });
    turns();
    fake_net_advance(&net, 1);
    turns();
    cr_assert(held);
    cr_assert_eq(grpc_server_counters(server)->calls_refused, 0);
    client_close(fd);
}

Test(gateway, a_paused_upload_yields_to_a_waiting_request)
{
    request_bytes_max = 1 << 20;
    int paused = client_open();
    int waiting = fake_net_connect(&net);
    budget_set_limit(grpc_server_budget(server), BUDGET_REQUEST_BYTES,
                     (struct budget_limit){ .max = 370'000 });
    static const char head[] = "POST /v3/range HTTP/1.1\r\nContent-Length: 2014\r\n\r\n{";
    cr_assert(fake_net_deliver(&net, paused, slice_of_text(head)));
    char body[3000];
    snprintf(body, sizeof body, "{\"key\":\"YQ==\"%2000s}", "");
    post(waiting, "/v3/hold", "", body);
    for (int ms = 0; ms <= GRPC_PAUSED_MS + 250 && !held; ms += 50) {
        fake_net_advance(&net, 50);
        turns();
    }
    cr_assert(held);
    expect(paused, 503,
           "{\"code\":14,\"message\":\"the request stalled while others waited for memory: send it "
           "again\"}");
    client_close(waiting);
}

/* Each line is sent as its own HTTP chunk. */
Test(gateway, a_stream_has_a_line_for_each_message)
{
    int fd = client_open();
    post(fd, "/v3/stream", "", "{\"key\":\"YQ==\"} {\"key\":\"Yg==\"}");
    expect(fd, 200,
           "001a\r\n{\"result\":{\"key\":\"YQ==\"}}\n\r\n"
           "001a\r\n{\"result\":{\"key\":\"Yg==\"}}\n\r\n0\r\n\r\n");
    client_close(fd);
}

Test(gateway, a_stream_is_full_duplex)
{
    int fd = client_open();
    static const char head[] = "POST /v3/stream HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    cr_assert(fake_net_deliver(&net, fd, slice_of_text(head)));
    turns();
    cr_assert_eq(net.streams[fd].out_size, 0);
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("7\r\n{\"key\":\r\n")));
    turns();
    cr_assert_eq(net.streams[fd].out_size, 0);
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("7\r\n\"YQ==\"}\r\n")));
    turns();
    expect(fd, 200, "001a\r\n{\"result\":{\"key\":\"YQ==\"}}\n\r\n");
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("e\r\n{\"key\":\"ZW5k\"}\r\n")));
    turns();
    static const char end[] =
        "002a\r\n{\"error\":{\"code\":14,\"message\":\"it ends\"}}\n\r\n0\r\n\r\n";
    cr_assert(
        slice_equal(slice_of(net.streams[fd].out, net.streams[fd].out_size), slice_of_text(end)),
        "%.*s", (int)net.streams[fd].out_size, (const char *)net.streams[fd].out);
    client_close(fd);
}

Test(gateway, an_error_before_the_first_stream_message_sets_the_http_status)
{
    int fd = client_open();
    post(fd, "/v3/lines", "", "{}");
    expect(fd, 404, "{\"error\":{\"code\":5,\"message\":\"no \\\"key\\\"\"}}\n");
    client_close(fd);
}

Test(gateway, a_large_response_takes_no_more_memory_than_the_message)
{
    int fd = client_open();
    net.holds_sends = true;
    post(fd, "/v3/range", "", "{\"key\":\"a2V5\",\"limit\":100000}");
    cr_assert_leq(net.streams[fd].sending.size, CONN_OUT_BYTES_MAX);
    net.holds_sends = false;
    turns();
    cr_assert_gt(net.streams[fd].out_size, 100000 * strlen("{\"key\":\"a2V5\"},"));
    cr_assert_eq(memcmp(net.streams[fd].out + net.streams[fd].out_size - 5, "0\r\n\r\n", 5), 0);
    client_close(fd);
}

Test(gateway, an_oversized_request_is_rejected)
{
    int fd = client_open();
    char body[6999];
    memset(body, 'A', sizeof body);
    memcpy(body, "{\"key\":\"", 8);
    memcpy(body + sizeof body - 3, "\"}", 3);
    post(fd, "/v3/range", "", body); /* exceeds the gRPC message size limit */
    expect(fd, 429,
           "{\"code\":8,\"message\":\"grpc: received message larger than max (5247 vs. "
           "4096)\"}");
    client_close(fd);
}

/* Each message of a stream takes a second. */
static uint64_t slow_now_us(struct io *io)
{
    (void)io;
    return streamed * 1000000;
}

static void expect_one_message_at_a_time(const char *head, struct slice three_messages)
{
    static struct io_ops ops;
    int fd = client_open();
    ops = *net.io.ops;
    ops.now_us = slow_now_us;
    net.io.ops = &ops;
    cr_assert(fake_net_deliver(&net, fd, slice_of_text(head)));
    cr_assert(fake_net_deliver(&net, fd, three_messages));
    for (uint64_t i = 1; i < 3; i++) {
        cr_assert_eq(streamed, i);
        turns();
        fake_net_advance(&net, 0);
    }
    cr_assert_eq(streamed, 3);
    client_close(fd);
}

Test(gateway, time_is_checked_between_the_messages_of_a_body)
{
    expect_one_message_at_a_time(
        "POST /v3/stream HTTP/1.1\r\nConnection: close\r\nContent-Length: 6\r\n\r\n",
        slice_of_text("{}{}{}"));
}

Test(gateway, time_is_checked_between_the_messages_of_a_websocket)
{
    static const char frame[] = "\x81\x86\0\0\0\0{}{}{}";
    expect_one_message_at_a_time(
        "GET /v3/stream HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
        slice_of(frame, sizeof frame - 1));
}

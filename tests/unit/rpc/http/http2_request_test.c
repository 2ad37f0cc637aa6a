/* HTTP requests on HTTP/2 streams, as raw frames on a fake network. */
#include <criterion/criterion.h>

#include "base/bytes.h"
#include "rpc/http/grpc_internal.h"
#include "tests/support/fake_net.h"

enum {
    STREAMS = 16,
    LARGE_BYTES = 60 * 1000, /* fits in the initial window */
    STALL_MS = 5000,
    OUT_BYTES_MAX = 1 << 16,
    NOT_RESET = -1,
};

/* What the client has received on a stream. */
struct reply {
    size_t header_blocks;
    size_t body_bytes;
    bool has_ended;
    int64_t reset_code;
};

static struct fake_net net;
static struct grpc_server *server;
static int fd;
static struct reply replies[2 * STREAMS];
static size_t filled_bytes[STREAMS];
static size_t request_count;
static size_t open_count;
static size_t call_count;

/* ---- the server ----
 *
 * /upload  responds once the request has ended
 * /large   streams LARGE_BYTES
 * /held    responds with most of the budget
 * /huge    responds with more than the budget allows
 * any other path is rejected immediately */

static void on_request_end(struct http_request *h)
{
    if (h->status == 0)
        http_respond_text(h, 200, NULL, NULL, slice_of_text("done"));
}

static void on_fill(struct http_request *h, struct buffer *out)
{
    size_t *filled = h->data;
    for (; *filled < LARGE_BYTES && buffer_space(out) > 0; ++*filled)
        buffer_add_byte(out, 'l');
    if (*filled == LARGE_BYTES)
        http_finish(h);
}

static void on_closed(struct http_request *h)
{
    (void)h;
    open_count--;
}

static const struct http_handler handler = { .request_end = on_request_end,
                                             .fill = on_fill,
                                             .closed = on_closed };

static void on_request(struct http_request *h)
{
    static uint8_t huge[2 * GRPC_ANONYMOUS_BYTES_MAX];
    open_count++;
    http_handle(h, &handler, &filled_bytes[request_count++]);
    if (slice_is_text(http_path(h), "/large"))
        http_respond_streamed(h, 200, NULL, NULL);
    else if (slice_is_text(http_path(h), "/huge"))
        http_respond_text(h, 200, NULL, NULL, slice_of(huge, sizeof huge));
    else if (slice_is_text(http_path(h), "/held"))
        http_respond_text(h, 200, NULL, NULL, slice_of(huge, 12 << 20));
    else if (!slice_is_text(http_path(h), "/upload"))
        http_respond_text(h, 404, NULL, NULL, slice_of_text("no"));
}

static void on_memory(void *, struct grpc_call *call)
{
    call_count++;
    grpc_call_finish(call, GRPC_OK, nullptr);
}

static void on_wait(void *, struct grpc_call *call, struct slice)
{
    cr_assert(grpc_call_await_memory(call, 2 << 20, GRPC_UNPACED, on_memory, nullptr));
}

static void on_call(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    (void)message;
    call_count++;
    grpc_call_finish(call, GRPC_OK, NULL);
}

/* ---- the client ---- */

static void frames_read(void)
{
    struct fake_stream *s = &net.streams[fd];
    for (size_t at = 0; at < s->out_size; at += 9 + (get_be32(s->out + at) >> 8)) {
        const uint8_t *frame = s->out + at;
        struct reply *r = &replies[get_be32(frame + 5)];
        if (frame[3] == NGHTTP2_RST_STREAM)
            r->reset_code = get_be32(frame + 9);
        if (frame[3] != NGHTTP2_DATA && frame[3] != NGHTTP2_HEADERS)
            continue;
        r->header_blocks += frame[3] == NGHTTP2_HEADERS;
        r->body_bytes += frame[3] == NGHTTP2_DATA ? get_be32(frame) >> 8 : 0;
        r->has_ended = frame[4] & NGHTTP2_FLAG_END_STREAM;
    }
    s->out_size = 0;
}

static void advance(uint64_t ms)
{
    fake_net_advance(&net, ms);
    for (int i = 0; i < 100; i++) {
        grpc_server_flush(server);
        fake_net_turn(&net);
        fake_net_advance(&net, 0);
        frames_read();
    }
}

static void frame_send(uint8_t type, uint8_t flags, uint32_t id, struct slice payload)
{
    uint8_t head[9];
    put_be32(head, (uint32_t)payload.size << 8 | type);
    head[4] = flags;
    put_be32(head + 5, id);
    cr_assert(fake_net_deliver(&net, fd, slice_of(head, sizeof head)));
    cr_assert(payload.size == 0 || fake_net_deliver(&net, fd, payload));
    advance(0);
}

static void window_open(uint32_t id, uint32_t bytes)
{
    uint8_t payload[4];
    put_be32(payload, bytes);
    frame_send(NGHTTP2_WINDOW_UPDATE, 0, id, slice_of(payload, sizeof payload));
}

/* Sends a POST. `fields` holds alternating names and values, and ends with NULL. */
static void request_send(uint32_t id, bool ends, const char *const *fields)
{
    uint8_t storage[1024];
    struct buffer block = buffer_fixed(storage, sizeof storage);
    buffer_add_text(&block, "\x83\x86");
    for (size_t i = 0; fields[i]; i++) {
        if (i % 2 == 0)
            buffer_add_byte(&block, 0);
        buffer_add_byte(&block, (uint8_t)strlen(fields[i]));
        buffer_add_text(&block, fields[i]);
    }
    frame_send(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS | (ends ? NGHTTP2_FLAG_END_STREAM : 0), id,
               buffer_slice(&block));
}
#define REQUEST(id, ends, ...) \
    request_send(id, ends, (const char *const[]){ ":path", __VA_ARGS__, NULL })

static void client_open(unsigned kind, uint32_t window_bytes)
{
    static const struct grpc_method methods[] = { { "/t/Call", false, on_call, NULL },
                                                  { "/t/Wait", false, on_wait, NULL } };
    static const struct http_env http = { .on_request = on_request };
    const struct grpc_options options = {
        .io = &net.io,
        .methods = methods,
        .method_count = 2,
        .http = &http,
        .connection_count_max = 4,
        .stream_count_max = STREAMS,
        .message_bytes_max = 1 << 12,
        .call_count_max = 1000,
        .header_bytes_max = 1 << 20,
        .request_bytes_max = 1 << 20,
        .response_bytes_max = 1 << 24,
        .connection_out_bytes_max = OUT_BYTES_MAX,
        .write_stall_ms = STALL_MS,
    };
    struct io_addr addr = { 0 };
    uint8_t setting[6] = { 0, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE };
    for (size_t i = 0; i < 2 * STREAMS; i++)
        replies[i].reset_code = NOT_RESET;
    fake_net_init(&net);
    cr_assert_eq(grpc_server_open(&server, &options), GRPC_SERVER_OK);
    cr_assert_eq(
        grpc_server_listen_as(server, &addr, &(struct grpc_listen_options){ .kind = kind }, &addr),
        0);
    fd = fake_net_connect(&net);
    cr_assert(fake_net_deliver(&net, fd, slice_of_text(NGHTTP2_CLIENT_MAGIC)));
    put_be32(setting + 2, window_bytes);
    frame_send(NGHTTP2_SETTINGS, 0, 0, slice_of(setting, sizeof setting));
    window_open(0, 1 << 30);
}

static void on_server_closed(void *owner)
{
    (void)owner;
    server = NULL;
}

/* Every test must leave its connection open, and nothing behind once that has closed. */
static void client_close(void)
{
    cr_assert(net.streams[fd].open);
    fake_net_eof(&net, fd);
    advance(0);
    cr_assert_eq(open_count, 0);
    for (enum budget_resource r = 0; r < BUDGET_RESOURCE_COUNT; r++)
        cr_assert_eq(budget_used(grpc_server_budget(server), r), 0, "resource %d", r);
    grpc_server_close(server, 0, on_server_closed, NULL);
    while (server) {
        fake_net_turn(&net);
        grpc_server_flush(server);
    }
    fake_net_done(&net);
}

/* ---- tests ---- */

static const uint8_t empty_message[5];

Test(http2_request, requests_and_calls_share_a_connection)
{
    client_open(0, 1 << 16);
    REQUEST(1, false, "/upload");
    REQUEST(3, false, "/t/Call", "content-type", "application/grpc");
    REQUEST(5, true, "/large");
    frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 3, slice_of(empty_message, 5));
    cr_assert_eq(call_count, 1);
    cr_assert(replies[3].has_ended && replies[5].has_ended && !replies[1].has_ended);
    cr_assert_eq(replies[5].body_bytes, LARGE_BYTES);
    cr_assert_eq(grpc_server_counters(server)->calls_open, 1);
    cr_assert_gt(budget_used(grpc_server_budget(server), BUDGET_HEADER_BYTES), 0);
    client_close();
}

Test(http2_request, a_monitoring_listener_serves_no_calls)
{
    client_open(CONN_MONITORING_ONLY, 1 << 16);
    REQUEST(1, false, "/t/Call", "content-type", "application/grpc");
    frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, slice_of(empty_message, 5));
    cr_assert_eq(call_count, 0);
    cr_assert_eq(request_count, 1);
    client_close();
}

Test(http2_request, ambiguous_requests_do_not_reach_a_handler)
{
    client_open(0, 1 << 16);
    REQUEST(1, true, "/upload", ":authority", "a", "host", "b");
    REQUEST(3, true, "/upload", "content-type", "application/grpc", "origin", "x", "content-type",
            "text/plain");
    cr_assert(replies[1].has_ended && replies[3].has_ended);
    cr_assert_eq(request_count, 0);
    REQUEST(5, true, "/upload", ":authority", "a", "host", "a");
    cr_assert_eq(request_count, 1);
    client_close();
}

Test(http2_request, a_body_is_produced_only_as_the_client_reads)
{
    client_open(0, 0);
    for (uint32_t id = 1; id < 2 * STREAMS; id += 2)
        REQUEST(id, true, "/large");
    size_t total = 0;
    for (size_t i = 0; i < STREAMS; i++)
        total += filled_bytes[i];
    cr_assert_eq(request_count, STREAMS);
    cr_assert_lt(total, OUT_BYTES_MAX);
    for (uint32_t id = 2 * STREAMS - 1; id < 2 * STREAMS; id -= 2)
        window_open(id, LARGE_BYTES);
    for (uint32_t id = 1; id < 2 * STREAMS; id += 2) {
        cr_assert(replies[id].has_ended);
        cr_assert_eq(replies[id].body_bytes, LARGE_BYTES);
    }
    client_close();
}

Test(http2_request, an_unread_response_times_out)
{
    client_open(0, 0);
    REQUEST(1, true, "/large");
    advance(STALL_MS - 1);
    window_open(1, HTTP_FILL_BYTES);
    advance(STALL_MS - 1);
    cr_assert_eq(replies[1].reset_code, NOT_RESET);
    advance(1);
    cr_assert_eq(replies[1].reset_code, NGHTTP2_CANCEL);
    cr_assert_eq(open_count, 0);
    cr_assert_eq(grpc_server_counters(server)->calls_stalled, 1);
    client_close();
}

Test(http2_request, an_upload_without_progress_times_out)
{
    static const uint8_t step[HTTP_PROGRESS_BYTES];
    client_open(0, 1 << 16);
    REQUEST(1, false, "/upload");
    advance(HTTP_STALL_MS - 1);
    frame_send(NGHTTP2_DATA, 0, 1, slice_of(step, sizeof step));
    advance(HTTP_STALL_MS - 1);
    frame_send(NGHTTP2_DATA, 0, 1, slice_of(step, 1));
    cr_assert_eq(replies[1].reset_code, NOT_RESET);
    advance(1);
    cr_assert_eq(replies[1].reset_code, NGHTTP2_CANCEL);
    cr_assert_eq(open_count, 0);
    client_close();
}

Test(http2_request, an_upload_is_not_blamed_for_input_that_the_server_holds_back)
{
    client_open(0, 1 << 16);
    REQUEST(1, false, "/upload");
    advance(HTTP_STALL_MS - 1);
    conn_throttle(LIST_ENTRY(server->conns.all.next, struct conn, link));
    advance(1);
    cr_assert_eq(replies[1].reset_code, NOT_RESET);
    advance(HTTP_STALL_MS);
    cr_assert_eq(replies[1].reset_code, NGHTTP2_CANCEL);
    client_close();
}

/* With a full socket, not even the reset can be sent. */
static void paused_response_check(uint32_t window_bytes, bool holds_sends)
{
    client_open(0, window_bytes);
    REQUEST(1, false, "/t/Wait", "content-type", "application/grpc");
    net.holds_sends = holds_sends;
    REQUEST(3, true, "/held");
    frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, slice_of("\0\0\0\0\0", 5));
    for (int ms = 0; ms < GRPC_PAUSED_MS; ms += 250) {
        cr_assert_eq(call_count, 0);
        frame_send(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, slice_of_text("it waits"));
        advance(250);
    }
    cr_assert_eq(call_count, 1);
    net.holds_sends = false;
    advance(0);
    cr_assert_eq(replies[3].reset_code, NGHTTP2_CANCEL);
    cr_assert_not(replies[3].has_ended);
    client_close();
}

Test(http2_request, a_response_with_a_closed_window_yields_its_memory)
{
    paused_response_check(0, false);
}

Test(http2_request, a_response_with_a_full_socket_yields_its_memory)
{
    paused_response_check(1 << 30, true);
}

Test(http2_request, a_rejection_waits_briefly_for_the_end_of_the_request)
{
    client_open(0, 1 << 16);
    REQUEST(1, false, "/none");
    REQUEST(3, false, "/none");
    frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, slice_of("x", 1));
    cr_assert(replies[1].has_ended && !replies[3].has_ended);
    cr_assert_eq(replies[1].reset_code, NOT_RESET);
    advance(CONN_LINGER_MS);
    cr_assert(replies[3].has_ended);
    cr_assert_eq(replies[3].reset_code, NGHTTP2_NO_ERROR);
    client_close();
}

Test(http2_request, a_client_that_expects_100_continue_gets_it)
{
    client_open(0, 1 << 16);
    REQUEST(1, false, "/upload", "expect", "100-continue");
    cr_assert_eq(replies[1].header_blocks, 1);
    frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 1, slice_of("x", 1));
    cr_assert_eq(replies[1].header_blocks, 2);
    cr_assert(replies[1].has_ended);
    client_close();
}

Test(http2_request, a_response_over_budget_resets_only_its_stream)
{
    client_open(0, 1 << 16);
    REQUEST(1, true, "/huge");
    REQUEST(3, true, "/upload");
    cr_assert_eq(replies[1].reset_code, NGHTTP2_INTERNAL_ERROR);
    cr_assert(replies[3].has_ended);
    client_close();
}

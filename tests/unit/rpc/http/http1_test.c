/* HTTP/1.1 sessions on a fake network. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "rpc/http/http1.h"
#include "tests/support/fake_net.h"

/* ---- an echo server ----
 *
 * /echo    returns the body once the request has ended
 * /head    returns the method, the query and the header "x" without waiting for the body
 * /stream  echoes each chunk of the body immediately, until the request ends
 * /wait    leaves the response to the test
 * /large   returns a million bytes, as buffer space allows */

struct exchange {
    char body[2 * HTTP_PROGRESS_BYTES];
    size_t size;
    size_t left;
    bool ended;
};

static struct fake_net net;
static struct conn_set conns;
static struct conn_counters counters;
static struct http_env env;
static struct http_request *waiting;
static int open_count;

static bool path_is(const struct http_request *h, const char *path)
{
    return slice_equal(http_path(h), slice_of_text(path));
}

static void on_body(struct http_request *h, struct slice bytes)
{
    struct exchange *x = h->data;
    cr_assert_gt(bytes.size, 0);
    if (path_is(h, "/none"))
        return;
    cr_assert_leq(bytes.size, sizeof x->body - x->size);
    memcpy(x->body + x->size, bytes.data, bytes.size);
    x->size += bytes.size;
    if (path_is(h, "/stream"))
        http_wake(h);
}

static void on_request_end(struct http_request *h)
{
    struct exchange *x = h->data;
    x->ended = true;
    if (path_is(h, "/echo"))
        http_respond_text(h, 200, NULL, NULL, slice_of(x->body, x->size));
    if (path_is(h, "/stream"))
        http_wake(h);
}

static void on_fill(struct http_request *h, struct buffer *out)
{
    struct exchange *x = h->data;
    size_t size = path_is(h, "/large") ? x->left : x->size;
    size = size < buffer_space(out) ? size : buffer_space(out);
    uint8_t *to = buffer_extend(out, size);
    memset(to, 'l', size);
    if (path_is(h, "/large")) {
        x->left -= size;
    } else {
        memcpy(to, x->body, size);
        x->size = 0;
    }
    if (path_is(h, "/large") ? x->left == 0 : x->ended)
        http_finish(h);
}

static void on_closed(struct http_request *h)
{
    open_count--;
    free(h->data);
    if (waiting == h)
        waiting = NULL;
}

/* Marks the end of a WebSocket message with "|". */
static void on_message_end(struct http_request *h)
{
    on_body(h, slice_of("|", 1));
}

static const struct http_handler handler = { .body = on_body,
                                             .request_end = on_request_end,
                                             .message_end = on_message_end,
                                             .fill = on_fill,
                                             .closed = on_closed };

static void on_head(struct http_request *h)
{
    if (http_wants_websocket(h) && !http_to_websocket(h))
        return;
    open_count++;
    struct exchange *x = calloc(1, sizeof *x);
    http_handle(h, &handler, x);
    if (path_is(h, "/head")) {
        struct slice query = http_query(h);
        struct slice header = http_header(h, "x");
        int size = snprintf(x->body, sizeof x->body, "%s %.*s %s%.*s",
                            http_method(h) == METHOD_HEAD ? "HEAD" : "GET", (int)query.size,
                            (const char *)query.data, header.data ? "x=" : "", (int)header.size,
                            header.data ? (const char *)header.data : "");
        http_respond_text(h, 200, "text/plain", "X-More: 1\r\n", slice_of(x->body, (size_t)size));
    } else if (path_is(h, "/stream") || path_is(h, "/large")) {
        x->left = 1000000;
        http_respond_streamed(h, 200, NULL, NULL);
    } else if (path_is(h, "/wait")) {
        waiting = h;
    } else if (!path_is(h, "/echo")) {
        http_respond_text(h, 404, NULL, NULL, slice_of_text("no"));
    }
}

static bool conn_on_open(struct conn *c)
{
    return http1_open(&env, c);
}

static size_t conn_on_bytes(struct conn *c, struct slice bytes)
{
    return http1_recv(c->session, bytes);
}

static bool conn_on_pump(struct conn *c)
{
    return http1_pump(c->session);
}

static uint64_t conn_on_waiting(const struct conn *c)
{
    (void)c;
    return 0;
}

static uint64_t conn_on_time(struct conn *c, uint64_t now_ms)
{
    return http1_time(c->session, now_ms);
}

static void conn_on_close(struct conn *c)
{
    http1_close(c->session);
}

static const struct conn_events conn_events = {
    conn_on_open, conn_on_bytes, conn_on_pump, conn_on_waiting, conn_on_time, conn_on_close, NULL
};

static void on_accept(void *owner, int fd)
{
    (void)owner;
    conn_set_accept(&conns, fd, NULL, 0);
}

static int client_open(void)
{
    struct io_ref ref;
    fake_net_init(&net);
    env = (struct http_env){ .on_request = on_head, .headers = "X-All: 1\r\n" };
    conn_set_init(&conns, &(struct conn_options){
                              .io = &net.io,
                              .events = &conn_events,
                              .counters = &counters,
                              .has_http1 = true,
                              .count_max = 4,
                              .write_stall_ms = 5000,
                              .waiting_bytes_max = 1 << 20,
                          });
    budget_set_limit(&conns.budget, BUDGET_RESPONSE_BYTES, (struct budget_limit){ 0, 8 << 20 });
    cr_assert_eq(net.io.ops->accept(&net.io, 0, on_accept, NULL, &ref), 0);
    return fake_net_connect(&net);
}

static void turns(void)
{
    for (int i = 0; i < 100; i++) {
        conn_set_flush(&conns);
        fake_net_turn(&net);
        fake_net_advance(&net, 0);
    }
}

static void client_close(int fd)
{
    if (net.streams[fd].open)
        fake_net_eof(&net, fd);
    turns();
    cr_assert_eq(open_count, 0);
    conn_set_done(&conns);
    fake_net_done(&net);
}

static void send_text(int fd, const char *text)
{
    cr_assert(fake_net_deliver(&net, fd, slice_of_text(text)));
    turns();
}

#define DATE "Date: Sun, 09 Sep 2001 01:46:40 GMT\r\nX-All: 1\r\n"

/* Asserts that exactly `text` was received since the last call. */
static void expect(int fd, const char *text)
{
    struct fake_stream *s = &net.streams[fd];
    cr_assert_eq(s->out_size, strlen(text), "%.*s", (int)s->out_size, (const char *)s->out);
    cr_assert(s->out_size == 0 || memcmp(s->out, text, s->out_size) == 0, "%.*s", (int)s->out_size,
              (const char *)s->out);
    s->out_size = 0;
}

/* ---- tests ---- */

Test(http1, request_head_is_parsed)
{
    int fd = client_open();
    send_text(fd, "GET /head?a=1&b#c HTTP/1.1\r\nHost: h\r\nEmpty:\r\nX:  some text \r\n\r\n");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "X-More: 1\r\nContent-Type: text/plain\r\n"
               "Content-Length: 21\r\n\r\nGET a=1&b x=some text");
    send_text(fd, "HEAD http://host:1/head HTTP/1.1\r\n\r\n");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "X-More: 1\r\nContent-Type: text/plain\r\n"
               "Content-Length: 6\r\n\r\n");
    client_close(fd);
}

Test(http1, request_may_be_split_at_any_size)
{
    static const char request[] = "POST /echo HTTP/1.1\r\nContent-Length: 5\r\nA: b\r\n\r\nhello";
    static const char chunked[] = "POST /echo HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n"
                                  "3\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n";
    for (size_t chunk_bytes = 1; chunk_bytes < 40; chunk_bytes++) {
        int fd = client_open();
        for (int i = 0; i < 2; i++) {
            const char *text = i == 0 ? request : chunked;
            for (size_t at = 0; at < strlen(text); at += chunk_bytes) {
                size_t left = strlen(text) - at;
                cr_assert(fake_net_deliver(
                    &net, fd, slice_of(text + at, left < chunk_bytes ? left : chunk_bytes)));
                turns();
            }
            expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 5\r\n\r\nhello");
        }
        client_close(fd);
    }
}

Test(http1, trailers_do_not_change_the_head)
{
    int fd = client_open();
    send_text(fd, "POST /wait HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
    size_t size = waiting->head.size;
    send_text(fd, "1\r\na\r\n0\r\nA: x\r\nB: late\r\n\r\n");
    cr_assert(waiting->request_ended);
    cr_expect_eq(waiting->head.size, size);
    cr_expect_null(http_header(waiting, "x").data);
    http_respond_text(waiting, 200, NULL, NULL, slice_of_text("ok"));
    turns();
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 2\r\n\r\nok");
    client_close(fd);
}

Test(http1, pipelined_requests_are_served_in_order)
{
    int fd = client_open();
    send_text(fd, "GET /wait HTTP/1.1\r\n\r\nPOST /echo HTTP/1.1\r\nContent-Length: 1\r\n\r\n1"
                  "GET /none HTTP/1.1\r\nConnection: close\r\n\r\nGET /head HTTP/1.1\r\n\r\n");
    expect(fd, "");
    http_respond_text(waiting, 503, NULL, NULL, slice_of_text("later"));
    turns();
    expect(fd,
           "HTTP/1.1 503 Service Unavailable\r\n" DATE "Content-Length: 5\r\n\r\nlater"
           "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 1\r\n\r\n1"
           "HTTP/1.1 404 Not Found\r\n" DATE "Content-Length: 2\r\nConnection: close\r\n\r\nno");
    fake_net_advance(&net, CONN_LINGER_MS);
    turns();
    cr_assert_not(net.streams[fd].open);
    client_close(fd);
}

Test(http1, pipelined_input_is_bounded)
{
    int fd = client_open();
    char many[1024];
    memset(many, 'a', sizeof many);
    send_text(fd,
              "GET /wait HTTP/1.1\r\n\r\nPOST /none HTTP/1.1\r\nContent-Length: 100000\r\n\r\n");
    size_t taken = 0;
    while (fake_net_deliver(&net, fd, slice_of(many, sizeof many))) {
        taken += sizeof many;
        cr_assert_leq(taken, CONN_BACKLOG_BYTES);
        turns();
    }
    http_respond_text(waiting, 200, NULL, NULL, slice_of("", 0));
    turns();
    cr_assert(fake_net_deliver(&net, fd, slice_of(many, 1)), "reading has resumed");
    client_close(fd);
}

Test(http1, pipelined_input_does_not_hide_a_disconnect)
{
    int fd = client_open();
    send_text(fd, "GET /wait HTTP/1.1\r\n\r\n");
    while (fake_net_deliver(&net, fd, slice_of_text("GET /none HTTP/1.1\r\n\r\n")))
        turns();
    fake_net_advance(&net, HTTP_STALL_MS);
    turns();
    fake_net_advance(&net, 1);
    cr_assert(net.streams[fd].open, "the first request may take any time");
    fake_net_eof(&net, fd);
    turns();
    cr_assert_not(net.streams[fd].open);
    client_close(fd);
}

Test(http1, request_and_response_may_stream_concurrently)
{
    int fd = client_open();
    send_text(fd, "POST /stream HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
    expect(fd, "");
    send_text(fd, "3\r\none\r\n");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Transfer-Encoding: chunked\r\n\r\n"
               "0003\r\none\r\n");
    fake_net_advance(&net, 10 * HTTP_STALL_MS);
    send_text(fd, "3\r\ntwo\r\n");
    expect(fd, "0003\r\ntwo\r\n");
    send_text(fd, "0\r\n\r\n");
    expect(fd, "0\r\n\r\n");
    client_close(fd);
}

Test(http1, large_response_is_paced_by_the_client)
{
    int fd = client_open();
    net.holds_sends = true;
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("GET /large HTTP/1.0\r\n\r\n")));
    conn_set_flush(&conns);
    cr_assert_leq(net.streams[fd].sending.size, CONN_OUT_BYTES_MAX);
    net.holds_sends = false;
    turns();
    static const char head[] = "HTTP/1.1 200 OK\r\n" DATE "Connection: close\r\n\r\n";
    cr_assert_eq(net.streams[fd].out_size, sizeof head - 1 + 1000000);
    cr_assert_eq(memcmp(net.streams[fd].out, head, sizeof head - 1), 0);
    client_close(fd);
}

Test(http1, expect_100_continue)
{
    int fd = client_open();
    send_text(fd, "POST /echo HTTP/1.1\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n");
    expect(fd, "HTTP/1.1 100 Continue\r\n\r\n");
    send_text(fd, "1");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 1\r\n\r\n1");
    send_text(fd, "POST /none HTTP/1.1\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n");
    expect(fd,
           "HTTP/1.1 404 Not Found\r\n" DATE "Content-Length: 2\r\nConnection: close\r\n\r\nno");
    client_close(fd);
}

Test(http1, h2c_upgrade_is_ignored)
{
    int fd = client_open();
    send_text(fd, "POST /echo HTTP/1.1\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n"
                  "Content-Length: 1\r\n\r\n1");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 1\r\n\r\n1");
    client_close(fd);
}

Test(http1, malformed_requests_get_400)
{
    static const struct {
        const char *text;
        const char *response;
    } rows[] = {
        { "GET /x HTTP/1.1\r\nbad header\r\n\r\n", "400 Bad Request" },
        { "GET  HTTP/1.1\r\n\r\n", "400 Bad Request" },
        { "GET /x\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/2.0\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\n\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nA: b\nC: d\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nA:\rXC: d\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nA: b\r\n\rX", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nA: b\r\n folded\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nA : b\r\n\r\n", "400 Bad Request" },
        { "GET /x HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nContent-Length: +1\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n",
          "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nTransfer-Encoding: identity\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nTransfer-Encoding:\r\nContent-Length: 1\r\n\r\n",
          "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n",
          "400 Bad Request" },
        { "POST /x HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", "400 Bad Request" },
        { "POST /x HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
          "400 Bad Request" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char response[512];
        int fd = client_open();
        send_text(fd, rows[i].text);
        snprintf(response, sizeof response,
                 "HTTP/1.1 %s\r\n" DATE "Content-Type: text/plain; charset=utf-8\r\n"
                 "Content-Length: %zu\r\nConnection: close\r\n\r\n%s",
                 rows[i].response, strlen(rows[i].response), rows[i].response);
        expect(fd, response);
        client_close(fd);
    }
}

Test(http1, head_size_is_limited)
{
    int fd = client_open();
    char value[1024];
    memset(value, 'v', sizeof value - 1);
    value[sizeof value - 1] = '\0';
    cr_assert(fake_net_deliver(&net, fd, slice_of_text("GET /head HTTP/1.1\r\n")));
    size_t sent = 0;
    for (; sent < 2 * HTTP_HEAD_BYTES_MAX && net.streams[fd].out_size == 0; sent += 1024) {
        send_text(fd, "name: ");
        send_text(fd, value);
        send_text(fd, "\r\n");
    }
    cr_assert_leq(sent, HTTP_HEAD_BYTES_MAX + 1024);
    cr_assert(memmem(net.streams[fd].out, net.streams[fd].out_size, "HTTP/1.1 431 ", 13));
    client_close(fd);
}

Test(http1, malformed_chunks_close_the_connection)
{
    static const char *const bodies[] = {
        "not a size\r\n",    "1\na\r\n",        "1\rXa\r\n",       "1\r\naXX0\r\n\r\n",
        "1\r\na\n0\r\n\r\n", "1;x\ny\r\na\r\n", "0\r\nA: b\n\r\n", "10000000000000001\r\na\r\n",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        int fd = client_open();
        send_text(fd, "POST /wait HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
        send_text(fd, bodies[i]);
        cr_assert_not(net.streams[fd].open, "row %zu", i);
        cr_assert_null(waiting, "the handler was notified");
        client_close(fd);
    }
}

Test(http1, a_body_may_have_any_line_endings)
{
    int fd = client_open();
    send_text(fd,
              "POST /echo HTTP/1.1\r\nContent-Length: 4\r\n\r\n \n\t\r"
              "POST /echo HTTP/1.1\r\nTransfer-Encoding: Chunked\r\n\r\n4\r\n \n\t\r\r\n0\r\n\r\n");
    expect(fd, "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 4\r\n\r\n \n\t\r"
               "HTTP/1.1 200 OK\r\n" DATE "Content-Length: 4\r\n\r\n \n\t\r");
    client_close(fd);
}

Test(http1, chunk_extensions_and_trailers_have_a_limit)
{
    static const char *const starts[] = { "1;", "0\r\nA: " };
    static char filler[HTTP_HEAD_BYTES_MAX + 1];
    memset(filler, 'x', sizeof filler - 1);
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        int fd = client_open();
        send_text(fd, "POST /wait HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n");
        send_text(fd, starts[i]);
        cr_assert(net.streams[fd].open);
        send_text(fd, filler);
        cr_assert_not(net.streams[fd].open, "row %zu", i);
        client_close(fd);
    }
}

Test(http1, silent_connections_time_out)
{
    static const struct {
        const char *text;
        uint64_t after_ms;
    } rows[] = {
        { "GET /he", CONN_HANDSHAKE_MS },
        { "GET /none HTTP/1.1\r\n\r\n", HTTP1_IDLE_MS },
        { "GET /none HTTP/1.1\r\n\r\nGET /he", HTTP_STALL_MS },
        { "POST /echo HTTP/1.1\r\nContent-Length: 10\r\n\r\n1", HTTP_STALL_MS },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        int fd = client_open();
        send_text(fd, rows[i].text);
        fake_net_advance(&net, rows[i].after_ms - 1);
        turns();
        cr_assert(net.streams[fd].open, "%s", rows[i].text);
        fake_net_advance(&net, 1);
        turns();
        cr_assert_not(net.streams[fd].open, "%s", rows[i].text);
        client_close(fd);
    }
}

Test(http1, trickled_bytes_do_not_count_as_progress)
{
    static char step[HTTP_PROGRESS_BYTES + 1];
    memset(step, 'x', HTTP_PROGRESS_BYTES);
    int fd = client_open();
    send_text(fd, "POST /echo HTTP/1.1\r\nContent-Length: 10000\r\n\r\n");
    fake_net_advance(&net, HTTP_STALL_MS - 1);
    send_text(fd, step);
    fake_net_advance(&net, HTTP_STALL_MS - 1);
    send_text(fd, "x");
    cr_assert(net.streams[fd].open);
    fake_net_advance(&net, 1);
    turns();
    cr_assert_not(net.streams[fd].open);
    client_close(fd);
}

/* ---- WebSockets ---- */

#define SOCKET                                                                               \
    "Connection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
/* A masked frame. Separate literals keep a hex escape from running into the bytes after it. */
#define FRAME(head, bytes) head "\0\0\0\0" bytes

static int socket_open(const char *path)
{
    char text[512];
    int fd = client_open();
    snprintf(text, sizeof text, "GET %s HTTP/1.1\r\n" SOCKET, path);
    send_text(fd, text);
    expect(fd, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
               "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n");
    return fd;
}

static void round_trip(int fd, struct slice frames, struct slice response)
{
    struct fake_stream *s = &net.streams[fd];
    cr_assert(fake_net_deliver(&net, fd, frames));
    turns();
    cr_assert(slice_equal(slice_of(s->out, s->out_size), response), "%zu bytes", s->out_size);
    s->out_size = 0;
}

static void expect_end(int fd)
{
    fake_net_advance(&net, CONN_LINGER_MS);
    turns();
    cr_assert_not(net.streams[fd].open);
}

#define ROUND_TRIP(fd, frames, response) \
    round_trip(fd, slice_of(frames, sizeof frames - 1), slice_of(response, sizeof response - 1))

Test(http1, a_websocket_carries_messages_both_ways)
{
    int fd = socket_open("/stream");
    fake_net_advance(&net, 10 * HTTP_STALL_MS);
    turns();
    ROUND_TRIP(fd, FRAME("\x81\x83", "a\nb"),
               "\x01\x04"
               "a\nb|");
    ROUND_TRIP(fd, FRAME("\x89\x82", "hi"), "\x8a\x02hi"); /* a ping between two fragments */
    ROUND_TRIP(fd, FRAME("\x01\x81", "c"),
               "\x00\x01"
               "c");
    ROUND_TRIP(fd, FRAME("\x88\x82", "\x03\xe8"), "\x88\x02\x03\xe8");
    expect_end(fd);
    client_close(fd);
}

Test(http1, an_empty_websocket_frame_delivers_no_body_chunk)
{
    int fd = socket_open("/stream");
    ROUND_TRIP(fd, FRAME("\x81\x80", ""), "\x01\x01|");
    client_close(fd);
}

Test(http1, websocket_protocol_errors_are_reported)
{
    int fd = socket_open("/stream");
    ROUND_TRIP(fd, "\x81\x01x", "\x88\x02\x03\xea"); /* clients must mask their frames */
    expect_end(fd);
    client_close(fd);
    fd = client_open();
    send_text(fd, "POST /stream HTTP/1.1\r\n" SOCKET);
    cr_assert_eq(memcmp(net.streams[fd].out, "HTTP/1.1 400 ", 13), 0);
    client_close(fd);
}

Test(http1, a_websocket_closes_after_its_response)
{
    int fd = socket_open("/wait");
    http_respond_text(waiting, 404, "text/plain", NULL, slice_of_text("no"));
    ROUND_TRIP(fd, FRAME("\x81\x81", "x"), "\x81\x02no\x88\x02\x03\xe8");
    expect_end(fd);
    client_close(fd);
}

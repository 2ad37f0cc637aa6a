/* Tests a server on a fake network and clock: timeouts, failed I/O and corrupted input. */
#include <criterion/criterion.h>
#include <nghttp2/nghttp2.h>
#include <stdlib.h>

#include "base/prng.h"
#include "rpc/http/grpc.h"
#include "rpc/http/grpc_local.h"
#include "rpc/wire/conn.h"
#include "tests/support/fake_net.h"
#include "tests/support/h2_client.h"

enum { SESSION_BYTES_MAX = 1 << 16, CORRUPT_SESSIONS = 6000, BIG_BYTES = 40000, CALLS_MAX = 60 };

struct node {
    struct fake_net net;
    struct grpc_server *server;
    uint64_t cancels;
    bool closed;
};

/* ---- the service ---- */

static void on_echo(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    uint8_t *payload = grpc_call_send(call, message.size);
    if (payload && message.size > 0)
        memcpy(payload, message.data, message.size);
    grpc_call_finish(call, payload ? GRPC_OK : GRPC_RESOURCE_EXHAUSTED, NULL);
}

static void on_big(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    (void)message;
    uint8_t *payload = grpc_call_send(call, BIG_BYTES);
    cr_assert(payload);
    memset(payload, 'b', BIG_BYTES);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_cancel(void *owner, struct grpc_call *call)
{
    (void)call;
    struct node *n = owner;
    n->cancels++;
}

static void on_hold(void *owner, struct grpc_call *call, struct slice message)
{
    (void)message;
    grpc_call_on_cancel(call, on_cancel, owner);
}

static void on_outer(void *owner, struct grpc_call *call, struct slice message)
{
    struct node *n = owner;
    struct grpc_local nested;
    (void)message;
    cr_assert(grpc_local_open_nested(&nested, call, slice_of_text("/t.T/Hold"), NULL, NULL));
    grpc_local_start(&nested);
    cr_expect_eq(grpc_server_usage(n->server).request_bytes, 0, "not charged while it runs");
    grpc_local_close(&nested);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static void on_chunk(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner;
    uint8_t *payload = grpc_call_send(call, message.size);
    if (!payload)
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, NULL);
    else if (message.size > 0)
        memcpy(payload, message.data, message.size);
}

static void on_chunks_end(void *owner, struct grpc_call *call)
{
    (void)owner;
    grpc_call_finish(call, GRPC_OK, NULL);
}

static const struct grpc_method methods[] = {
    { "/t.T/Big", false, on_big, NULL },
    { "/t.T/Echo", false, on_echo, NULL },
    { "/t.T/Hold", false, on_hold, NULL },
    { "/t.T/Outer", false, on_outer, NULL },
    { "/t.T/Pieces", true, on_chunk, on_chunks_end },
};

static void on_closed(void *owner)
{
    struct node *n = owner;
    n->closed = true;
}

static void node_open(struct node *n)
{
    *n = (struct node){ 0 };
    fake_net_init(&n->net);
    struct grpc_options o = {
        .io = &n->net.io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .owner = n,
        .connection_count_max = 4,
        .stream_count_max = 100,
        .message_bytes_max = 1 << 16,
        .call_count_max = CALLS_MAX,
        .header_bytes_max = 64 << 20,
        .request_bytes_max = 1 << 18,
        .response_bytes_max = 1 << 20,
        .connection_out_bytes_max = 1 << 18,
        .write_stall_ms = 5000,
        .keepalive_min_ms = 5000,
        .keepalive_interval_ms = 60 * 1000,
        .keepalive_timeout_ms = 20 * 1000,
    };
    cr_assert_eq(grpc_server_open(&n->server, &o), GRPC_SERVER_OK);
    struct io_addr any = { 0 };
    struct io_addr bound;
    cr_assert_eq(grpc_server_listen(n->server, &any, &bound), 0);
}

/* Runs the server until it is idle, without advancing the clock. */
static void node_turn(struct node *n)
{
    for (int i = 0; i < 8 && !n->closed; i++) {
        grpc_server_flush(n->server);
        if (!n->closed)
            fake_net_turn(&n->net);
    }
}

static void node_close(struct node *n)
{
    grpc_server_close(n->server, 0, on_closed, n);
    node_turn(n);
    cr_assert(n->closed);
    fake_net_done(&n->net);
}

static const struct grpc_counters *counters(const struct node *n)
{
    return grpc_server_counters(n->server);
}

static void node_advance(struct node *n, uint64_t ms)
{
    fake_net_advance(&n->net, ms);
    node_turn(n);
}

/* ---- a recorded session ---- */

struct recording {
    uint8_t bytes[SESSION_BYTES_MAX];
    size_t size;
    nghttp2_session *ng;
    struct slice message;
    bool stays_open; /* requests omit END_STREAM */
};

static ssize_t on_record(nghttp2_session *ng, const uint8_t *data, size_t size, int flags,
                         void *owner)
{
    (void)ng;
    (void)flags;
    struct recording *r = owner;
    cr_assert_leq(size, sizeof r->bytes - r->size);
    memcpy(r->bytes + r->size, data, size);
    r->size += size;
    return (ssize_t)size;
}

static ssize_t on_message(nghttp2_session *ng, int32_t id, uint8_t *to, size_t payload,
                          uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    (void)ng;
    (void)id;
    const struct recording *r = owner;
    struct slice *left = source->ptr;
    size_t take = left->size < payload ? left->size : payload;
    if (take > 0)
        memcpy(to, left->data, take);
    *left = slice_of(left->data + take, left->size - take);
    if (left->size == 0)
        *flags |= NGHTTP2_DATA_FLAG_EOF | (r->stays_open ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0U);
    return (ssize_t)take;
}

static void recording_open(struct recording *r)
{
    *r = (struct recording){ 0 };
    nghttp2_session_callbacks *cb;
    cr_assert_eq(nghttp2_session_callbacks_new(&cb), 0);
    nghttp2_session_callbacks_set_send_callback(cb, on_record);
    nghttp2_option *option;
    cr_assert_eq(nghttp2_option_new(&option), 0);
    nghttp2_option_set_max_send_header_block_length(option, 1 << 20);
    cr_assert_eq(nghttp2_session_client_new2(&r->ng, cb, r, option), 0);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(cb);
    cr_assert_eq(nghttp2_submit_settings(r->ng, NGHTTP2_FLAG_NONE, NULL, 0), 0);
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){ (uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                         strlen(value), NGHTTP2_NV_FLAG_NONE };
}

static int32_t record_call(struct recording *r, const char *path, struct slice messages)
{
    nghttp2_nv fields[] = {
        field(":method", "POST"),     field(":scheme", "http"),
        field(":authority", "t"),     field(":path", path),
        field("te", "trailers"),      field("content-type", "application/grpc"),
        field("grpc-timeout", "30S"), field("token", "abc.123"),
    };
    r->message = messages;
    nghttp2_data_provider provider = { { .ptr = &r->message }, on_message };
    int32_t id = nghttp2_submit_request(r->ng, NULL, fields, sizeof fields / sizeof fields[0],
                                        &provider, NULL);
    cr_assert_gt(id, 0);
    cr_assert_eq(nghttp2_session_send(r->ng), 0);
    return id;
}

/* Records a session with a sample of everything that clients send. */
static void record_all(struct recording *r)
{
    static uint8_t large[5 + 2000];
    static uint8_t chunks[3 * (5 + 50)];
    uint8_t small[32];
    struct slice text = slice_of_text("sixteen bytes...");
    size_t small_size = h2_message(small, 0, text);
    h2_message(large, 0, slice_of(large + 5, 2000));
    for (size_t i = 0; i < 3; i++)
        h2_message(chunks + i * 55, 0, slice_of(large, 50));
    recording_open(r);
    record_call(r, "/t.T/Echo", slice_of(small, small_size));
    record_call(r, "/t.T/Pieces", slice_of(chunks, sizeof chunks));
    int32_t held = record_call(r, "/t.T/Hold", slice_of(small, small_size));
    record_call(r, "/t.T/Echo", slice_of(large, sizeof large));
    cr_assert_eq(nghttp2_submit_ping(r->ng, NGHTTP2_FLAG_NONE, NULL), 0);
    cr_assert_eq(nghttp2_submit_rst_stream(r->ng, NGHTTP2_FLAG_NONE, held, NGHTTP2_CANCEL), 0);
    record_call(r, "/t.T/None", slice_of(small, small_size));
    record_call(r, "/t.T/Hold", slice_of(small, small_size));
    nghttp2_session_del(r->ng);
}

/* ---- timeouts ---- */

Test(grpc_fault, handshakes_time_out_after_ten_seconds)
{
    struct node n;
    node_open(&n);
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    int silent = fake_net_connect(&n.net);
    int half = fake_net_connect(&n.net);
    int preface_only = fake_net_connect(&n.net);
    int established = fake_net_connect(&n.net);
    cr_assert_geq(established, 0);
    fake_net_deliver(&n.net, half, slice_of(preface, 20));
    fake_net_deliver(&n.net, preface_only, slice_of(preface, sizeof preface - 1));
    struct recording r;
    recording_open(&r);
    cr_assert_eq(nghttp2_session_send(r.ng), 0);
    nghttp2_session_del(r.ng);
    fake_net_deliver(&n.net, established, slice_of(r.bytes, r.size));
    node_turn(&n);
    node_advance(&n, CONN_HANDSHAKE_MS - 1);
    cr_assert_eq(counters(&n)->connections.open, 4);
    node_advance(&n, 1);
    cr_assert_eq(counters(&n)->connections.open, 1);
    cr_assert_eq(counters(&n)->connections.timed_out, 3);
    cr_assert_not(n.net.streams[silent].open);
    cr_assert(n.net.streams[established].open);
    node_close(&n);
}

Test(grpc_fault, idle_sessions_stay_open_while_they_ack_pings)
{
    struct node n;
    node_open(&n);
    struct recording r;
    recording_open(&r);
    cr_assert_eq(nghttp2_session_send(r.ng), 0);
    nghttp2_session_del(r.ng);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    static const uint8_t pong[17] = { 0, 0, 8, 6, 1 };
    for (int i = 0; i < 10; i++) {
        size_t before = n.net.streams[fd].out_size;
        node_advance(&n, 60 * 1000);
        cr_assert_eq(n.net.streams[fd].out_size, before + 17, "a ping");
        node_advance(&n, 15 * 1000);
        fake_net_deliver(&n.net, fd, slice_of(pong, sizeof pong));
        node_turn(&n);
    }
    node_advance(&n, 60 * 1000);
    node_advance(&n, 19999);
    cr_assert(n.net.streams[fd].open);
    node_advance(&n, 1);
    cr_assert_not(n.net.streams[fd].open);
    cr_assert_eq(counters(&n)->connections.timed_out, 1);
    node_close(&n);
}

/* The GOAWAY does not cover the new stream, so the client treats the request as unprocessed and
 * retries it on another member. Executing it here as well would apply it twice. */
Test(grpc_fault, no_call_starts_after_the_final_goaway)
{
    struct node n;
    node_open(&n);
    struct recording r;
    recording_open(&r);
    record_call(&r, "/t.T/Hold", slice_of("\0\0\0\0", 5));
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    grpc_server_close(n.server, 1000, on_closed, &n);
    r.size = 0;
    record_call(&r, "/t.T/Hold", slice_of("\0\0\0\0", 5));
    nghttp2_session_del(r.ng);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    cr_assert_eq(counters(&n)->calls_refused, 1);
    node_turn(&n);
    node_advance(&n, 2000);
    cr_assert(n.closed);
    cr_assert_eq(n.cancels, 1, "only the first call was accepted");
    fake_net_done(&n.net);
}

/* Otherwise the outer call could be refused for lack of memory in the middle of its handler. */
Test(grpc_fault, nested_call_does_not_affect_the_outer_call)
{
    struct node n;
    node_open(&n);
    struct recording r;
    recording_open(&r);
    record_call(&r, "/t.T/Outer", slice_of("\0\0\0\0\3abc", 8));
    nghttp2_session_del(r.ng);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    cr_expect_eq(grpc_server_method_counters(n.server)[3].finished[GRPC_OK], 1);
    node_close(&n);
}

/* Returns the number of requests that the server read. The one left in `r` was not read. */
static size_t calls_until_paused(struct node *n, struct recording *r, int fd)
{
    n->net.holds_sends = true;
    for (size_t taken = 0; taken < 50; taken++) {
        r->size = 0;
        record_call(r, "/t.T/Big", slice_of("\0\0\0\0", 5));
        if (!fake_net_deliver(&n->net, fd, slice_of(r->bytes, r->size)))
            return taken;
        node_turn(n);
    }
    cr_assert(false, "reading never paused");
    return 0;
}

/* Connects a client with large windows and sends requests until the server stops reading. */
static size_t big_calls(struct node *n, struct recording *r, int *ret_fd)
{
    node_open(n);
    recording_open(r);
    nghttp2_settings_entry wide = { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 1 << 24 };
    cr_assert_eq(nghttp2_submit_settings(r->ng, NGHTTP2_FLAG_NONE, &wide, 1), 0);
    cr_assert_eq(nghttp2_session_set_local_window_size(r->ng, NGHTTP2_FLAG_NONE, 0, 1 << 24), 0);
    cr_assert_eq(nghttp2_session_send(r->ng), 0);
    *ret_fd = fake_net_connect(&n->net);
    fake_net_deliver(&n->net, *ret_fd, slice_of(r->bytes, r->size));
    node_turn(n);
    return calls_until_paused(n, r, *ret_fd);
}

/* The socket accepts everything, but the client's flow-control windows are exhausted. */
Test(grpc_fault, small_responses_are_limited_too)
{
    struct node n;
    node_open(&n);
    static struct recording r;
    /* A 16005-byte frame that holds a 16000-byte message. */
    static uint8_t chunk[9 + 5 + 16000] = "\0\x3e\x85\0\0\0\0\0\1\0\0\0\x3e\x80";
    recording_open(&r);
    r.stays_open = true;
    record_call(&r, "/t.T/Pieces", slice_of("\0\0\0\0", 5));
    nghttp2_session_del(r.ng);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    for (int i = 0; i < 200; i++) {
        cr_assert(fake_net_deliver(&n.net, fd, slice_of(chunk, sizeof chunk)));
        node_turn(&n);
        cr_assert_leq(grpc_server_usage(n.server).response_bytes, 1 << 20);
    }
    cr_expect_eq(counters(&n)->responses_refused, 1);
    node_close(&n);
}

/* Streams over the limit are reset, and those resets queue up too. */
Test(grpc_fault, reading_pauses_while_too_many_resets_are_queued)
{
    struct node n;
    node_open(&n);
    n.net.holds_sends = true;
    struct recording r;
    recording_open(&r);
    cr_assert_eq(nghttp2_session_send(r.ng), 0);
    nghttp2_session_del(r.ng);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    uint32_t id = 1;
    for (bool is_read = true; is_read; id += 2) {
        uint8_t headers[] = { 0, 0, 1, 1, 5, 0, 0, (uint8_t)(id >> 8), (uint8_t)id, 0x82 };
        cr_assert_lt(id, 10000, "reading never paused");
        is_read = fake_net_deliver(&n.net, fd, slice_of(headers, sizeof headers));
        node_turn(&n);
    }
    node_close(&n);
}

/* The socket is blocked: reading pauses once too much is queued, then the stall timeout fires. */
Test(grpc_fault, reading_pauses_while_nothing_can_be_sent)
{
    struct node n;
    static struct recording r;
    int fd;
    size_t taken = big_calls(&n, &r, &fd);
    nghttp2_session_del(r.ng);
    /* The first response is in flight, and those queued after it just exceed 256 KiB. */
    cr_assert_eq(taken, 1 + (1 << 18) / BIG_BYTES + 1, "%zu", taken);
    node_advance(&n, 4999);
    cr_assert_eq(counters(&n)->connections.stalled, 0);
    node_advance(&n, 1);
    cr_assert_eq(counters(&n)->connections.stalled, 1);
    cr_assert_eq(counters(&n)->connections.open, 0);
    node_close(&n);
}

/* Reading resumes when the socket drains. */
Test(grpc_fault, reading_resumes)
{
    struct node n;
    static struct recording r;
    int fd;
    size_t taken = big_calls(&n, &r, &fd);
    for (int round = 0; round < 3; round++) {
        n.net.holds_sends = false;
        node_turn(&n);
        node_turn(&n);
        cr_assert_eq(counters(&n)->calls_open, 0);
        cr_assert(fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size)), "the unread request");
        node_turn(&n);
        taken += 1 + calls_until_paused(&n, &r, fd);
    }
    n.net.holds_sends = false;
    node_turn(&n);
    node_turn(&n);
    nghttp2_session_del(r.ng);
    cr_assert_eq(counters(&n)->calls_refused, 0);
    cr_assert_gt(n.net.streams[fd].out_size, taken * BIG_BYTES);
    cr_assert_lt(n.net.streams[fd].out_size, taken * (BIG_BYTES + 200) + 1000);
    cr_assert_eq(counters(&n)->connections.stalled, 0);
    node_close(&n);
}

/* A client is not stalled while any data gets through, however small its windows are. */
Test(grpc_fault, a_slow_client_is_not_stalled)
{
    struct node n;
    node_open(&n);
    static struct recording r;
    recording_open(&r);
    for (int i = 0; i < 3; i++)
        record_call(&r, "/t.T/Big", slice_of("\0\0\0\0", 5));
    nghttp2_session_del(r.ng);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    static const uint8_t more[13] = { 0, 0, 4, NGHTTP2_WINDOW_UPDATE, 0, 0, 0, 0, 0, 0, 0, 0, 50 };
    for (int i = 0; i < 6; i++) {
        node_advance(&n, 4000);
        size_t before = n.net.streams[fd].out_size;
        cr_assert(fake_net_deliver(&n.net, fd, slice_of(more, sizeof more)), "round %d", i);
        node_turn(&n);
        cr_assert_gt(n.net.streams[fd].out_size, before);
    }
    node_advance(&n, 4999);
    cr_assert_eq(counters(&n)->connections.stalled, 0);
    node_advance(&n, 1);
    cr_assert_eq(counters(&n)->connections.stalled, 1);
    node_close(&n);
}

/* END_STREAM arrives in a later read, after the message's receive buffer has been freed. */
Test(grpc_fault, a_complete_message_outlives_its_receive_buffer)
{
    struct node n;
    node_open(&n);
    static struct recording r;
    recording_open(&r);
    uint8_t message[32];
    struct slice text = slice_of_text("sixteen bytes...");
    size_t size = h2_message(message, 0, text);
    record_call(&r, "/t.T/Echo", slice_of(message, size));
    nghttp2_session_del(r.ng);
    uint8_t *data_frame = r.bytes + r.size - size - 9;
    cr_assert_eq(data_frame[4], NGHTTP2_FLAG_END_STREAM);
    data_frame[4] = 0;
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    static const uint8_t end[9] = { 0, 0, 0, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, 0, 0, 0, 1 };
    fake_net_deliver(&n.net, fd, slice_of(end, sizeof end));
    node_turn(&n);
    const struct fake_stream *s = &n.net.streams[fd];
    cr_assert(memmem(s->out, s->out_size, text.data, text.size), "the echo");
    cr_assert_eq(counters(&n)->calls_open, 0);
    node_close(&n);
}

/* ---- failed I/O ---- */

Test(grpc_fault, any_io_failure_is_cleaned_up)
{
    static struct recording r;
    record_all(&r);
    bool survived = false;
    for (uint64_t at = 1; !survived; at++) {
        struct node n;
        node_open(&n);
        n.net.fail_at = at;
        int fd = fake_net_connect(&n.net);
        if (fd >= 0)
            fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
        node_turn(&n);
        survived = n.net.fail_at != 0; /* the fault was never reached */
        n.net.fail_at = 0;
        if (fd >= 0)
            fake_net_eof(&n.net, fd);
        node_turn(&n);
        cr_assert_eq(counters(&n)->connections.open, 0, "operation %lu", (unsigned long)at);
        cr_assert_eq(counters(&n)->calls_open, 0, "operation %lu", (unsigned long)at);
        node_close(&n);
    }
}

/* ---- corrupted input ---- */

static size_t session_corrupt(struct prng *p, const struct recording *r, uint8_t *bytes)
{
    size_t size = r->size;
    memcpy(bytes, r->bytes, size);
    uint64_t flips = 1 + prng_below(p, 6);
    for (uint64_t i = 0; i < flips; i++)
        bytes[prng_below(p, size)] ^= (uint8_t)(1u << prng_below(p, 8));
    if (prng_below(p, 4) == 0)
        size = (size_t)prng_below(p, size);
    return size;
}

static void session_feed(struct node *n, struct prng *p, struct slice bytes)
{
    int fd = fake_net_connect(&n->net);
    cr_assert_geq(fd, 0);
    bool reading = true;
    while (bytes.size > 0 && reading) {
        size_t chunk = 1 + (size_t)prng_below(p, prng_below(p, 2) ? 64 : 16384);
        if (chunk > bytes.size)
            chunk = bytes.size;
        reading = fake_net_deliver(&n->net, fd, slice_of(bytes.data, chunk));
        bytes = slice_of(bytes.data + chunk, bytes.size - chunk);
        if (prng_below(p, 3) == 0)
            node_turn(n);
    }
    node_turn(n);
    if (n->net.streams[fd].open)
        fake_net_eof(&n->net, fd);
    node_turn(n);
    node_advance(n, CONN_LINGER_MS);
}

Test(grpc_fault, uncorrupted_session_succeeds)
{
    static struct recording r;
    record_all(&r);
    struct node n;
    node_open(&n);
    struct prng p = prng_seeded(1);
    session_feed(&n, &p, slice_of(r.bytes, r.size));
    cr_assert_eq(counters(&n)->connections.protocol_errors, 0);
    cr_assert_eq(counters(&n)->calls_started, 6);
    cr_assert_eq(counters(&n)->calls_cancelled, 2);
    cr_assert_eq(n.cancels, 2);
    node_close(&n);
}

Test(grpc_fault, corrupted_sessions, .timeout = 600)
{
    static struct recording r;
    static uint8_t bytes[SESSION_BYTES_MAX];
    record_all(&r);
    struct node n;
    node_open(&n);
    for (uint64_t seed = 1; seed <= CORRUPT_SESSIONS; seed++) {
        struct prng p = prng_seeded(seed);
        size_t size = session_corrupt(&p, &r, bytes);
        session_feed(&n, &p, slice_of(bytes, size));
        cr_assert_eq(counters(&n)->connections.open, 0, "seed %lu", (unsigned long)seed);
        cr_assert_eq(counters(&n)->calls_open, 0, "seed %lu", (unsigned long)seed);
    }
    const struct grpc_counters *c = counters(&n);
    cr_assert_eq(c->connections.accepted, CORRUPT_SESSIONS);
    cr_assert_gt(c->connections.protocol_errors, CORRUPT_SESSIONS / 10,
                 "corruption reaches the parsers");
    cr_assert_gt(c->calls_started, CORRUPT_SESSIONS / 10);
    node_close(&n);
}

/* ---- fairness between clients ---- */

/* Connects a client that starts `count` calls but never completes their messages. */
static int begin_calls(struct node *n, struct recording *r, int count)
{
    static const uint8_t part[] = { 0, 0, 0, 1, 0, 'x' };
    recording_open(r);
    r->stays_open = true;
    for (int i = 0; i < count; i++)
        record_call(r, "/t.T/Hold", slice_of(part, sizeof part));
    nghttp2_session_del(r->ng);
    int fd = fake_net_connect(&n->net);
    cr_assert_geq(fd, 0);
    fake_net_deliver(&n->net, fd, slice_of(r->bytes, r->size));
    node_turn(n);
    return fd;
}

Test(grpc_fault, open_calls_are_shared_between_connections)
{
    static struct recording r;
    struct node n;
    node_open(&n);
    /* A connection gets half of its principal's share of the users' pool. */
    enum { SHARE = ((CALLS_MAX - CALLS_MAX / 16) * 8 + 7) / 9 / 2 };
    begin_calls(&n, &r, CALLS_MAX);
    cr_assert_eq(counters(&n)->calls_open, SHARE);
    cr_assert_eq(counters(&n)->calls_refused, CALLS_MAX - SHARE);
    begin_calls(&n, &r, 5);
    cr_assert_eq(counters(&n)->calls_open, SHARE + 5, "another connection is still served");
    node_close(&n);
}

Test(grpc_fault, stalled_request_is_cancelled)
{
    static struct recording r;
    struct node n;
    node_open(&n);
    begin_calls(&n, &r, 3);
    node_advance(&n, 9000);
    cr_assert_eq(counters(&n)->calls_stalled, 0);
    node_advance(&n, 1000);
    cr_assert_eq(counters(&n)->calls_stalled, 3);
    cr_assert_eq(counters(&n)->calls_open, 0);
    cr_assert_eq(counters(&n)->connections.open, 1, "the connection stays open");
    node_close(&n);
}

/* An HPACK bomb: each byte refers to a 3 KB field in the header table. */
Test(grpc_fault, hpack_bomb_closes_the_connection)
{
    static struct recording r;
    static char value[2900];
    struct node n;
    memset(value, 'v', sizeof value - 1);
    recording_open(&r);
    nghttp2_nv fields[100] = { field(":method", "POST"), field(":scheme", "http"),
                               field(":path", "/t.T/Echo") };
    for (size_t i = 3; i < 100; i++)
        fields[i] = field("bomb", value);
    cr_assert_gt(nghttp2_submit_request(r.ng, NULL, fields, 100, NULL, NULL), 0);
    cr_assert_eq(nghttp2_session_send(r.ng), 0);
    cr_assert_lt(r.size, 6000);
    nghttp2_session_del(r.ng);
    node_open(&n);
    int fd = fake_net_connect(&n.net);
    fake_net_deliver(&n.net, fd, slice_of(r.bytes, r.size));
    node_turn(&n);
    cr_assert_eq(counters(&n)->connections.protocol_errors, 1);
    cr_assert_eq(counters(&n)->connections.open, 0);
    node_close(&n);
}

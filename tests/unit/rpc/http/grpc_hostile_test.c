/* Resource exhaustion attacks, built from hand-written frames. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "rpc/http/grpc_internal.h"
#include "tests/support/fake_net.h"

enum { MESSAGE_BYTES = 1 << 18, FRAME_BYTES = 16384, CALLS_MAX = 200 };

/* HPACK for POST, http, the path and the content type. */
#define FIELDS(method) "\x83\x86\x04\x04/t/" method "\x0f\x10\020application/grpc"
#define BYTES(text)    slice_of(text, sizeof(text) - 1)
#define EMPTY          BYTES("\0\0\0\0\0")

struct client {
    int fd;
    uint32_t stream; /* the latest stream ID */
};

static struct fake_net net;
static struct grpc_server *server;
static const struct grpc_counters *counters;
static int served;
static size_t block_bytes = MESSAGE_BYTES;
static uint64_t rest_bytes; /* announced, but never sent */

static void on_big(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner, (void)message;
    uint8_t *block = calloc(1, GRPC_BLOCK_BYTES_BEFORE + block_bytes);
    bool is_sent = grpc_call_send_block(call, block, block_bytes, rest_bytes);
    served += is_sent;
    grpc_call_finish(call, is_sent && rest_bytes == 0 ? GRPC_OK : GRPC_RESOURCE_EXHAUSTED, NULL);
}

static void on_immediate(void *owner, struct grpc_call *call, struct slice message)
{
    if (arena_alloc(grpc_call_arena(call), MESSAGE_BYTES))
        on_big(owner, call, message);
    else
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, NULL);
}

static void on_decoded(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner, (void)message;
    served += arena_alloc(grpc_call_arena(call), MESSAGE_BYTES) != NULL;
}

static void on_message(void *owner, struct grpc_call *call, struct slice message)
{
    (void)owner, (void)call, (void)message;
    served++;
}

static void on_unary(void *owner, struct grpc_call *call, struct slice message)
{
    on_message(owner, call, message);
    grpc_call_finish(call, GRPC_OK, NULL);
}

static const struct grpc_method methods[] = {
    { "/t/A", false, on_immediate, NULL }, { "/t/B", false, on_big, NULL },
    { "/t/D", false, on_decoded, NULL },   { "/t/P", true, on_message, NULL },
    { "/t/U", false, on_unary, NULL },
};

static void advance(uint64_t ms)
{
    fake_net_advance(&net, ms);
    for (int i = 0; i < 4 && server; i++) {
        grpc_server_flush(server);
        fake_net_turn(&net);
    }
}

static void setup(void)
{
    fake_net_init(&net);
    struct grpc_options o = {
        .io = &net.io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .connection_count_max = 8,
        .stream_count_max = CALLS_MAX,
        .call_count_max = CALLS_MAX,
        .message_bytes_max = MESSAGE_BYTES,
        .header_bytes_max = 64 << 20,
        .request_bytes_max = 5 * MESSAGE_BYTES, /* one connection gets five twelfths */
        .response_bytes_max = 16 * MESSAGE_BYTES,
        .connection_out_bytes_max = MESSAGE_BYTES,
        .write_stall_ms = 5000,
    };
    struct io_addr bound;
    cr_assert_eq(grpc_server_open(&server, &o), GRPC_SERVER_OK);
    cr_assert_eq(grpc_server_listen(server, &(struct io_addr){ 0 }, &bound), 0);
    counters = grpc_server_counters(server);
}

static void on_closed(void *owner)
{
    (void)owner;
    server = NULL;
}

static void teardown(void)
{
    grpc_server_close(server, 0, on_closed, NULL);
    advance(0);
    fake_net_done(&net);
}

TestSuite(grpc_hostile, .init = setup, .fini = teardown);

static struct client client_open(void)
{
    struct client c = { .fd = fake_net_connect(&net) };
    fake_net_deliver(&net, c.fd, BYTES(NGHTTP2_CLIENT_MAGIC "\0\0\0\4\0\0\0\0\0"));
    advance(0);
    return c;
}

static void send_frame(const struct client *c, uint8_t type, uint8_t flags, struct slice payload)
{
    uint8_t frame[9 + FRAME_BYTES];
    put_be32(frame, (uint32_t)payload.size << 8 | type);
    frame[4] = flags;
    put_be32(frame + 5, c->stream);
    memcpy(frame + 9, payload.data, payload.size);
    fake_net_deliver(&net, c->fd, slice_of(frame, 9 + payload.size));
    advance(0);
}

static void begin(struct client *c, struct slice fields)
{
    c->stream += c->stream == 0 ? 1 : 2;
    send_frame(c, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, fields);
}

static void request(struct client *c, struct slice fields, struct slice body)
{
    begin(c, fields);
    send_frame(c, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, body);
}

Test(grpc_hostile, unread_responses_do_not_starve_other_connections)
{
    struct client greedy = client_open();
    struct client other = client_open();
    for (int i = 0; i < 20; i++)
        request(&greedy, BYTES(FIELDS("B")), EMPTY);
    cr_assert_gt(counters->responses_refused, 0);
    served = 0;
    request(&other, BYTES(FIELDS("B")), EMPTY);
    cr_assert_eq(served, 1);
}

Test(grpc_hostile, small_unread_blocks_have_the_same_limit)
{
    struct client c = client_open();
    block_bytes = 60000;
    for (int i = 0; i < 100; i++)
        request(&c, BYTES(FIELDS("B")), EMPTY);
    struct grpc_usage usage = grpc_server_usage(server);
    cr_assert_lt(usage.response_bytes, usage.response_bytes_max - MESSAGE_BYTES);
}

Test(grpc_hostile, a_message_in_parts_is_limited_by_grpc_and_not_by_memory)
{
    struct client c = client_open();
    block_bytes = 100;
    rest_bytes = INT32_MAX - block_bytes;
    request(&c, BYTES(FIELDS("B")), EMPTY);
    cr_assert_eq(served, 1);
    rest_bytes++;
    request(&c, BYTES(FIELDS("B")), EMPTY);
    cr_assert_eq(served, 1);
    cr_assert_eq(counters->responses_refused, 1);
}

/* Returns the arena size of the first connection's latest call. */
static size_t newest_arena_bytes(void)
{
    const struct http2 *session = LIST_ENTRY(server->conns.all.next, struct conn, link)->session;
    return grpc_call_arena((struct grpc_call *)session->current)->total_bytes;
}

Test(grpc_hostile, an_unread_response_does_not_retain_its_request)
{
    struct client c = client_open();
    net.holds_sends = true;
    request(&c, BYTES(FIELDS("A")), EMPTY);
    cr_assert_eq(served, 1);
    cr_assert_eq(newest_arena_bytes(), 0);
    budget_set_limit(grpc_server_budget(server), BUDGET_REQUEST_BYTES,
                     (struct budget_limit){ 1, 1 });
    request(&c, BYTES(FIELDS("A")), EMPTY);
    cr_assert_eq(counters->calls_refused, 1);
    cr_assert_eq(newest_arena_bytes(), 0);
}

Test(grpc_hostile, an_arena_is_charged_whenever_it_grows)
{
    struct client c = client_open();
    request(&c, BYTES(FIELDS("D")), EMPTY);
    const struct http2 *session = LIST_ENTRY(server->conns.all.next, struct conn, link)->session;
    struct grpc_call *call = (struct grpc_call *)session->current;
    uint64_t before = grpc_server_usage(server).request_bytes;
    grpc_call_arena(call)->bytes_max = grpc_call_arena(call)->total_bytes + 4096;
    cr_assert(arena_alloc(grpc_call_arena(call), 1));
    cr_assert_gt(grpc_server_usage(server).request_bytes, before);
    cr_assert_not(grpc_call_is_over_budget(call));
    grpc_call_arena(call)->bytes_max = SIZE_MAX;
    cr_assert_null(
        arena_alloc(grpc_call_arena(call), 2 * grpc_server_usage(server).request_bytes_max));
    cr_assert(grpc_call_is_over_budget(call));
}

Test(grpc_hostile, the_unused_space_of_an_arena_is_small_and_charged)
{
    struct client c = client_open();
    request(&c, BYTES(FIELDS("D")), EMPTY);
    const struct http2 *session = LIST_ENTRY(server->conns.all.next, struct conn, link)->session;
    struct arena *arena = grpc_call_arena((struct grpc_call *)session->current);
    for (size_t used = MESSAGE_BYTES; used < MESSAGE_BYTES * 3 / 2; used += 1024) {
        cr_assert(arena_alloc(arena, 1024));
        cr_assert_eq(grpc_server_usage(server).request_bytes, arena->total_bytes);
        cr_assert_lt(arena->total_bytes, used + used / 8);
    }
}

/* ---- headers ---- */

#define TOKEN      "\xbe" /* the newest field of the header table */
#define TEN_TOKENS TOKEN TOKEN TOKEN TOKEN TOKEN TOKEN TOKEN TOKEN TOKEN TOKEN
#define NEW_TOKEN  FIELDS("U") "\x40\x05token\x7f\xa1\x1e" /* 4,000 bytes follow */

static struct client client_with_token(void)
{
    struct client c = client_open();
    uint8_t fields[sizeof NEW_TOKEN - 1 + 4000] = NEW_TOKEN;
    memset(fields + sizeof NEW_TOKEN - 1, 't', 4000);
    request(&c, slice_of(fields, sizeof fields), EMPTY);
    cr_assert_eq(served, 1);
    return c;
}

Test(grpc_hostile, a_large_token_may_be_used_at_any_rate)
{
    struct client c = client_with_token();
    for (int i = 1; i < 5000; i++)
        request(&c, BYTES(FIELDS("U") TOKEN), EMPTY);
    cr_assert_eq(served, 5000);
}

Test(grpc_hostile, repeated_oversized_header_lists_close_the_connection)
{
    struct client c = client_with_token();
    for (int i = 0; i <= HTTP2_OVERSIZED_LISTS_MAX; i++) {
        cr_assert_eq(counters->connections.protocol_errors, 0);
        begin(&c, BYTES(FIELDS("U") TEN_TOKENS));
    }
    cr_assert_eq(counters->connections.protocol_errors, 1);
}

Test(grpc_hostile, headers_of_a_refused_stream_count_toward_the_limit)
{
    struct client c = client_with_token();
    while (counters->calls_refused == 0)
        begin(&c, BYTES(FIELDS("U")));
    begin(&c, BYTES(FIELDS("U") TEN_TOKENS TEN_TOKENS));
    cr_assert_eq(counters->connections.protocol_errors, 1);
}

Test(grpc_hostile, a_call_refused_for_its_metadata_releases_it)
{
    struct client c = client_with_token();
    net.holds_sends = true;
    budget_set_limit(grpc_server_budget(server), BUDGET_HEADER_BYTES,
                     (struct budget_limit){ 1, 1 });
    for (int i = 0; i < 2; i++)
        begin(&c, BYTES(FIELDS("U") TOKEN));
    cr_assert_eq(counters->calls_refused, 2);
    cr_assert_eq(counters->calls_open, 1, "the second refusal is still queued");
    cr_assert_eq(newest_arena_bytes(), 0);
}

Test(grpc_hostile, a_malformed_call_does_not_keep_its_metadata)
{
    struct client c = client_with_token();
    net.holds_sends = true;
    for (int i = 0; i < 2; i++)
        begin(&c, BYTES(FIELDS("U") TOKEN "\x83"));
    cr_assert_eq(counters->calls_open, 1, "the second reset is still queued");
    cr_assert_eq(newest_arena_bytes(), 0);
}

/* ---- messages ---- */

static uint8_t zeros[MESSAGE_BYTES];

static void send_slowly(const struct client *c, struct slice chunk)
{
    for (int i = 0; i < 3; i++) {
        advance(GRPC_UPLOAD_STALL_MS - 1000);
        send_frame(c, NGHTTP2_DATA, 0, chunk);
    }
}

Test(grpc_hostile, trickled_bytes_do_not_count_as_progress)
{
    struct client c = client_open();
    begin(&c, BYTES(FIELDS("U")));
    send_frame(&c, NGHTTP2_DATA, 0, BYTES("\0\0\1\0\0"));
    send_slowly(&c, slice_of(zeros, GRPC_PROGRESS_BYTES));
    cr_assert_eq(counters->calls_stalled, 0);
    send_slowly(&c, slice_of(zeros, 1));
    cr_assert_eq(counters->calls_stalled, 1);
}

Test(grpc_hostile, a_small_stream_message_counts_as_progress)
{
    struct client c = client_open();
    begin(&c, BYTES(FIELDS("P")));
    send_frame(&c, NGHTTP2_DATA, 0, slice_of(zeros, 1));
    send_slowly(&c, EMPTY); /* each completes one message and starts the next */
    cr_assert_eq(served, 3);
    cr_assert_eq(counters->calls_stalled, 0);
}

Test(grpc_hostile, an_idle_stream_does_not_keep_the_buffer_of_its_last_message)
{
    struct client c = client_open();
    begin(&c, BYTES(FIELDS("P")));
    send_frame(&c, NGHTTP2_DATA, 0, BYTES("\0\0\0\x10\0"));
    send_frame(&c, NGHTTP2_DATA, 0, slice_of(zeros, 0x1000));
    cr_assert_eq(served, 1);
    const struct http2 *session = LIST_ENTRY(server->conns.all.next, struct conn, link)->session;
    cr_assert_eq(((struct grpc_call *)session->current)->in.capacity, 0);
}

Test(grpc_hostile, a_request_is_charged_for_its_decoded_size)
{
    struct client c = client_open();
    for (int i = 0; i < 3; i++)
        request(&c, BYTES(FIELDS("D")), EMPTY);
    cr_assert_eq(served, 2);
    cr_assert_eq(counters->calls_refused, 1);
    fake_net_eof(&net, c.fd);
    advance(0);
    cr_assert_eq(grpc_server_usage(server).request_bytes, 0);
}

/* A clock on which each served request takes one second. */
static uint64_t slow_now_us(struct io *io)
{
    (void)io;
    return (uint64_t)served * 1000000;
}

Test(grpc_hostile, buffered_requests_that_complete_together_are_spread_over_turns)
{
    enum { REQUESTS = 8, BYTES_EACH = 4000 };
    static struct io_ops ops;
    static uint8_t body[GRPC_PREFIX_BYTES + BYTES_EACH];
    uint8_t ends[REQUESTS][HTTP2_FRAME_HEAD_BYTES] = { 0 };
    ops = *net.io.ops;
    ops.now_us = slow_now_us;
    net.io.ops = &ops;
    put_be32(body + 1, BYTES_EACH);
    struct client c = client_open();
    for (uint8_t i = 0; i < REQUESTS; i++) {
        begin(&c, BYTES(FIELDS("U")));
        send_frame(&c, NGHTTP2_DATA, 0, slice_of(body, sizeof body));
        ends[i][4] = NGHTTP2_FLAG_END_STREAM;
        ends[i][8] = (uint8_t)(2 * i + 1);
    }
    cr_assert(fake_net_deliver(&net, c.fd, slice_of(ends, sizeof ends)));
    cr_assert_eq(served, 1);
    for (int i = 1; i < REQUESTS; i++)
        advance(0);
    cr_assert_eq(served, REQUESTS);
}

/* Sends the frames in one read. Each of their `count` messages exceeds the time limit of a turn. */
static void expect_one_message_at_a_time(int fd, struct slice frames, int count)
{
    static struct io_ops ops;
    ops = *net.io.ops;
    ops.now_us = slow_now_us;
    net.io.ops = &ops;
    cr_assert(fake_net_deliver(&net, fd, frames));
    cr_assert_eq(served, 1);
    for (int i = 1; i < count; i++)
        advance(0);
    cr_assert_eq(served, count);
}

Test(grpc_hostile, time_is_checked_between_the_messages_of_a_frame)
{
    struct client c = client_open();
    begin(&c, BYTES(FIELDS("P")));
    expect_one_message_at_a_time(c.fd,
                                 BYTES("\0\0\x16\0\0\0\0\0\1"
                                       "\0\0\0\0\0"
                                       "\0\0\0\0\0"
                                       "\0\0\0\0\2hi"
                                       "\0\0\0\0\0"),
                                 4);
}

Test(grpc_hostile, time_is_checked_between_small_requests)
{
#define REQUEST(id) "\0\0\x1b\1\4\0\0\0" id FIELDS("U") "\0\0\5\0\1\0\0\0" id "\0\0\0\0\0"
    struct client c = client_open();
    begin(&c, BYTES(FIELDS("P"))); /* identifies the connection */
    expect_one_message_at_a_time(c.fd, BYTES(REQUEST("\3") REQUEST("\5") REQUEST("\7")), 3);
}

/* ---- anonymous callers ---- */

static enum budget_tier identify_anonymous(void *owner, struct grpc_metadata *metadata,
                                           const char *cert_name, struct slice *ret_name)
{
    (void)owner, (void)metadata, (void)cert_name, (void)ret_name;
    return BUDGET_ANONYMOUS;
}

Test(grpc_hostile, an_anonymous_call_has_a_deadline)
{
    server->options.identify = identify_anonymous;
    struct client c = client_open();
    request(&c, BYTES(FIELDS("P")), EMPTY);
    advance(GRPC_ANONYMOUS_CALL_MS - 1);
    cr_assert_eq(counters->calls_open, 1);
    advance(1);
    cr_assert_eq(counters->calls_anonymous, 1);
    cr_assert_eq(counters->calls_open, 0);
}

/* The response is still unsent, as with a full socket, so the stream stays open. */
Test(grpc_hostile, a_call_that_times_out_within_its_headers_ends_only_once)
{
    struct client c = client_open();
    c.stream = 1;
    send_frame(&c, NGHTTP2_HEADERS, 0, BYTES(FIELDS("X") "\0\x0cgrpc-timeout\0021m"));
    fake_net_advance(&net, 1);
    send_frame(&c, NGHTTP2_CONTINUATION, NGHTTP2_FLAG_END_HEADERS, BYTES(""));
    cr_assert_eq(counters->calls_open, 0);
    request(&c, BYTES(FIELDS("U")), EMPTY);
    cr_assert_eq(served, 1);
}

Test(grpc_hostile, anonymous_overload_evicts_only_the_heaviest_connection)
{
    server->options.identify = identify_anonymous;
    budget_set_limit(grpc_server_budget(server), BUDGET_CALLS, (struct budget_limit){ 100, 20 });
    struct client heavy = client_open();
    for (int i = 0; i < 6; i++)
        request(&heavy, BYTES(FIELDS("P")), EMPTY);
    for (int i = 0; i < 5; i++) {
        struct client light = client_open();
        request(&light, BYTES(FIELDS("P")), EMPTY);
    }
    cr_assert_eq(counters->connections.evicted, 1);
    cr_assert_eq(counters->calls_refused, 0);
    cr_assert_eq(counters->calls_open, 5);
}

/* ---- auth state changes ---- */

static enum budget_tier ann_tier;

static enum budget_tier ann(void *owner, struct grpc_metadata *metadata, const char *cert_name,
                            struct slice *ret_name)
{
    (void)owner, (void)metadata, (void)cert_name;
    *ret_name = BYTES("ann");
    return ann_tier;
}

static enum budget_tier login_tier(void *owner, struct slice user)
{
    (void)owner, (void)user;
    return ann_tier;
}

static enum budget_tier tier_after_change(enum budget_tier tier)
{
    ann_tier = tier;
    grpc_server_reassign(server, login_tier);
    struct conn *c = LIST_ENTRY(server->conns.all.next, struct conn, link);
    return conn_account(c)->principal->identity.tier;
}

Test(grpc_hostile, a_connection_without_a_user_follows_the_auth_state)
{
    struct client c = client_open();
    request(&c, BYTES(FIELDS("U")), EMPTY);
    cr_assert_eq(tier_after_change(BUDGET_ANONYMOUS), BUDGET_USER);
    server->options.identify = identify_anonymous;
    cr_assert_eq(tier_after_change(BUDGET_ANONYMOUS), BUDGET_ANONYMOUS);
    cr_assert_eq(counters->connections.evicted, 0);
}

Test(grpc_hostile, a_connection_loses_its_tier_with_its_user)
{
    server->options.identify = ann;
    ann_tier = BUDGET_ROOT;
    struct client c = client_open();
    request(&c, BYTES(FIELDS("U")), EMPTY);
    cr_assert_eq(tier_after_change(BUDGET_ROOT), BUDGET_ROOT);
    cr_assert_eq(tier_after_change(BUDGET_USER), BUDGET_USER);
    cr_assert_eq(tier_after_change(BUDGET_ROOT), BUDGET_USER, "only a call raises it");
    cr_assert_eq(tier_after_change(BUDGET_ANONYMOUS), BUDGET_ANONYMOUS);
}

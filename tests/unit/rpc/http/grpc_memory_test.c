/* Responses and requests that wait for memory (L3), with hand-written frames and a clock that the
 * test moves. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "rpc/http/grpc_internal.h"
#include "rpc/http/grpc_stall.h"
#include "tests/support/fake_net.h"

constexpr uint32_t LIMIT_BYTES = 8 << 20;
constexpr uint32_t LANE_BYTES = 1 << 20;
constexpr uint32_t LARGE_BYTES = 300'000;
constexpr uint32_t SMALL_BYTES = 20'000;
constexpr uint32_t REQUESTS_BYTES = 1 << 20;
constexpr uint32_t UPLOAD_BYTES = 40'000;
constexpr uint32_t HUGE_UPLOAD_BYTES = 1'000'000;
constexpr uint32_t STALL_MS = 30'000;
constexpr uint32_t WIDE = 1 << 30;
constexpr size_t CALLS_MAX = 64; /* per client */
constexpr size_t CROWD = 12;     /* clients that fill the memory between them */

/* The last letter of a method's path. */
enum kind : char { DOWNLOAD = 'D', EVENTS = 'E', READ = 'R', STREAM = 'S', WRITE = 'W' };

struct reply {
    size_t bytes;
    bool has_ended;
    uint32_t reset_code;
};

struct client {
    int fd;
    uint32_t window_bytes; /* the server's initial window */
    uint64_t credit_bytes; /* all that the server has added to the connection's window */
    bool has_ping;
    bool has_stopped; /* it answers no ping */
    size_t count;
    struct reply replies[CALLS_MAX];
};

static struct fake_net net;
static struct grpc_server *server;
static const struct grpc_counters *counters;
static struct client clients[FAKE_NET_STREAMS];
static size_t client_count;
static uint64_t request_bytes_max = REQUESTS_BYTES;
static size_t decoded_bytes; /* of every request */

/* ---- the server: a request is the size of its response ---- */

static void respond(void *owner, struct grpc_call *call)
{
    size_t size = *(uint32_t *)owner;
    if (grpc_call_await_memory(call, size, GRPC_UNPACED, respond, owner))
        return;
    uint8_t *to = grpc_call_send(call, size);
    if (to)
        memset(to, 0, size);
    grpc_call_finish(call, to ? GRPC_OK : GRPC_RESOURCE_EXHAUSTED, nullptr);
}

static void on_write(void *, struct grpc_call *call, struct slice message)
{
    uint32_t *size = arena_alloc(grpc_call_arena(call), sizeof *size + decoded_bytes);
    cr_assert_not_null(size);
    *size = get_be32(message.data);
    respond(size, call);
}

static void on_read(void *owner, struct grpc_call *call, struct slice message)
{
    grpc_call_set_repeatable(call);
    on_write(owner, call, message);
}

static void on_stream(void *owner, struct grpc_call *call, struct slice message)
{
    grpc_call_set_streaming(call);
    on_write(owner, call, message);
}

static void on_download(void *owner, struct grpc_call *call, struct slice message)
{
    grpc_call_allow_stall(call);
    on_stream(owner, call, message);
}

/* Sends six messages, so that the buffer has space for the last, and leaves the stream open. */
static void on_events(void *, struct grpc_call *call, struct slice message)
{
    size_t size = get_be32(message.data);
    grpc_call_set_streaming(call);
    for (int i = 0; i < 6; i++) {
        cr_assert_not(grpc_call_await_memory(call, size, GRPC_UNPACED, respond, nullptr));
        memset(grpc_call_send(call, size), 0, size);
    }
}

/* ---- the clients ---- */

static void frames_read(struct client *c)
{
    struct fake_stream *s = &net.streams[c->fd];
    for (size_t at = 0; at < s->out_size; at += 9 + (get_be32(s->out + at) >> 8)) {
        const uint8_t *frame = s->out + at;
        struct reply *r = &c->replies[get_be32(frame + 5) / 2];
        if (frame[3] == NGHTTP2_RST_STREAM && r->reset_code == 0)
            r->reset_code = get_be32(frame + 9);
        for (size_t i = 9; frame[3] == NGHTTP2_SETTINGS && i < 9 + (get_be32(frame) >> 8); i += 6) {
            if (frame[i + 1] == NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE)
                c->window_bytes = get_be32(frame + i + 2);
        }
        if (frame[3] == NGHTTP2_WINDOW_UPDATE && get_be32(frame + 5) == 0)
            c->credit_bytes += get_be32(frame + 9);
        c->has_ping |= frame[3] == NGHTTP2_PING;
        r->bytes += frame[3] == NGHTTP2_DATA ? get_be32(frame) >> 8 : 0;
        r->has_ended |= frame[3] == NGHTTP2_HEADERS && (frame[4] & NGHTTP2_FLAG_END_STREAM);
    }
    s->out_size = 0;
}

static void ping_answer(struct client *c)
{
    static const uint8_t ack[17] = { 0, 0, 8, NGHTTP2_PING, NGHTTP2_FLAG_ACK };
    if (c->has_ping && !c->has_stopped)
        c->has_ping = !fake_net_deliver(&net, c->fd, slice_of(ack, sizeof ack));
}

static void turns(int count)
{
    for (int i = 0; i < count && server; i++) {
        cr_assert_leq(grpc_server_usage(server).response_bytes, LIMIT_BYTES);
        grpc_server_flush(server);
        fake_net_turn(&net);
        for (size_t k = 0; k < client_count; k++) {
            frames_read(&clients[k]);
            ping_answer(&clients[k]);
        }
    }
}

static void advance(uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += 50) {
        fake_net_advance(&net, 50);
        turns(4);
    }
}

static void frame_send(struct client *c, uint8_t type, uint8_t flags, size_t id,
                       struct slice payload)
{
    uint8_t frame[64];
    put_be32(frame, (uint32_t)payload.size << 8 | type);
    frame[4] = flags;
    put_be32(frame + 5, (uint32_t)id);
    slice_copy(frame + 9, payload);
    cr_assert(fake_net_deliver(&net, c->fd, slice_of(frame, 9 + payload.size)));
}

static void number_send(struct client *c, uint8_t type, size_t id, uint32_t number)
{
    uint8_t payload[4];
    put_be32(payload, number);
    frame_send(c, type, 0, id, slice_of(payload, sizeof payload));
}

static void window_set(struct client *c, uint32_t bytes)
{
    uint8_t setting[6] = { 0, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE };
    put_be32(setting + 2, bytes);
    frame_send(c, NGHTTP2_SETTINGS, 0, 0, slice_of(setting, sizeof setting));
}

/* It reads nothing of a response until it opens a window. */
static struct client *client_open(void)
{
    struct client *c = &clients[client_count++];
    c->fd = fake_net_connect(&net);
    cr_assert(fake_net_deliver(&net, c->fd, slice_of_text(NGHTTP2_CLIENT_MAGIC)));
    window_set(c, 0);
    number_send(c, NGHTTP2_WINDOW_UPDATE, 0, WIDE);
    return c;
}

static size_t headers_send(struct client *c, enum kind kind)
{
    /* HPACK for POST, http, the path and the content type. */
    char fields[] = "\x83\x86\x04\x04/t/?\x0f\x10\020application/grpc";
    size_t id = (2 * c->count++) + 1;
    *strchr(fields, '?') = (char)kind;
    frame_send(c, NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, id, slice_of_text(fields));
    return id;
}

static struct reply *call(struct client *c, enum kind kind, uint32_t size)
{
    uint8_t message[9] = { 0, 0, 0, 0, 4 };
    size_t id = headers_send(c, kind);
    put_be32(message + 5, size);
    frame_send(c, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, id, slice_of(message, sizeof message));
    turns(4);
    return &c->replies[id / 2];
}

/* Announces a request of this size, and returns its stream. */
static size_t upload_begin(struct client *c, uint32_t size)
{
    uint8_t prefix[GRPC_PREFIX_BYTES];
    size_t id = headers_send(c, WRITE);
    grpc_prefix_put(prefix, size);
    frame_send(c, NGHTTP2_DATA, 0, id, slice_of(prefix, sizeof prefix));
    turns(4);
    return id;
}

/* Sends the message in fragments, and returns whether it is answered. */
static bool upload_end(struct client *c, size_t id, uint32_t size)
{
    static const uint8_t zeros[50];
    for (size_t sent = 0; sent < size; sent += sizeof zeros)
        frame_send(c, NGHTTP2_DATA, 0, id, slice_of(zeros, sizeof zeros));
    frame_send(c, NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, id, slice_of(zeros, 0));
    number_send(c, NGHTTP2_WINDOW_UPDATE, id, WIDE);
    turns(8);
    return c->replies[id / 2].has_ended && c->replies[id / 2].bytes > 0;
}

/* Stands for other requests that hold the rest. */
static void requests_limit(uint64_t bytes)
{
    budget_set_limit(grpc_server_budget(server), BUDGET_REQUEST_BYTES,
                     (struct budget_limit){ .max = bytes });
    turns(4);
}

/* Returns whether the client gets the whole response without any time passing. */
static bool is_served(struct client *c, enum kind kind, uint32_t size)
{
    const struct reply *r = call(c, kind, size);
    number_send(c, NGHTTP2_WINDOW_UPDATE, (2 * c->count) - 1, WIDE);
    turns(100);
    return r->has_ended && r->bytes == GRPC_PREFIX_BYTES + size;
}

static void crowd_open(enum kind kind)
{
    for (size_t i = 0; i < CROWD; i++) {
        struct client *c = client_open();
        for (int k = 0; k < 3; k++)
            call(c, kind, LARGE_BYTES);
    }
    cr_assert_gt(counters->responses_delayed, 0);
}

static void clients_stop(bool has_stopped)
{
    for (size_t i = 0; i < client_count; i++)
        clients[i].has_stopped = has_stopped;
}

static void setup(void)
{
    static const struct grpc_method methods[] = {
        { .path = "/t/D", .on_message = on_download }, { .path = "/t/E", .on_message = on_events },
        { .path = "/t/R", .on_message = on_read },     { .path = "/t/S", .on_message = on_stream },
        { .path = "/t/W", .on_message = on_write },
    };
    fake_net_init(&net);
    const struct grpc_options options = {
        .io = &net.io,
        .methods = methods,
        .method_count = sizeof methods / sizeof methods[0],
        .connection_count_max = 100,
        .stream_count_max = CALLS_MAX,
        .call_count_max = 1000,
        .message_bytes_max = HUGE_UPLOAD_BYTES,
        .header_bytes_max = 1 << 20,
        .request_bytes_max = request_bytes_max,
        .response_bytes_max = LIMIT_BYTES,
        .connection_out_bytes_max = LANE_BYTES,
        .write_stall_ms = STALL_MS,
    };
    struct io_addr bound;
    cr_assert_eq(grpc_server_open(&server, &options), GRPC_SERVER_OK);
    cr_assert_eq(grpc_server_listen(server, &(struct io_addr){}, &bound), 0);
    counters = grpc_server_counters(server);
}

static void setup_with_ample_memory(void)
{
    request_bytes_max = 1 << 30;
    setup();
}

static void on_closed(void *)
{
    server = nullptr;
}

static void teardown(void)
{
    grpc_server_close(server, 0, on_closed, nullptr);
    turns(8);
    fake_net_done(&net);
}

TestSuite(grpc_memory, .init = setup, .fini = teardown);
TestSuite(grpc_window, .init = setup_with_ample_memory, .fini = teardown);

Test(grpc_memory, a_crowd_is_served_once_it_reads)
{
    crowd_open(READ);
    for (size_t i = 0; i < CROWD; i++)
        window_set(&clients[i], WIDE);
    turns(200);
    for (size_t i = 0; i < 3 * CROWD; i++)
        cr_assert_eq(clients[i / 3].replies[i % 3].bytes, GRPC_PREFIX_BYTES + LARGE_BYTES);
    cr_assert_eq(counters->responses_refused + counters->responses_evicted, 0);
    cr_assert_eq(grpc_server_usage(server).response_bytes, 0);
}

Test(grpc_memory, small_responses_do_not_wait_for_large_ones)
{
    crowd_open(READ);
    struct client *last = &clients[CROWD - 1];
    cr_assert_not(is_served(last, READ, LARGE_BYTES));
    cr_assert(is_served(last, READ, SMALL_BYTES));
}

Test(grpc_memory, unread_responses_of_one_connection_fill_only_their_lane)
{
    struct client *c = client_open();
    for (int i = 0; i < 20; i++)
        call(c, READ, LARGE_BYTES);
    cr_assert_lt(grpc_server_usage(server).response_bytes, LANE_BYTES + LARGE_BYTES);
    cr_assert(is_served(c, READ, SMALL_BYTES));
    cr_assert(is_served(c, STREAM, LARGE_BYTES));
    cr_assert(is_served(client_open(), READ, LARGE_BYTES));
}

Test(grpc_memory, an_unread_stream_holds_up_nothing_and_stays_open)
{
    struct client *c = client_open();
    const struct reply *unread = call(c, STREAM, 3 * LANE_BYTES);
    advance(3 * STALL_MS);
    cr_assert(is_served(c, WRITE, 100));
    cr_assert(is_served(c, READ, LARGE_BYTES));
    number_send(c, NGHTTP2_WINDOW_UPDATE, 1, WIDE);
    turns(100);
    cr_assert_eq(unread->bytes, GRPC_PREFIX_BYTES + (3 * LANE_BYTES));
}

Test(grpc_memory, the_largest_paused_stream_yields_to_a_waiting_response)
{
    const struct reply *small = call(client_open(), STREAM, LARGE_BYTES);
    const struct reply *large = call(client_open(), STREAM, LIMIT_BYTES / 4 * 3);
    struct client *c = client_open();
    cr_assert_not(is_served(c, READ, LARGE_BYTES));
    advance(GRPC_PAUSED_MS - 50);
    cr_assert_eq(counters->responses_evicted, 0);
    advance(500);
    cr_assert(c->replies[0].has_ended);
    cr_assert_eq(large->reset_code, NGHTTP2_REFUSED_STREAM);
    cr_assert_not(large->has_ended);
    cr_assert_eq(small->reset_code, 0);
}

Test(grpc_memory, an_idle_stream_holds_no_memory)
{
    struct client *c = client_open();
    const struct reply *events = call(c, EVENTS, SMALL_BYTES);
    window_set(c, WIDE);
    turns(100);
    cr_assert_eq(events->bytes, 6 * (size_t)(GRPC_PREFIX_BYTES + SMALL_BYTES));
    cr_assert_eq(grpc_server_usage(server).response_bytes, 0);
}

Test(grpc_memory, reads_do_not_wait_for_each_paused_stream_in_turn)
{
    for (size_t i = 0; i < CROWD; i++) {
        struct client *paused = client_open();
        for (int k = 0; k < 8; k++)
            call(paused, STREAM, LARGE_BYTES);
    }
    struct client *c = client_open();
    advance(GRPC_PAUSED_MS + 500);
    for (int i = 0; i < 3; i++) {
        cr_assert_not(list_is_empty(&server->waiting_lanes));
        cr_assert(is_served(c, READ, LARGE_BYTES));
        advance(GRPC_PAUSED_MS);
    }
}

/* nghttp2 has prepared the stream's next frame by then. */
Test(grpc_memory, a_stream_yields_while_its_socket_is_full)
{
    struct client *stuck = client_open();
    struct client *c = client_open();
    const struct reply *large = call(stuck, STREAM, LIMIT_BYTES / 4 * 3);
    call(c, READ, 2 * LARGE_BYTES);
    net.holds_sends = true;
    window_set(stuck, WIDE);
    for (uint64_t ms = 0; ms < GRPC_PAUSED_MS + 500; ms += 250) {
        c->has_ping = true; /* the network holds the sends to this client too */
        advance(250);
    }
    cr_assert_eq(counters->responses_evicted, 1);
    net.holds_sends = false;
    turns(100);
    cr_assert_eq(large->reset_code, NGHTTP2_REFUSED_STREAM);
    cr_assert_not(large->has_ended);
    cr_assert(is_served(stuck, READ, SMALL_BYTES));
}

Test(grpc_memory, a_stream_is_paced_once_half_of_the_memory_is_taken)
{
    struct client *c = client_open();
    window_set(c, LARGE_BYTES);
    call(c, EVENTS, 0);
    const struct http2 *session = LIST_ENTRY(server->conns.all.next, struct conn, link)->session;
    const struct grpc_call *stream = (const struct grpc_call *)session->current;
    cr_assert_eq(grpc_call_pace_bytes(stream), UINT64_MAX);
    call(client_open(), STREAM, LIMIT_BYTES / 4 * 3);
    cr_assert_eq(grpc_call_pace_bytes(stream), LARGE_BYTES - c->replies[0].bytes);

    cr_assert_not(is_served(client_open(), READ, 2 * LARGE_BYTES));
    advance(GRPC_PAUSED_MS + 500);
    cr_assert_eq(counters->responses_evicted, 1);
    cr_assert_lt(grpc_call_pace_bytes(stream), HTTP2_SMALL_BYTES, "others may have stopped too");
    advance(2 * GRPC_PAUSED_MS);
    cr_assert_eq(grpc_call_pace_bytes(stream), UINT64_MAX);
}

Test(grpc_memory, a_slow_reader_keeps_its_response)
{
    struct client *slow = client_open();
    call(slow, STREAM, LIMIT_BYTES / 4 * 3);
    cr_assert_not(is_served(client_open(), READ, 2 * LARGE_BYTES));
    for (int i = 0; i < 10; i++) {
        number_send(slow, NGHTTP2_WINDOW_UPDATE, 1, 1000);
        advance(GRPC_PAUSED_MS / 2);
    }
    cr_assert_eq(counters->responses_evicted, 0);
}

Test(grpc_memory, a_straggler_has_more_time_while_the_queue_moves)
{
    const struct reply *straggler = call(client_open(), READ, LIMIT_BYTES / 2);
    while (counters->responses_delayed < 2)
        call(client_open(), READ, LARGE_BYTES);
    for (int i = 1; i <= 10; i++) {
        cr_assert_eq(straggler->reset_code, 0);
        call(client_open(), READ, LARGE_BYTES);
        number_send(&clients[i], NGHTTP2_WINDOW_UPDATE, 1, WIDE);
        advance(GRPC_PAUSED_MS / 2);
    }
    advance(500);
    cr_assert_eq(straggler->reset_code, NGHTTP2_REFUSED_STREAM);
}

Test(grpc_memory, no_read_is_ended_for_clients_that_have_stopped_too)
{
    crowd_open(READ);
    clients_stop(true);
    advance(2 * GRPC_PAUSED_MS);
    clients_stop(false);
    advance(GRPC_RESUME_MS / 2);
    cr_assert_eq(counters->responses_evicted, 0);
    advance(GRPC_RESUME_MS);
    cr_assert_gt(counters->responses_evicted, 0);
}

Test(grpc_memory, clients_have_time_to_resume_after_the_member_has_paused)
{
    crowd_open(READ);
    fake_net_advance(&net, 2 * GRPC_PAUSED_MS);
    advance(GRPC_RESUME_MS / 2);
    cr_assert_eq(counters->responses_evicted, 0);
    advance(GRPC_RESUME_MS);
    cr_assert_gt(counters->responses_evicted, 0);
}

/* REFUSED_STREAM would make the client repeat the write. */
Test(grpc_memory, the_response_to_a_write_ends_only_with_its_connection)
{
    crowd_open(WRITE);
    advance(STALL_MS - 50);
    cr_assert_eq(counters->connections.stalled, 0);
    advance(500);
    cr_assert_gt(counters->connections.stalled, 0);
    cr_assert_eq(counters->responses_evicted, 0);
}

Test(grpc_memory, cancelled_calls_release_their_places_and_memory)
{
    crowd_open(READ);
    for (size_t i = 0; i < 3 * CROWD; i++) {
        number_send(&clients[i % CROWD], NGHTTP2_RST_STREAM, (2 * (i / CROWD)) + 1, NGHTTP2_CANCEL);
        turns(1);
    }
    turns(4);
    cr_assert_eq(grpc_server_usage(server).response_bytes, 0);
    cr_assert(list_is_empty(&server->waiting_lanes));
}

Test(grpc_memory, a_response_that_can_never_fit_does_not_wait)
{
    cr_assert(call(client_open(), READ, LIMIT_BYTES)->has_ended);
    cr_assert_eq(counters->responses_refused, 1);
}

Test(grpc_memory, large_responses_do_not_starve_an_oversized_one)
{
    struct client *c = client_open();
    call(c, READ, 3 * LARGE_BYTES);
    call(client_open(), STREAM, LIMIT_BYTES / 4);
    struct client *waiting = client_open();
    cr_assert_not(is_served(waiting, READ, LIMIT_BYTES / 2));
    cr_assert(is_served(client_open(), READ, SMALL_BYTES));
    struct client *later = client_open();
    cr_assert_not(is_served(later, READ, LARGE_BYTES));
    window_set(c, WIDE);
    turns(400);
    cr_assert_eq(waiting->replies[0].bytes, GRPC_PREFIX_BYTES + (LIMIT_BYTES / 2));
    cr_assert_eq(later->replies[0].bytes, GRPC_PREFIX_BYTES + LARGE_BYTES);
}

Test(grpc_memory, only_a_download_may_leave_its_socket_full)
{
    struct client *stopped = client_open();
    struct client *other = client_open();
    const struct reply *download = call(stopped, DOWNLOAD, LANE_BYTES);
    call(other, STREAM, LANE_BYTES);
    net.holds_sends = true;
    window_set(stopped, WIDE);
    window_set(other, WIDE);
    advance(5 * STALL_MS);
    cr_assert_eq(counters->connections.stalled, 1);
    net.holds_sends = false;
    turns(100);
    cr_assert_eq(download->bytes, GRPC_PREFIX_BYTES + LANE_BYTES);

    net.holds_sends = true;
    is_served(stopped, STREAM, LANE_BYTES);
    advance(2 * STALL_MS);
    cr_assert_eq(counters->connections.stalled, 2, "the exemption ends with the download");
}

/* ---- requests ---- */

Test(grpc_memory, a_request_waits_for_any_time)
{
    struct client *c = client_open();
    requests_limit(0);
    size_t id = upload_begin(c, UPLOAD_BYTES);
    advance(3 * GRPC_UPLOAD_STALL_MS);
    requests_limit(REQUESTS_BYTES);
    advance(GRPC_UPLOAD_STALL_MS / 2);
    cr_assert(upload_end(c, id, UPLOAD_BYTES));
}

Test(grpc_memory, a_granted_request_times_out_if_it_is_never_sent)
{
    requests_limit(0);
    upload_begin(client_open(), UPLOAD_BYTES);
    requests_limit(REQUESTS_BYTES);
    advance(GRPC_UPLOAD_STALL_MS + 50);
    cr_assert_eq(counters->calls_stalled, 1);
}

/* Returns a client whose upload holds the memory that the next one needs. */
static struct client *holder_open(void)
{
    struct client *holder = client_open();
    requests_limit(REQUESTS_BYTES / 2);
    upload_begin(holder, UPLOAD_BYTES);
    cr_assert_eq(counters->calls_delayed, 0);
    return holder;
}

static struct conn *first_conn(void)
{
    return LIST_ENTRY(server->conns.all.next, struct conn, link);
}

Test(grpc_memory, a_paused_upload_yields_only_to_a_waiting_request)
{
    const struct client *holder = holder_open();
    advance(2 * GRPC_PAUSED_MS);
    cr_assert_eq(holder->replies[0].reset_code, 0);
    struct client *c = client_open();
    size_t id = upload_begin(c, UPLOAD_BYTES);
    advance(300);
    cr_assert_eq(holder->replies[0].reset_code, NGHTTP2_REFUSED_STREAM);
    cr_assert(upload_end(c, id, UPLOAD_BYTES));
    cr_assert_eq(grpc_server_usage(server).request_bytes, 0);
}

Test(grpc_memory, a_paused_upload_keeps_its_memory_while_the_queue_moves)
{
    upload_begin(client_open(), 1100);
    holder_open();
    upload_begin(client_open(), UPLOAD_BYTES);
    for (size_t i = 1; i <= 6; i++) {
        upload_begin(client_open(), UPLOAD_BYTES);
        cr_assert(upload_end(&clients[i], 1, UPLOAD_BYTES));
        advance(GRPC_PAUSED_MS / 2);
        cr_assert_not(list_is_empty(&server->reservations));
    }
    cr_assert_eq(counters->calls_stalled, 0);
}

Test(grpc_memory, a_slow_upload_keeps_its_memory)
{
    static const uint8_t zeros[50];
    struct client *holder = holder_open();
    upload_begin(client_open(), UPLOAD_BYTES);
    for (int i = 0; i < 4; i++) {
        advance(GRPC_PAUSED_MS - 500);
        for (size_t sent = 0; sent < GRPC_PROGRESS_BYTES; sent += sizeof zeros)
            frame_send(holder, NGHTTP2_DATA, 0, 1, slice_of(zeros, sizeof zeros));
    }
    cr_assert_eq(counters->calls_delayed, 1);
    cr_assert_eq(counters->calls_stalled, 0);
}

Test(grpc_memory, a_request_does_not_wait_for_each_paused_upload_in_turn)
{
    holder_open();
    for (size_t i = 0; i < CROWD; i++)
        upload_begin(client_open(), UPLOAD_BYTES);
    clients_stop(true);
    struct client *c = client_open();
    size_t id = upload_begin(c, UPLOAD_BYTES);
    advance(GRPC_PAUSED_MS + 300);
    cr_assert(upload_end(c, id, UPLOAD_BYTES));
    cr_assert_eq(counters->calls_stalled, 1);
}

Test(grpc_memory, no_upload_is_ended_for_clients_that_have_stopped_too)
{
    holder_open();
    upload_begin(client_open(), UPLOAD_BYTES);
    clients_stop(true);
    advance(2 * GRPC_PAUSED_MS);
    clients_stop(false);
    advance(GRPC_RESUME_MS / 2);
    cr_assert_eq(counters->calls_stalled, 0);
    advance(GRPC_RESUME_MS);
    cr_assert_eq(counters->calls_stalled, 1);
}

Test(grpc_memory, an_upload_is_not_blamed_for_input_that_the_server_holds_back)
{
    holder_open();
    struct conn *conn = first_conn();
    upload_begin(client_open(), UPLOAD_BYTES);
    for (uint64_t ms = 0; ms < 2 * GRPC_UPLOAD_STALL_MS; ms += 50) {
        conn_throttle(conn);
        advance(50);
    }
    cr_assert_eq(counters->calls_stalled, 0);
    advance(2 * GRPC_PAUSED_MS);
    cr_assert_eq(counters->calls_stalled, 1);
}

Test(grpc_memory, a_small_request_needs_no_memory_even_in_fragments)
{
    struct client *c = client_open();
    requests_limit(0);
    cr_assert(upload_end(c, upload_begin(c, 1000), 1000));
}

Test(grpc_memory, a_reservation_covers_a_transaction_of_short_operations)
{
    struct client *c = client_open();
    size_t id = upload_begin(c, 3000);
    decoded_bytes = 40'000;
    requests_limit(0);
    cr_assert(upload_end(c, id, 3000));
}

Test(grpc_memory, a_request_overtakes_no_larger_one)
{
    struct client *c = client_open();
    requests_limit(REQUESTS_BYTES / 8 * 3);
    cr_assert(upload_end(c, upload_begin(c, 2000), 2000));
    size_t large = upload_begin(c, UPLOAD_BYTES);
    struct client *holder = client_open();
    requests_limit(REQUESTS_BYTES / 2);
    cr_assert_gt(grpc_server_usage(server).request_bytes, UPLOAD_BYTES);
    upload_begin(holder, UPLOAD_BYTES);
    struct client *later = client_open();
    cr_assert_not(upload_end(later, upload_begin(later, 2000), 2000));
    cr_assert(upload_end(c, large, UPLOAD_BYTES));
    cr_assert(later->replies[0].has_ended);
    cr_assert_eq(counters->calls_refused, 0);
}

Test(grpc_memory, a_shortage_narrows_every_window_until_a_large_request_needs_it)
{
    struct client *idle = client_open();
    struct client *c = client_open();
    requests_limit(0);
    cr_assert_eq(idle->window_bytes, HTTP2_INITIAL_WINDOW_BYTES);
    size_t id = upload_begin(c, UPLOAD_BYTES);
    struct client *late = client_open();
    requests_limit(REQUESTS_BYTES);
    cr_assert(upload_end(c, id, UPLOAD_BYTES));
    cr_assert_eq(c->window_bytes, HTTP2_NARROW_WINDOW_BYTES);
    advance(HTTP2_NARROW_MS);
    upload_begin(c, UPLOAD_BYTES);
    cr_assert_eq(c->window_bytes, HTTP2_INITIAL_WINDOW_BYTES);
    cr_assert_eq(idle->window_bytes, HTTP2_NARROW_WINDOW_BYTES);
    cr_assert_eq(late->window_bytes, HTTP2_NARROW_WINDOW_BYTES);
}

Test(grpc_memory, only_a_few_sessions_begin_with_a_wide_window)
{
    for (size_t i = 0; i <= HTTP2_WIDE_SESSIONS; i++)
        client_open();
    turns(4);
    cr_assert_eq(clients[HTTP2_WIDE_SESSIONS - 1].window_bytes, HTTP2_INITIAL_WINDOW_BYTES);
    cr_assert_eq(clients[HTTP2_WIDE_SESSIONS].window_bytes, HTTP2_NARROW_WINDOW_BYTES);
}

/* ---- the connection's window ---- */

Test(grpc_window, requests_that_have_memory_get_credit_once)
{
    constexpr size_t COUNT = 12;
    constexpr uint64_t BEYOND_BYTES = HUGE_UPLOAD_BYTES - HTTP2_INITIAL_WINDOW_BYTES;
    struct client *c = client_open();
    uint64_t sent_bytes = 0;
    for (int round = 0; round < 3; round++) {
        size_t ids[COUNT];
        for (size_t i = 0; i < COUNT; i++)
            ids[i] = upload_begin(c, HUGE_UPLOAD_BYTES);
        cr_assert_geq(c->credit_bytes, sent_bytes + (COUNT * BEYOND_BYTES));
        for (size_t i = 0; i < COUNT; i++)
            cr_assert(upload_end(c, ids[i], HUGE_UPLOAD_BYTES));
        sent_bytes += COUNT * (GRPC_PREFIX_BYTES + HUGE_UPLOAD_BYTES);
        cr_assert_leq(c->credit_bytes, sent_bytes + HTTP2_WINDOW_BYTES);
    }
}

Test(grpc_window, a_waiting_request_gets_no_credit)
{
    struct client *c = client_open();
    requests_limit(0);
    uint64_t credit_bytes = c->credit_bytes;
    upload_begin(c, HUGE_UPLOAD_BYTES);
    cr_assert_eq(c->credit_bytes, credit_bytes);
}

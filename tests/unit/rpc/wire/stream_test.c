/* Filtered streams. Both clients and members use the filter, and a stream's end is reported
 * once. */
#include <criterion/criterion.h>
#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <unistd.h>

#include "rpc/http/grpc.h"
#include "rpc/wire/stream.h"
#include "tests/support/loop_fixture.h"
#include "tests/support/peer_rig.h"
#include "tests/support/split_filter.h"

/* ---- two streams, end to end ---- */

struct end {
    struct loop *loop;
    struct wire_stream stream;
    const uint8_t *expected;
    size_t received;
    size_t wanted; /* stop the loop after this many bytes */
    int32_t ended; /* > 0: still open */
    int32_t sent;
    unsigned sends;
};

static void end_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct end *e = owner;
    if (bytes.size == 0) {
        cr_assert_eq(e->ended, 1, "the end was reported twice");
        e->ended = result;
        loop_stop(e->loop);
        return;
    }
    cr_assert_leq(bytes.size, SPLIT_FILTER_BYTES);
    cr_assert(memcmp(bytes.data, e->expected + e->received, bytes.size) == 0);
    e->received += bytes.size;
    if (e->received == e->wanted)
        loop_stop(e->loop);
}

static void end_on_sent(void *owner, int32_t result)
{
    struct end *e = owner;
    e->sent = result;
    e->sends++;
    loop_stop(e->loop);
}

static void ends_open(struct loop *l, struct split_filter *filter, struct end ends[2])
{
    int fds[2];
    loop_fixture_pair(l, fds);
    for (int i = 0; i < 2; i++) {
        ends[i] = (struct end){ .loop = l, .ended = 1 };
        enum wire_side side = i == 0 ? WIRE_DIALLED : WIRE_ACCEPTED;
        cr_assert(wire_open(&ends[i].stream, loop_io(l), fds[i], &filter->filter, side,
                            i == 0 ? "host" : NULL));
        cr_assert_eq(wire_recv(&ends[i].stream, end_on_recv, &ends[i]), 0);
    }
}

LOOP_TEST(wire_stream, bytes_arrive_intact_and_in_order, .timeout = 600)
{
    enum { SIZE = 3 * WIRE_CHUNK_BYTES + 11 };
    struct loop *l = loop_fixture_open(NULL);
    struct split_filter filter = split_filter_new();
    struct end ends[2];
    ends_open(l, &filter, ends);
    uint8_t *bytes = malloc(SIZE);
    for (size_t i = 0; i < SIZE; i++)
        bytes[i] = (uint8_t)(i * 7 + i / 256);
    ends[1].expected = bytes;
    ends[1].wanted = SIZE;
    cr_assert_eq(wire_send(&ends[0].stream, slice_of(bytes, SIZE), end_on_sent, &ends[0]), 0);
    cr_expect_eq(ends[0].sends, 0, "never completes synchronously");
    while (ends[1].received < SIZE || ends[0].sends == 0)
        loop_fixture_run(l);
    cr_expect_eq(ends[0].sent, SIZE);
    cr_expect_str_eq(wire_cert_name(&ends[1].stream), "tester");
    wire_shutdown(&ends[0].stream);
    while (ends[0].ended > 0 || ends[1].ended > 0)
        loop_fixture_run(l);
    cr_expect_eq(ends[1].ended, 0);
    for (int i = 0; i < 2; i++)
        wire_close(&ends[i].stream);
    cr_expect_eq(filter.open, 0);
    loop_close(l);
    free(bytes);
}

/* More arrives during the handshake than the stream buffers. The sender waits, and nothing is
 * lost. */
LOOP_TEST(wire_stream, a_slow_handshake_applies_backpressure, .timeout = 600)
{
    enum { SIZE = 1 << 20 };
    struct loop *l = loop_fixture_open(NULL);
    struct split_filter filter = split_filter_new();
    int fds[2];
    loop_fixture_pair(l, fds);
    struct end e = { .loop = l, .ended = 1, .wanted = SIZE };
    uint8_t *bytes = malloc(SIZE + sizeof SPLIT_FILTER_HELLO - 1);
    memcpy(bytes, SPLIT_FILTER_HELLO, sizeof SPLIT_FILTER_HELLO - 1);
    e.expected = bytes + sizeof SPLIT_FILTER_HELLO - 1;
    for (size_t i = 0; i < SIZE; i++)
        bytes[sizeof SPLIT_FILTER_HELLO - 1 + i] = (uint8_t)(i * 3 + i / 256);
    uint8_t *masked = malloc(SIZE + sizeof SPLIT_FILTER_HELLO - 1);
    for (size_t i = 0; i < SIZE + sizeof SPLIT_FILTER_HELLO - 1; i++)
        masked[i] = bytes[i] ^ SPLIT_FILTER_MASK;
    filter.is_slow = true;
    cr_assert(wire_open(&e.stream, loop_io(l), fds[1], &filter.filter, WIRE_ACCEPTED, NULL));
    cr_assert_eq(wire_recv(&e.stream, end_on_recv, &e), 0);
    struct loop_fixture_done sent = { 0 };
    struct slice all = slice_of(masked, SIZE + sizeof SPLIT_FILTER_HELLO - 1);
    struct io *io = loop_io(l);
    cr_assert_eq(io->ops->send(io, fds[0], all, loop_fixture_on_done, &sent, NULL), 0);
    loop_fixture_settle(l);
    filter.is_slow = false;
    while (e.received < SIZE)
        loop_fixture_run(l);
    wire_recv_cancel(&e.stream);
    while (e.ended > 0)
        loop_fixture_run(l);
    cr_expect_eq(e.ended, -ECANCELED);
    wire_close(&e.stream);
    io->ops->close(io, fds[0]);
    loop_close(l);
    free(bytes);
    free(masked);
}

struct long_read {
    struct io_job job;
    atomic_bool may_end;
    bool is_done;
};

static void long_read_run(struct io_job *job)
{
    while (!LIST_ENTRY(job, struct long_read, job)->may_end)
        sched_yield();
}

static void long_read_done(struct io_job *job)
{
    LIST_ENTRY(job, struct long_read, job)->is_done = true;
}

/* Otherwise long reads could prevent a member from reconnecting. */
LOOP_TEST(wire_stream, a_handshake_does_not_wait_for_long_reads, .timeout = 600)
{
    struct loop *l = loop_fixture_open(NULL);
    struct split_filter filter = split_filter_new();
    struct long_read read = {
        .job = { .run = long_read_run, .done = long_read_done, .pool = IO_POOL_READ }
    };
    list_init(&read.job.link);
    io_offload(loop_io(l), &read.job);
    struct end ends[2];
    ends_open(l, &filter, ends);
    while (filter.handshakes < 2)
        loop_fixture_settle(l);
    read.may_end = true;
    wire_shutdown(&ends[0].stream);
    while (ends[0].ended > 0 || ends[1].ended > 0 || !read.is_done)
        loop_fixture_settle(l);
    for (int i = 0; i < 2; i++)
        wire_close(&ends[i].stream);
    loop_close(l);
}

LOOP_TEST(wire_stream, a_failed_handshake_fails_both_operations, .timeout = 600)
{
    struct loop *l = loop_fixture_open(NULL);
    struct io *io = loop_io(l);
    struct split_filter filter = split_filter_new();
    int fds[2];
    loop_fixture_pair(l, fds);
    struct end e = { .loop = l, .ended = 1 };
    cr_assert(wire_open(&e.stream, io, fds[1], &filter.filter, WIRE_ACCEPTED, NULL));
    cr_assert_eq(wire_recv(&e.stream, end_on_recv, &e), 0);
    cr_assert_eq(wire_send(&e.stream, slice_of("x", 1), end_on_sent, &e), 0);
    cr_assert_eq(write(fds[0], "GET / HTTP/1.1", 14), 14);
    while (e.ended > 0)
        loop_fixture_run(l);
    cr_expect_eq(e.ended, -EPROTO);
    cr_expect_eq(e.sends, 1);
    cr_expect_eq(e.sent, -EPROTO);
    wire_close(&e.stream);
    io->ops->close(io, fds[0]);
    loop_close(l);
}

LOOP_TEST(wire_stream, can_be_cancelled_before_the_handshake, .timeout = 600)
{
    struct loop *l = loop_fixture_open(NULL);
    struct split_filter filter = split_filter_new();
    struct end ends[2];
    ends_open(l, &filter, ends);
    cr_assert_eq(wire_send(&ends[1].stream, slice_of("x", 1), end_on_sent, &ends[1]), 0);
    for (int i = 0; i < 2; i++) {
        wire_recv_cancel(&ends[i].stream);
        wire_send_cancel(&ends[i].stream);
    }
    while (ends[0].ended > 0 || ends[1].ended > 0 || ends[1].sends == 0)
        loop_fixture_run(l);
    cr_expect_eq(ends[0].ended, -ECANCELED);
    cr_expect_eq(ends[1].sent, -ECANCELED);
    for (int i = 0; i < 2; i++)
        wire_close(&ends[i].stream);
    loop_close(l);
}

/* ---- client and peer connections ---- */

static struct grpc_server *server;

static void on_turn_end(void *owner)
{
    (void)owner;
    if (server)
        grpc_server_flush(server);
}

static void on_closed(void *owner)
{
    server = NULL;
    loop_stop(owner);
}

static void on_connected(void *owner, int32_t result)
{
    int *fd = owner;
    cr_assert_geq(result, 0);
    *fd = result;
}

struct client {
    struct wire_stream stream;
    char response[1024];
    size_t size;
    bool has_ended;
};

static void client_on_recv(void *owner, struct slice bytes, int32_t result)
{
    (void)result;
    struct client *c = owner;
    c->has_ended = bytes.size == 0;
    cr_assert_lt(c->size + bytes.size, sizeof c->response);
    if (bytes.size > 0)
        memcpy(c->response + c->size, bytes.data, bytes.size);
    c->size += bytes.size;
}

static void server_open(struct io *io, struct split_filter *filter, struct io_addr *ret_bound)
{
    struct grpc_options options = {
        .io = io,
        .connection_count_max = 1,
        .stream_count_max = 1,
        .call_count_max = 1,
        .header_bytes_max = 1024,
        .message_bytes_max = 1024,
        .request_bytes_max = 1024,
        .response_bytes_max = 1024,
        .connection_out_bytes_max = 1024,
        .write_stall_ms = 10000,
    };
    cr_assert_eq(grpc_server_open(&server, &options), GRPC_SERVER_OK);
    struct io_addr any = loop_fixture_loopback();
    struct grpc_listen_options listen = { .filter = &filter->filter };
    cr_assert_eq(grpc_server_listen_as(server, &any, &listen, ret_bound), 0);
}

Test(wire_stream, clients_go_through_the_filter, .timeout = 600)
{
    struct loop_options loop_options = loop_fixture_options();
    loop_options.turn_end = on_turn_end;
    struct loop *l = loop_fixture_open(&loop_options);
    struct io *io = loop_io(l);
    struct split_filter filter = split_filter_new();
    struct io_addr bound;
    server_open(io, &filter, &bound);
    int fd = -1;
    cr_assert_eq(io->ops->connect(io, &bound, on_connected, &fd, NULL), 0);
    while (fd < 0)
        loop_fixture_settle(l);

    struct client client = { .response = "" };
    cr_assert(wire_open(&client.stream, io, fd, &filter.filter, WIRE_DIALLED, "host"));
    cr_assert_eq(wire_recv(&client.stream, client_on_recv, &client), 0);
    struct slice request = slice_of_text("GET / HTTP/1.1\r\n\r\n");
    struct loop_fixture_done sent = { 0 };
    cr_assert_eq(wire_send(&client.stream, request, loop_fixture_on_done, &sent), 0);
    while (sent.count == 0 || !strstr(client.response, "\r\n\r\n"))
        loop_fixture_settle(l);
    cr_expect_eq(filter.handshakes, 2);
    cr_expect(strstr(client.response, "HTTP/1.1 505 ") == client.response, "%s", client.response);
    grpc_server_close(server, 0, on_closed, l);
    loop_fixture_run(l);
    while (!client.has_ended)
        loop_fixture_settle(l);
    wire_close(&client.stream);
    loop_close(l);
    cr_expect_eq(filter.open, 0);
}

/* The filter's closing bytes are sent once neither side has anything else in flight. */
LOOP_TEST(wire_stream, a_client_that_half_closes_gets_the_whole_response, .timeout = 600)
{
    struct loop_options loop_options = loop_fixture_options();
    loop_options.turn_end = on_turn_end;
    struct loop *l = loop_fixture_open(&loop_options);
    struct split_filter filter = split_filter_new();
    struct io_addr bound;
    server_open(loop_io(l), &filter, &bound);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(connect(fd, (const struct sockaddr *)&bound.sa, bound.sa_size), 0);
    char request[] = SPLIT_FILTER_HELLO "GET / HTTP/1.1\r\n\r\n";
    for (size_t i = 0; i < sizeof request - 1; i++)
        request[i] ^= SPLIT_FILTER_MASK;
    cr_assert_eq(write(fd, request, sizeof request - 1), (ssize_t)sizeof request - 1);
    cr_assert_eq(shutdown(fd, SHUT_WR), 0);
    while (filter.opened == 0 || filter.open > 0)
        loop_fixture_settle(l);

    char response[1024];
    ssize_t size = recv(fd, response, sizeof response - 1, MSG_WAITALL);
    cr_assert_gt(size, 0);
    for (ssize_t i = 0; i < size; i++)
        response[i] ^= SPLIT_FILTER_MASK;
    response[size] = '\0';
    cr_expect(strstr(response, "HTTP/1.1 505 "), "%s", response);
    cr_expect(strstr(response, "(no TLS)\n" SPLIT_FILTER_CLOSE_NOTIFY), "%s", response);
    close(fd);
    grpc_server_close(server, 0, on_closed, l);
    loop_fixture_run(l);
    loop_close(l);
}

static bool both_are_up(struct peer_rig *rig)
{
    return peer_net_is_up(rig->nodes[0].net, 2) && peer_net_is_up(rig->nodes[1].net, 1);
}

Test(wire_stream, members_go_through_the_filter, .timeout = 600)
{
    static struct peer_rig rig;
    struct split_filter filter = split_filter_new();
    peer_rig_open(&rig);
    for (uint8_t i = 0; i < 2; i++) {
        rig.nodes[i].options.filter = &filter.filter;
        peer_rig_node_open(&rig.nodes[i], i + 1);
    }
    peer_rig_add(&rig.nodes[0], &rig.nodes[1]);
    peer_rig_add(&rig.nodes[1], &rig.nodes[0]);
    peer_rig_run(&rig, both_are_up);
    cr_expect_geq(filter.handshakes, 4, "both ends of two connections");
    peer_rig_close(&rig);
    cr_expect_eq(filter.open, 0);
}

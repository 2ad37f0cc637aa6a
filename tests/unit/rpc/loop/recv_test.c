/* The receive buffer ring, with more input than it can hold. Every buffer must be recycled. */
#include <criterion/criterion.h>
#include <errno.h>
#include <unistd.h>

#include "rpc/loop/ring.h"
#include "tests/support/loop_fixture.h"

enum { SENDERS = 20, EACH_BYTES = 20000 };

struct senders {
    struct loop *loop;
    unsigned left;
};

struct sender {
    struct senders *all;
    uint64_t received;
    uint8_t letter;
};

static void on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct sender *s = owner;
    if (bytes.size == 0) {
        cr_assert_eq(result, -ECANCELED);
        return;
    }
    for (size_t i = 0; i < bytes.size; i++)
        cr_assert_eq(bytes.data[i], s->letter, "received another connection's data");
    s->received += bytes.size;
    if (s->received == EACH_BYTES && --s->all->left == 0)
        loop_stop(s->all->loop);
}

static void many_senders_share(uint32_t buffer_count, uint32_t buffer_bytes)
{
    struct loop_options options = loop_fixture_options();
    options.recv_buffer_count = buffer_count;
    options.recv_buffer_bytes = buffer_bytes;
    struct loop *l = loop_fixture_open(&options);
    struct io *io = loop_io(l);
    struct senders all = { .loop = l, .left = SENDERS };
    struct sender senders[SENDERS];
    struct loop_fixture_done sent = { 0 };
    static uint8_t out[SENDERS][EACH_BYTES];
    for (int i = 0; i < SENDERS; i++) {
        senders[i] = (struct sender){ .all = &all, .letter = (uint8_t)('A' + i) };
        memset(out[i], 'A' + i, EACH_BYTES);
        int fds[2];
        loop_fixture_pair(l, fds);
        cr_assert_eq(io->ops->recv(io, fds[1], on_recv, &senders[i], NULL), 0);
        cr_assert_eq(io->ops->send(io, fds[0], slice_of(out[i], EACH_BYTES), loop_fixture_on_done,
                                   &sent, NULL),
                     0);
    }
    if (all.left > 0)
        loop_fixture_run(l);
    cr_expect_eq(sent.count, SENDERS);
    if (loop_fixture_engine == LOOP_ENGINE_IO_URING)
        cr_expect_gt(loop_counters(l)->recv_without_buffer, 0, "the ring should have run empty");
    loop_close(l);
}

LOOP_TEST(loop_recv, many_senders_share_two_small_buffers, .timeout = 600)
{
    many_senders_share(2, 64);
}

LOOP_TEST(loop_recv, one_buffer_is_enough, .timeout = 600)
{
    many_senders_share(1, 256);
}

struct canceller {
    struct loop *loop;
    struct io_ref recv;
    unsigned calls;
    unsigned ended;
    int32_t result;
    uint64_t bytes;
};

static void canceller_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct canceller *s = owner;
    cr_assert_eq(s->ended, 0, "callback after the end of the stream");
    s->calls++;
    s->bytes += bytes.size;
    io_cancel(loop_io(s->loop), s->recv); /* cancelling twice is harmless */
    if (bytes.size > 0)
        return;
    s->ended++;
    s->result = result;
}

LOOP_TEST(loop_recv, cancel_from_its_callback_ends_it_once)
{
    struct loop *l = loop_fixture_open(NULL);
    struct io *io = loop_io(l);
    int fds[2];
    loop_fixture_pair(l, fds);
    struct canceller s = { .loop = l };
    struct loop_fixture_done sent = { 0 };
    cr_assert_eq(io->ops->recv(io, fds[1], canceller_on_recv, &s, &s.recv), 0);
    cr_assert_eq(io->ops->send(io, fds[0], slice_of("abc", 3), loop_fixture_on_done, &sent, NULL),
                 0);
    loop_fixture_settle(l);
    cr_expect_eq(s.bytes, 3);
    cr_expect_eq(s.ended, 1);
    cr_expect_eq(s.result, -ECANCELED);
    cr_assert_eq(io->ops->send(io, fds[0], slice_of("de", 2), loop_fixture_on_done, &sent, NULL),
                 0);
    loop_fixture_settle(l);
    cr_expect_eq(s.calls, 2, "later data stays in the socket");
    struct loop_fixture_sink rest = { 0 };
    cr_assert_eq(io->ops->recv(io, fds[1], loop_fixture_on_recv, &rest, NULL), 0);
    loop_fixture_settle(l);
    cr_expect_eq(rest.bytes, 2);
    loop_close(l);
}

LOOP_TEST(loop_recv, cancel_at_the_end_of_the_stream_still_ends_it_once)
{
    struct loop *l = loop_fixture_open(NULL);
    struct io *io = loop_io(l);
    int fds[2];
    loop_fixture_pair(l, fds);
    struct loop_fixture_sink sink = { 0 };
    struct io_ref ref;
    cr_assert_eq(io->ops->recv(io, fds[1], loop_fixture_on_recv, &sink, &ref), 0);
    io->ops->close(io, fds[0]);
    io_cancel(io, ref);
    loop_fixture_settle(l);
    cr_expect_eq(sink.ended, 1);
    cr_expect(sink.result == 0 || sink.result == -ECANCELED);
    loop_close(l);
}

/* ---- a busy stream does not monopolize the buffers ---- */

enum { FEW_BUFFERS = 2, GREEDY_BYTES = 50000, GREEDY_MAX = 4 * FEW_BUFFERS };

struct light_stream {
    struct loop_fixture_sink *greedy;
    struct loop *loop;
    uint64_t greedy_bytes; /* bytes the greedy streams had received when this one was served */
};

static void greedy_on_recv(void *owner, struct slice bytes, int32_t result)
{
    cr_assert(result > 0 || result == -ECANCELED);
    ((struct loop_fixture_sink *)owner)->bytes += bytes.size;
}

static void light_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct light_stream *m = owner;
    cr_assert(result > 0 || result == -ECANCELED);
    if (bytes.size == 0)
        return;
    m->greedy_bytes = m->greedy->bytes;
    loop_stop(m->loop);
}

/* Returns how much the greedy streams have received before the light one gets its byte. */
static uint64_t greedy_bytes_ahead(int greedy_count)
{
    struct loop_options options = loop_fixture_options();
    options.recv_buffer_count = FEW_BUFFERS;
    options.recv_buffer_bytes = 64;
    static uint8_t out[GREEDY_BYTES];
    struct loop *l = loop_fixture_open(&options);
    struct io *io = loop_io(l);
    struct loop_fixture_sink greedy = { 0 };
    struct light_stream light_stream = { .greedy = &greedy, .loop = l };
    int fds[GREEDY_MAX + 1][2];
    for (int i = 0; i <= greedy_count; i++) {
        loop_fixture_pair(l, fds[i]);
        cr_assert_gt(write(fds[i][0], out, i < greedy_count ? sizeof out : 1), 0);
    }
    for (int i = 0; i < greedy_count; i++)
        cr_assert_eq(io->ops->recv(io, fds[i][1], greedy_on_recv, &greedy, NULL), 0);
    cr_assert_eq(io->ops->recv(io, fds[greedy_count][1], light_on_recv, &light_stream, NULL), 0);
    loop_fixture_run(l);
    loop_close(l);
    return light_stream.greedy_bytes;
}

LOOP_TEST(loop_recv, streams_take_turns_when_buffers_are_scarce, .timeout = 600)
{
    cr_expect_leq(greedy_bytes_ahead(1), 10 * FEW_BUFFERS * 64);
}

LOOP_TEST(loop_recv, more_busy_streams_than_buffers_do_not_starve_another, .timeout = 600)
{
    cr_expect_leq(greedy_bytes_ahead(GREEDY_MAX), (GREEDY_MAX + FEW_BUFFERS) * 64);
}

/* ---- turns stay short however much input is pending ---- */

enum { SLOW_BUFFERS = 20 };

struct slow {
    struct loop *loop;
    unsigned received;
    unsigned turns; /* completed turns */
};

static void slow_on_turn_end(void *owner)
{
    ((struct slow *)owner)->turns++;
}

/* Each callback uses up a whole turn's time limit. */
static void slow_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct slow *s = owner;
    struct io *io = loop_io(s->loop);
    cr_assert(result > 0 || result == -ECANCELED);
    uint64_t until_us = io->ops->now_us(io) + LOOP_COMPLETE_US_MAX;
    while (bytes.size > 0 && io->ops->now_us(io) < until_us)
        ;
    s->received += (unsigned)bytes.size;
    if (s->received == SLOW_BUFFERS * 64)
        loop_stop(s->loop);
}

LOOP_TEST(loop_recv, turns_end_even_with_input_pending, .timeout = 600)
{
    struct slow s = { 0 };
    struct loop_options options = loop_fixture_options();
    options.recv_buffer_count = 32;
    options.recv_buffer_bytes = 64;
    options.turn_end = slow_on_turn_end;
    options.owner = &s;
    static uint8_t out[SLOW_BUFFERS * 64];
    struct loop *l = s.loop = loop_fixture_open(&options);
    struct io *io = loop_io(l);
    int fds[2];
    loop_fixture_pair(l, fds);
    cr_assert_eq(write(fds[0], out, sizeof out), sizeof out);
    s.turns = 0;
    cr_assert_eq(io->ops->recv(io, fds[1], slow_on_recv, &s, NULL), 0);
    loop_fixture_run(l);
    cr_expect_geq(s.turns, SLOW_BUFFERS - 1);
    loop_close(l);
}

/* ---- priority streams do not wait for the others ---- */

enum { BUSY_STREAMS = 24, TRUSTED_CHUNKS = 40, TRUSTED_CHUNK_BYTES = 100 };

/* Sends numbered chunks one after another and receives them at the other end. */
struct trusted {
    struct slow *slow;
    int fds[2];
    uint8_t chunk[TRUSTED_CHUNK_BYTES];
    unsigned sent;
    unsigned received_bytes;
};

static void trusted_send(void *owner, int32_t result)
{
    struct trusted *t = owner;
    struct io *io = loop_io(t->slow->loop);
    struct io_ref ref;
    cr_assert_geq(result, 0);
    if (t->sent == TRUSTED_CHUNKS)
        return;
    memset(t->chunk, (int)t->sent++, sizeof t->chunk);
    struct slice chunk = slice_of(t->chunk, sizeof t->chunk);
    cr_assert_eq(io->ops->send(io, t->fds[0], chunk, trusted_send, t, &ref), 0);
    io->ops->prioritize(io, ref);
}

static void trusted_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct trusted *t = owner;
    cr_assert(result > 0 || result == -ECANCELED);
    for (size_t i = 0; i < bytes.size; i++)
        cr_assert_eq(bytes.data[i], t->received_bytes++ / TRUSTED_CHUNK_BYTES);
    if (t->received_bytes == TRUSTED_CHUNKS * TRUSTED_CHUNK_BYTES)
        loop_stop(t->slow->loop);
}

/* Opens a loop with busy streams, each buffer of which takes a whole turn to process. The loop
 * stops before all of them have been served once. */
static struct io *busy_open(struct slow *s, int ret_quiet_fds[2])
{
    struct loop_options options = loop_fixture_options();
    options.recv_buffer_count = FEW_BUFFERS;
    options.recv_buffer_bytes = 64;
    static uint8_t out[SLOW_BUFFERS * 64];
    struct loop *l = s->loop = loop_fixture_open(&options);
    struct io *io = loop_io(l);
    int fds[BUSY_STREAMS][2];
    loop_fixture_pair(l, ret_quiet_fds);
    for (int i = 0; i < BUSY_STREAMS; i++) {
        loop_fixture_pair(l, fds[i]);
        cr_assert_eq(write(fds[i][0], out, sizeof out), sizeof out);
    }
    for (int i = 0; i < BUSY_STREAMS; i++)
        cr_assert_eq(io->ops->recv(io, fds[i][1], slow_on_recv, s, NULL), 0);
    return io;
}

LOOP_TEST(loop_recv, a_stream_with_priority_overtakes_busy_ones, .timeout = 600)
{
    struct slow s = { 0 };
    struct trusted t = { .slow = &s };
    struct io *io = busy_open(&s, t.fds);
    struct io_ref ref;
    cr_assert_eq(io->ops->recv(io, t.fds[1], trusted_on_recv, &t, &ref), 0);
    io->ops->prioritize(io, ref);
    trusted_send(&t, 0);
    loop_fixture_run(s.loop);
    cr_expect_eq(t.received_bytes, TRUSTED_CHUNKS * TRUSTED_CHUNK_BYTES);
    loop_close(s.loop);
}

static void count_accepted(void *owner, int fd)
{
    *(unsigned *)owner += fd >= 0 && close(fd) == 0;
}

LOOP_TEST(loop_recv, accepts_do_not_wait_for_busy_streams, .timeout = 600)
{
    enum { CLIENTS = 2 * LOOP_ACCEPTS_PER_TURN };
    struct slow s = { 0 };
    int fds[2];
    unsigned accepted = 0;
    struct io *io = busy_open(&s, fds);
    struct io_addr any = loop_fixture_loopback(), bound;
    int listener = io->ops->listen(io, &any, &bound);
    for (int i = 0; i < CLIENTS; i++) {
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        cr_assert_eq(connect(fd, (const struct sockaddr *)&bound.sa, bound.sa_size), 0);
        close(fd);
    }
    cr_assert_eq(io->ops->accept(io, listener, count_accepted, &accepted, NULL), 0);
    loop_fixture_run(s.loop);
    cr_expect_eq(accepted, CLIENTS);
    loop_close(s.loop);
}

/* ---- completions do not pile up in the kernel ---- */

struct burst {
    struct loop *loop;
    unsigned received;
    unsigned queued; /* after the first completion */
};

static void burst_on_recv(void *owner, struct slice bytes, int32_t result)
{
    struct burst *b = owner;
    cr_assert(result > 0 || result == -ECANCELED);
    if (bytes.size > 0 && b->received++ == 0)
        b->queued = io_uring_cq_ready(&b->loop->ring->uring);
    loop_stop(b->loop);
}

Test(loop_recv, a_turn_collects_the_completions_of_all_ready_streams, .timeout = 600)
{
    enum { STREAMS = 200 };
    loop_fixture_need_io_uring();
    struct loop_options options = loop_fixture_options();
    options.engine = LOOP_ENGINE_IO_URING;
    options.op_count_max = 2 * STREAMS;
    struct burst b = { .loop = loop_fixture_open(&options) };
    struct io *io = loop_io(b.loop);
    int fds[STREAMS][2];
    for (int i = 0; i < STREAMS; i++) {
        cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds[i]), 0);
        cr_assert_eq(io->ops->recv(io, fds[i][1], burst_on_recv, &b, NULL), 0);
    }
    loop_fixture_settle(b.loop);
    for (int i = 0; i < STREAMS; i++)
        cr_assert_eq(write(fds[i][0], "x", 1), 1);
    loop_fixture_run(b.loop);
    cr_expect_geq(b.queued, STREAMS - 1);
    loop_close(b.loop);
}

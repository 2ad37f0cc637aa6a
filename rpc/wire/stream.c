#include "rpc/wire/stream.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"

/* Both directions of a stream with a filter. The owner's receive and send are separate from those
 * of the socket, since a greeting receives and sends without the owner. */
struct wire_filtered {
    struct wire_stream *stream;
    struct wire_filter *filter;
    void *state;
    bool begins;    /* starts the greeting, as the dialling side does */
    bool has_begun; /* a step of the greeting has run */
    bool has_greeted;
    bool has_ended; /* the other side will send no more */
    int32_t failed; /* -errno once the stream can no longer be used */

    struct io_job job; /* runs the greeting */
    bool has_priority;
    struct wire_priority *priority_budget; /* NULL: no limit */
    uint64_t job_cpu_us;
    bool is_greeting;
    atomic_bool is_given_up; /* shut down: nobody needs the greeting any more */
    enum wire_greeting greeting;
    struct buffer held; /* received during the greeting */

    io_recv_fn *recv_fn; /* the owner's; NULL: the owner does not receive */
    void *recv_owner;
    bool is_receiving;  /* a receive on the socket is in flight */
    bool is_held_back;  /* do not receive until the greeting is over */
    int32_t recv_ended; /* how the socket's last receive ended */

    io_done_fn *send_fn; /* the owner's; NULL: the owner does not send */
    void *send_owner;
    struct slice plain;
    size_t plain_done_bytes;
    bool is_sending; /* a send on the socket is in flight */
    struct buffer out;
};

/* ---- ends ---- */

static void receive_no_more(struct wire_filtered *f)
{
    f->is_held_back = false;
    if (f->is_receiving)
        io_cancel(f->stream->io, f->stream->recv_ref);
}

/* Bytes that the filter still has to send, perhaps with the reason, are sent all the same. */
static void fail(struct wire_filtered *f, int32_t error)
{
    if (f->failed == 0)
        f->failed = error;
    receive_no_more(f);
}

static int32_t recv_result(const struct wire_filtered *f)
{
    if (f->failed != 0)
        return f->failed;
    return f->has_ended ? 0 : f->recv_ended;
}

/* Tells the owner which operations are over. In the callback of its last operation the owner may
 * free the stream, so nothing is touched after that call. While the other operation is under way
 * the owner cannot free it. */
static void settle(struct wire_filtered *f)
{
    if (f->is_greeting)
        return;
    bool is_sent = f->failed == 0 && f->has_greeted && f->plain_done_bytes == f->plain.size &&
                   f->out.size == 0;
    bool is_over = !f->is_receiving && (f->failed != 0 || !f->has_greeted);
    if (f->send_fn && !f->is_sending && (is_sent || is_over)) {
        io_done_fn *fn = f->send_fn;
        bool was_last = !f->recv_fn;
        f->send_fn = NULL;
        int32_t error = f->failed != 0 ? f->failed : -ECANCELED;
        fn(f->send_owner, is_sent ? (int32_t)f->plain.size : error);
        if (was_last)
            return;
    }
    if (f->recv_fn && !f->is_receiving && !f->is_held_back && (f->send_fn || !f->is_sending)) {
        io_recv_fn *fn = f->recv_fn;
        f->recv_fn = NULL;
        fn(f->recv_owner, (struct slice){ 0 }, recv_result(f));
    }
}

/* ---- sending ---- */

static void on_raw_sent(void *owner, int32_t result);

/* Loads the filter's own bytes first, then a piece of the owner's. */
static bool out_load(struct wire_filtered *f)
{
    const struct wire_filter_ops *ops = f->filter->ops;
    if (!ops->drain(f->state, &f->out))
        return false;
    size_t left = f->plain.size - f->plain_done_bytes;
    if (f->out.size > 0 || !f->has_greeted || f->failed != 0 || !f->send_fn || left == 0)
        return true;
    size_t piece = left < WIRE_PIECE_BYTES ? left : WIRE_PIECE_BYTES;
    if (!ops->write(f->state, slice_of(f->plain.data + f->plain_done_bytes, piece)))
        return false;
    f->plain_done_bytes += piece;
    return ops->drain(f->state, &f->out);
}

static void send_more(struct wire_filtered *f)
{
    struct wire_stream *s = f->stream;
    if (f->is_sending || f->is_greeting)
        return;
    if (!out_load(f)) {
        fail(f, -EPROTO);
        return;
    }
    if (f->out.size == 0)
        return;
    int err = s->io->ops->send(s->io, s->fd, buffer_slice(&f->out), on_raw_sent, f, &s->send_ref);
    f->is_sending = err == 0;
    if (err != 0)
        fail(f, err);
}

static void on_raw_sent(void *owner, int32_t result)
{
    struct wire_filtered *f = owner;
    f->is_sending = false;
    buffer_done(&f->out);
    if (result < 0)
        fail(f, result);
    else
        send_more(f);
    settle(f);
}

/* ---- receiving ---- */

static void greet_begin(struct wire_filtered *f);

static int64_t read_timed(struct wire_filtered *f, uint8_t *to, size_t size)
{
    struct wire_stream *s = f->stream;
    if (!s->on_read_time)
        return f->filter->ops->read(f->state, to, size);
    uint64_t began_us = s->io->ops->now_us(s->io);
    int64_t got = f->filter->ops->read(f->state, to, size);
    s->on_read_time(s, s->io->ops->now_us(s->io) - began_us);
    return got;
}

/* The owner may cancel in the meantime, but bytes that were received are still delivered. */
static void deliver(struct wire_filtered *f)
{
    uint8_t plain[16 * 1024]; /* the largest TLS record */
    int64_t size;
    while ((size = read_timed(f, plain, sizeof plain)) > 0)
        f->recv_fn(f->recv_owner, slice_of(plain, (size_t)size), (int32_t)size);
    if (size == -ESHUTDOWN) {
        f->has_ended = true;
        receive_no_more(f);
    } else if (size < 0) {
        fail(f, (int32_t)size);
    }
}

static void hold_back(struct wire_filtered *f)
{
    if (f->is_receiving && !f->is_held_back)
        io_cancel(f->stream->io, f->stream->recv_ref);
    f->is_held_back = true;
}

static void report_handshake(struct wire_filtered *f)
{
    if (f->stream->on_handshake)
        f->stream->on_handshake(f->stream, f->has_begun && !f->has_greeted, f->held.capacity);
}

static void take(struct wire_filtered *f, struct slice bytes)
{
    if (f->failed != 0 || f->has_ended || atomic_load(&f->is_given_up))
        return;
    if (f->is_greeting) {
        if (!buffer_add(&f->held, bytes))
            fail(f, -ENOMEM);
        else if (f->held.size >= WIRE_HELD_BYTES)
            hold_back(f);
        report_handshake(f);
        return;
    }
    if (!f->filter->ops->take(f->state, bytes)) {
        fail(f, -EPROTO);
        return;
    }
    if (f->has_greeted)
        deliver(f);
    else
        greet_begin(f);
    send_more(f);
}

static void on_raw_recv(void *owner, struct slice bytes, int32_t result);

static int raw_recv(struct wire_filtered *f)
{
    struct wire_stream *s = f->stream;
    int err = s->io->ops->recv(s->io, s->fd, on_raw_recv, f, &s->recv_ref);
    f->is_receiving = err == 0;
    return err;
}

/* Resumes a paused receive once both the greeting and the old receive are over. */
static void receive_again(struct wire_filtered *f)
{
    if (!f->is_held_back || f->is_receiving || f->is_greeting)
        return;
    f->is_held_back = false;
    if (f->recv_ended == -ECANCELED)
        f->recv_ended = raw_recv(f);
}

static void on_raw_recv(void *owner, struct slice bytes, int32_t result)
{
    struct wire_filtered *f = owner;
    if (bytes.size > 0) {
        take(f, bytes);
        return;
    }
    f->is_receiving = false;
    f->recv_ended = result;
    receive_again(f);
    settle(f);
}

/* ---- greeting ---- */

enum { US_PER_S = 1000 * 1000 };

static bool priority_is_left(const struct wire_filtered *f)
{
    const struct wire_priority *p = f->priority_budget;
    return f->has_priority && (!p || p->full_at_us < io_now_ms(f->stream->io) * 1000 + US_PER_S);
}

static void priority_charge(struct wire_filtered *f)
{
    struct wire_priority *p = f->priority_budget;
    if (!p || !f->job.is_first)
        return;
    uint64_t now_us = io_now_ms(f->stream->io) * 1000;
    p->full_at_us = (p->full_at_us > now_us ? p->full_at_us : now_us) +
                    f->job_cpu_us * US_PER_S / WIRE_PRIORITY_US_PER_S;
}

static void greet_run(struct io_job *job)
{
    struct wire_filtered *f = LIST_ENTRY(job, struct wire_filtered, job);
    struct io *io = f->stream->io;
    uint64_t began_us = f->priority_budget ? io->ops->cpu_us(io) : 0;
    f->greeting =
        atomic_load(&f->is_given_up) ? WIRE_GREETING_GOES_ON : f->filter->ops->greet(f->state);
    f->job_cpu_us = f->priority_budget ? io->ops->cpu_us(io) - began_us : 0;
}

static void on_revoked(void *owner)
{
    fail(owner, -EPROTO);
}

static void greet_done(struct io_job *job)
{
    struct wire_filtered *f = LIST_ENTRY(job, struct wire_filtered, job);
    const struct wire_filter_ops *ops = f->filter->ops;
    priority_charge(f);
    f->is_greeting = false;
    f->has_begun = true;
    f->has_greeted = f->greeting == WIRE_GREETING_DONE;
    struct buffer held = f->held;
    f->held = buffer_growable(BUFFER_UNCAPPED);
    report_handshake(f);
    if (f->greeting != WIRE_GREETING_GOES_ON)
        ops->greeted(f->state, f->has_greeted);
    if (f->greeting == WIRE_GREETING_FAILED ||
        (f->has_greeted && ops->watch && !ops->watch(f->state, on_revoked, f)))
        fail(f, -EPROTO);
    else if (f->has_greeted)
        deliver(f); /* bytes that came with the last part of the greeting */
    send_more(f);
    if (held.size > 0)
        take(f, buffer_slice(&held));
    buffer_done(&held);
    receive_again(f);
    settle(f);
}

static void greet_begin(struct wire_filtered *f)
{
    f->is_greeting = true;
    f->job = (struct io_job){
        .run = greet_run, .done = greet_done, .lane = IO_LANE_GREET, .is_first = priority_is_left(f)
    };
    list_init(&f->job.link);
    io_offload(f->stream->io, &f->job);
}

/* ---- the owner's side ---- */

bool wire_open(struct wire_stream *s, struct io *io, int fd, struct wire_filter *filter,
               enum wire_side side, const char *host)
{
    *s = (struct wire_stream){ .io = io, .fd = fd };
    if (!filter)
        return true;
    struct wire_filtered *f = calloc(1, sizeof *f);
    void *state = f ? filter->ops->open(filter, side, host) : NULL;
    if (!state) {
        free(f);
        return false;
    }
    f->stream = s;
    f->filter = filter;
    f->state = state;
    f->held = buffer_growable(BUFFER_UNCAPPED); /* receiving pauses at WIRE_HELD_BYTES */
    f->out = buffer_growable(BUFFER_UNCAPPED);  /* loaded one piece at a time */
    f->begins = side == WIRE_DIALLED;
    s->filtered = f;
    return true;
}

void wire_prioritize(struct wire_stream *s, struct wire_priority *budget)
{
    if (!s->filtered)
        return;
    s->filtered->has_priority = true;
    s->filtered->priority_budget = budget;
}

int wire_recv(struct wire_stream *s, io_recv_fn *fn, void *owner)
{
    struct wire_filtered *f = s->filtered;
    if (!f)
        return s->io->ops->recv(s->io, s->fd, fn, owner, &s->recv_ref);
    ASSERT(!f->recv_fn && !f->is_receiving);
    if (f->failed != 0)
        return f->failed;
    int err = raw_recv(f);
    if (err != 0)
        return err;
    f->recv_fn = fn;
    f->recv_owner = owner;
    if (f->begins)
        greet_begin(f);
    f->begins = false;
    return 0;
}

int wire_send(struct wire_stream *s, struct slice bytes, io_done_fn *fn, void *owner)
{
    struct wire_filtered *f = s->filtered;
    if (!f)
        return s->io->ops->send(s->io, s->fd, bytes, fn, owner, &s->send_ref);
    ASSERT(!f->send_fn && bytes.size > 0);
    if (f->failed != 0)
        return f->failed;
    f->send_fn = fn;
    f->send_owner = owner;
    f->plain = bytes;
    f->plain_done_bytes = 0;
    send_more(f);
    if (f->failed != 0)
        f->send_fn = NULL; /* the error is returned here, so no completion follows */
    return f->failed;
}

void wire_recv_cancel(struct wire_stream *s)
{
    if (s->filtered)
        receive_no_more(s->filtered);
    else
        io_cancel(s->io, s->recv_ref);
}

void wire_send_cancel(struct wire_stream *s)
{
    if (!s->filtered || s->filtered->is_sending)
        io_cancel(s->io, s->send_ref);
}

void wire_end(struct wire_stream *s)
{
    struct wire_filtered *f = s->filtered;
    if (!f || !f->has_greeted || f->failed != 0)
        return;
    ASSERT(!f->send_fn);
    f->filter->ops->end(f->state);
    send_more(f);
}

void wire_shutdown(struct wire_stream *s)
{
    if (s->filtered) {
        atomic_store(&s->filtered->is_given_up, true);
        buffer_done(&s->filtered->held); /* its job may wait in the queue for long */
    }
    s->io->ops->shutdown(s->io, s->fd);
}

void wire_close(struct wire_stream *s)
{
    struct wire_filtered *f = s->filtered;
    if (f) {
        ASSERT(!f->is_receiving && !f->is_sending && !f->is_greeting);
        f->filter->ops->close(f->state);
        buffer_done(&f->held);
        buffer_done(&f->out);
        free(f);
        s->filtered = NULL;
    }
    s->io->ops->close(s->io, s->fd);
}

bool wire_is_encrypted(const struct wire_stream *s)
{
    const struct wire_filtered *f = s->filtered;
    return f && f->has_greeted && f->filter->ops->is_encrypted(f->state);
}

const char *wire_user(const struct wire_stream *s)
{
    const struct wire_filtered *f = s->filtered;
    return f && f->has_greeted ? f->filter->ops->user(f->state) : NULL;
}

bool wire_proves_host(const struct wire_stream *s, const char *host)
{
    const struct wire_filtered *f = s->filtered;
    return !f || f->filter->ops->proves_host(f->state, host);
}

#include "rpc/wire/stream.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"

/* These enums are packed, because testing a byte takes one instruction less than testing an int. */
enum __attribute__((packed)) phase {
    PHASE_DIALLED,     /* the first wire_recv initiates the handshake */
    PHASE_NEW,         /* no handshake step has finished */
    PHASE_HANDSHAKING, /* also after the handshake has failed */
    PHASE_ESTABLISHED,
};

enum __attribute__((packed)) job_state {
    JOB_NONE,
    JOB_QUEUED, /* the step is waiting in the handshake queue */
    JOB_RUNNING,
};

/* The receive on the socket. */
enum __attribute__((packed)) recv_state {
    RECV_NONE,
    RECV_ACTIVE,
    RECV_CANCELLED, /* but still in flight */
};

/* The state of a filtered stream. The owner's receive and send are separate from the socket's,
 * because the handshake receives and sends without involving the owner. */
struct wire_filtered {
    struct wire_stream *stream;
    struct wire_filter *filter;
    void *state; /* NULL: the handshake was abandoned */
    enum phase phase;
    bool has_ended; /* the peer will send no more */
    int32_t failed; /* -errno once the stream can no longer be used */

    struct handshake_queue *queue; /* NULL: steps start immediately */
    struct addr_source from;
    struct handshake_step step;
    struct io_job job;
    enum job_state job_state; /* a running job owns `state` and the next three fields */
    struct buffer job_input;  /* consumed up to job_done_bytes */
    size_t job_done_bytes;
    enum wire_handshake handshake_result;
    atomic_bool is_abandoned; /* shut down: the input is no longer needed */

    struct buffer backlog; /* ciphertext, consumed up to backlog_offset */
    size_t backlog_offset;
    uint32_t backlog_recvs;
    struct slice borrowed; /* during `dispatch`: ciphertext that is still in the receive buffer */
    bool has_leftover;     /* the filter may hold input that followed the handshake */
    bool in_dispatch;

    io_recv_fn *recv_fn; /* the owner's callback; NULL: no receive is pending */
    void *recv_owner;
    enum recv_state recv_state;
    bool is_recv_paused; /* do not receive until `backlog` is consumed */
    int32_t recv_ended;  /* result of the socket's last receive */

    io_done_fn *send_fn; /* the owner's callback; NULL: no send is pending */
    void *send_owner;
    struct slice plain;
    size_t plain_done_bytes;
    bool is_sending; /* a send on the socket is in flight */
    struct buffer out;
};

/* ---- the socket ---- */

static int socket_recv(struct wire_stream *s, io_recv_fn *fn, void *owner)
{
    int err = s->io->ops->recv(s->io, s->fd, fn, owner, &s->recv_ref);
    if (err == 0 && s->has_priority)
        s->io->ops->prioritize(s->io, s->recv_ref);
    return err;
}

static int socket_send(struct wire_stream *s, struct slice bytes, io_done_fn *fn, void *owner)
{
    int err = s->io->ops->send(s->io, s->fd, bytes, fn, owner, &s->send_ref);
    if (err == 0 && s->has_priority)
        s->io->ops->prioritize(s->io, s->send_ref);
    return err;
}

void wire_prioritize(struct wire_stream *s)
{
    s->has_priority = s->io->ops->prioritize != NULL;
    if (s->has_priority)
        s->io->ops->prioritize(s->io, s->recv_ref);
}

/* ---- the ciphertext backlog ---- */

static struct slice chunk_of(const struct buffer *b, size_t done_bytes)
{
    size_t left = b->size - done_bytes;
    if (left == 0)
        return slice_of(NULL, 0);
    return slice_of(b->data + done_bytes, left < WIRE_DECRYPT_BYTES ? left : WIRE_DECRYPT_BYTES);
}

static bool has_ciphertext(const struct wire_filtered *f)
{
    return f->phase == PHASE_ESTABLISHED &&
           (f->backlog.size > 0 || f->borrowed.size > 0 || f->has_leftover);
}

static void report_memory(struct wire_filtered *f)
{
    if (f->stream->on_memory)
        f->stream->on_memory(f->stream, f->phase == PHASE_HANDSHAKING,
                             f->backlog.capacity + f->job_input.capacity);
}

static void input_drop(struct wire_filtered *f)
{
    bool had_buffer = f->backlog.capacity > 0;
    buffer_done(&f->backlog);
    f->backlog_offset = 0;
    f->borrowed.size = 0;
    f->has_leftover = false;
    if (had_buffer)
        report_memory(f);
}

/* ---- completion ---- */

static void receive_stop(struct wire_filtered *f)
{
    f->is_recv_paused = false;
    if (f->recv_state != RECV_ACTIVE)
        return;
    f->recv_state = RECV_CANCELLED;
    io_cancel(f->stream->io, f->stream->recv_ref);
}

/* The filter's pending output is still sent, since it may include an alert with the reason. */
static void fail(struct wire_filtered *f, int32_t error)
{
    if (f->failed == 0)
        f->failed = error;
    receive_stop(f);
}

static int32_t recv_result(const struct wire_filtered *f)
{
    if (f->failed != 0)
        return f->failed;
    return f->has_ended ? 0 : f->recv_ended;
}

/* Whether a pending send can no longer succeed. */
static bool is_over(const struct wire_filtered *f)
{
    return f->recv_state == RECV_NONE && (f->failed != 0 || f->phase != PHASE_ESTABLISHED);
}

/* Completes the owner's finished operations. The owner may free the stream in the callback of its
 * last operation, so nothing may be accessed after that call. The stream stays valid as long as the
 * other operation is pending. */
static void complete_pending(struct wire_filtered *f)
{
    if (f->job_state != JOB_NONE || f->in_dispatch)
        return;
    if (f->failed != 0 || f->has_ended ||
        (f->recv_state == RECV_NONE && f->recv_ended != -ECANCELED))
        input_drop(f);
    bool is_sent = f->failed == 0 && f->phase == PHASE_ESTABLISHED &&
                   f->plain_done_bytes == f->plain.size && f->out.size == 0;
    if (f->send_fn && !f->is_sending && (is_sent || is_over(f))) {
        io_done_fn *fn = f->send_fn;
        bool was_last = !f->recv_fn;
        f->send_fn = NULL;
        int32_t error = f->failed != 0 ? f->failed : -ECANCELED;
        fn(f->send_owner, is_sent ? (int32_t)f->plain.size : error);
        if (was_last || f->job_state == JOB_RUNNING) /* the owner has shut the stream down */
            return;
    }
    if (f->recv_fn && f->recv_state == RECV_NONE && !f->is_recv_paused && !has_ciphertext(f) &&
        (f->send_fn || !f->is_sending)) {
        io_recv_fn *fn = f->recv_fn;
        f->recv_fn = NULL;
        fn(f->recv_owner, (struct slice){ 0 }, recv_result(f));
    }
}

/* ---- sending ---- */

static void on_raw_sent(void *owner, int32_t result);

/* Loads the filter's own output first, then a chunk of the owner's. */
static bool out_load(struct wire_filtered *f)
{
    const struct wire_filter_ops *ops = f->filter->ops;
    if (!ops->drain(f->state, &f->out))
        return false;
    size_t left = f->plain.size - f->plain_done_bytes;
    if (f->out.size > 0 || f->phase != PHASE_ESTABLISHED || f->failed != 0 || !f->send_fn ||
        left == 0)
        return true;
    size_t chunk = left < WIRE_CHUNK_BYTES ? left : WIRE_CHUNK_BYTES;
    if (!ops->write(f->state, slice_of(f->plain.data + f->plain_done_bytes, chunk)))
        return false;
    f->plain_done_bytes += chunk;
    return ops->drain(f->state, &f->out);
}

static void send_more(struct wire_filtered *f)
{
    struct wire_stream *s = f->stream;
    if (f->is_sending || f->job_state == JOB_RUNNING || !f->state)
        return;
    if (!out_load(f)) {
        fail(f, -EPROTO);
        return;
    }
    if (f->out.size == 0)
        return;
    int err = socket_send(s, buffer_slice(&f->out), on_raw_sent, f);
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
    complete_pending(f);
}

/* ---- receiving ---- */

static void handshake_schedule(struct wire_filtered *f);

static int64_t read_timed(struct wire_filtered *f, struct slice *input, uint8_t *to, size_t size)
{
    struct wire_stream *s = f->stream;
    if (!s->on_read_time)
        return f->filter->ops->read(f->state, input, to, size);
    uint64_t start_us = s->io->ops->now_us(s->io);
    int64_t got = f->filter->ops->read(f->state, input, to, size);
    s->on_read_time(s, s->io->ops->now_us(s->io) - start_us);
    return got;
}

/* Delivers everything that was received, even if the owner cancels in the meantime. */
static void deliver(struct wire_filtered *f, struct slice input)
{
    uint8_t plain[16 * 1024]; /* the largest TLS record */
    int64_t size;
    while ((size = read_timed(f, &input, plain, sizeof plain)) > 0)
        f->recv_fn(f->recv_owner, slice_of(plain, (size_t)size), (int32_t)size);
    if (size == -ESHUTDOWN) {
        f->has_ended = true;
        receive_stop(f);
    } else if (size < 0) {
        fail(f, (int32_t)size);
    }
}

/* Completions that the kernel has already queued still arrive after the pause. */
static void backlog_add(struct wire_filtered *f, struct slice bytes)
{
    f->backlog_recvs = f->backlog.size > 0 ? f->backlog_recvs + 1 : 1;
    bool is_full = f->backlog.size + bytes.size >= WIRE_BACKLOG_BYTES ||
                   f->backlog_recvs >= WIRE_BACKLOG_RECVS;
    if (!buffer_add(&f->backlog, bytes)) {
        fail(f, -ENOMEM);
    } else if (is_full && f->recv_state == RECV_ACTIVE) {
        receive_stop(f);
        f->is_recv_paused = true;
    }
    report_memory(f);
}

/* The filter reads the receive buffer in place. It takes a copy of the backlog's chunk, because the
 * owner may free the backlog in its callback, with wire_shutdown. */
static void decrypt_chunk(struct wire_filtered *f)
{
    struct slice input = { 0 };
    struct slice chunk = chunk_of(&f->backlog, f->backlog_offset);
    if (chunk.size > 0) {
        f->backlog_offset += chunk.size;
    } else if (f->borrowed.size > 0) {
        input = f->borrowed;
        input.size = input.size < WIRE_DECRYPT_BYTES ? input.size : WIRE_DECRYPT_BYTES;
        f->borrowed = slice_of(f->borrowed.data + input.size, f->borrowed.size - input.size);
    }
    f->has_leftover = false;
    if (chunk.size > 0 && !f->filter->ops->take(f->state, chunk))
        fail(f, -EPROTO);
    if (f->backlog.size > 0 && f->backlog_offset == f->backlog.size)
        input_drop(f);
    if (f->failed == 0)
        deliver(f, input);
    if (f->failed != 0 || f->has_ended)
        input_drop(f);
    send_more(f);
}

/* Bytes that the owner decrypts immediately are not copied. */
static void dispatch(struct wire_filtered *f, struct slice bytes)
{
    if (f->backlog.size > 0 && bytes.size > 0)
        backlog_add(f, bytes);
    else
        f->borrowed = bytes;
    f->in_dispatch = true;
    if (f->stream->on_ciphertext)
        f->stream->on_ciphertext(f->stream);
    while (!f->stream->on_ciphertext && has_ciphertext(f))
        decrypt_chunk(f);
    f->in_dispatch = false;
    if (f->borrowed.size > 0)
        backlog_add(f, f->borrowed);
    f->borrowed.size = 0;
}

static void take(struct wire_filtered *f, struct slice bytes)
{
    if (f->failed != 0 || f->has_ended || atomic_load(&f->is_abandoned))
        return;
    if (f->phase == PHASE_ESTABLISHED) {
        dispatch(f, bytes);
        return;
    }
    backlog_add(f, bytes);
    if (f->job_state == JOB_NONE && f->failed == 0)
        handshake_schedule(f);
}

static void on_raw_recv(void *owner, struct slice bytes, int32_t result);

static int raw_recv(struct wire_filtered *f)
{
    int err = socket_recv(f->stream, on_raw_recv, f);
    f->recv_state = err == 0 ? RECV_ACTIVE : RECV_NONE;
    return err;
}

/* Resumes a paused receive once the old one has completed and the ciphertext is consumed. */
static void receive_resume(struct wire_filtered *f)
{
    if (!f->is_recv_paused || f->recv_state != RECV_NONE)
        return;
    bool was_paused = f->recv_ended == -ECANCELED;
    if (was_paused && (f->backlog.size > 0 || f->job_state == JOB_RUNNING))
        return;
    f->is_recv_paused = false;
    if (was_paused)
        f->recv_ended = raw_recv(f);
}

static void on_raw_recv(void *owner, struct slice bytes, int32_t result)
{
    struct wire_filtered *f = owner;
    if (bytes.size > 0) {
        take(f, bytes);
        return;
    }
    f->recv_state = RECV_NONE;
    f->recv_ended = result;
    receive_resume(f);
    complete_pending(f);
}

/* ---- handshake ---- */

/* Feeds the input in chunks, so that data following the handshake stays outside the filter. */
static void handshake_run(struct io_job *job)
{
    struct wire_filtered *f = LIST_ENTRY(job, struct wire_filtered, job);
    const struct wire_filter_ops *ops = f->filter->ops;
    f->handshake_result = WIRE_HANDSHAKE_PENDING;
    while (f->handshake_result == WIRE_HANDSHAKE_PENDING && !atomic_load(&f->is_abandoned)) {
        struct slice chunk = chunk_of(&f->job_input, f->job_done_bytes);
        f->job_done_bytes += chunk.size;
        bool is_taken = chunk.size == 0 || ops->take(f->state, chunk);
        f->handshake_result = is_taken ? ops->handshake(f->state) : WIRE_HANDSHAKE_FAILED;
        if (f->job_done_bytes == f->job_input.size)
            break;
    }
}

static void on_revoked(void *owner)
{
    fail(owner, -EPROTO);
}

/* Puts the step's unconsumed input back in front of whatever has arrived since. */
static void job_input_return(struct wire_filtered *f)
{
    if (f->job_done_bytes < f->job_input.size && !atomic_load(&f->is_abandoned)) {
        if (f->backlog.size > 0 && !buffer_add(&f->job_input, buffer_slice(&f->backlog)))
            fail(f, -ENOMEM);
        buffer_done(&f->backlog);
        f->backlog = f->job_input;
        f->backlog_offset = f->job_done_bytes;
        f->job_input = buffer_growable(BUFFER_UNCAPPED);
    }
    buffer_done(&f->job_input);
}

static void handshake_finish(struct io_job *job)
{
    struct wire_filtered *f = LIST_ENTRY(job, struct wire_filtered, job);
    const struct wire_filter_ops *ops = f->filter->ops;
    f->job_state = JOB_NONE;
    f->phase = f->handshake_result == WIRE_HANDSHAKE_DONE ? PHASE_ESTABLISHED : PHASE_HANDSHAKING;
    if (f->queue)
        handshake_queue_finish(f->queue);
    job_input_return(f);
    report_memory(f);
    if (f->handshake_result != WIRE_HANDSHAKE_PENDING)
        ops->handshake_done(f->state, f->phase == PHASE_ESTABLISHED, f->stream->remote);
    if (f->handshake_result == WIRE_HANDSHAKE_FAILED ||
        (f->phase == PHASE_ESTABLISHED && ops->watch && !ops->watch(f->state, on_revoked, f)))
        fail(f, -EPROTO);
    send_more(f);
    bool is_wanted = f->failed == 0 && !atomic_load(&f->is_abandoned);
    f->has_leftover = is_wanted && f->phase == PHASE_ESTABLISHED;
    if (f->has_leftover)
        dispatch(f, slice_of(NULL, 0));
    else if (is_wanted && f->backlog.size > 0)
        handshake_schedule(f);
    receive_resume(f);
    complete_pending(f);
}

static void job_start(struct wire_filtered *f, void (*run)(struct io_job *job),
                      void (*done)(struct io_job *job))
{
    f->job_state = JOB_RUNNING;
    io_job_start(f->stream->io, &f->job, IO_POOL_HANDSHAKE, run, done);
}

static void handshake_start(struct handshake_step *step)
{
    struct wire_filtered *f = LIST_ENTRY(step, struct wire_filtered, step);
    f->job_input = f->backlog;
    f->job_done_bytes = 0;
    f->backlog = buffer_growable(BUFFER_UNCAPPED);
    job_start(f, handshake_run, handshake_finish);
}

static void handshake_schedule(struct wire_filtered *f)
{
    enum handshake_stage stage = f->phase == PHASE_HANDSHAKING ? HANDSHAKE_BEGUN : HANDSHAKE_NEW;
    f->step.start = handshake_start;
    f->job_state = JOB_QUEUED;
    if (!f->queue) {
        handshake_start(&f->step);
    } else if (!handshake_queue_add(f->queue, &f->step, f->from, stage)) {
        f->job_state = JOB_NONE;
        fail(f, -ENOMEM);
    }
}

/* An empty job completes a receive that has no socket operation in flight. */
static void wake_run(struct io_job *job)
{
    (void)job;
}

static void wake_done(struct io_job *job)
{
    struct wire_filtered *f = LIST_ENTRY(job, struct wire_filtered, job);
    f->job_state = JOB_NONE;
    complete_pending(f);
}

/* ---- public interface ---- */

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
    f->backlog = buffer_growable(BUFFER_UNCAPPED); /* receiving pauses at WIRE_BACKLOG_BYTES */
    f->out = buffer_growable(BUFFER_UNCAPPED);     /* loaded one chunk at a time */
    f->phase = side == WIRE_DIALLED ? PHASE_DIALLED : PHASE_NEW;
    s->filtered = f;
    return true;
}

void wire_schedule(struct wire_stream *s, struct handshake_queue *queue, struct addr_source from)
{
    if (!s->filtered)
        return;
    s->filtered->queue = queue;
    s->filtered->from = from;
}

bool wire_has_ciphertext(const struct wire_stream *s)
{
    return s->filtered && has_ciphertext(s->filtered);
}

void wire_decrypt(struct wire_stream *s)
{
    struct wire_filtered *f = s->filtered;
    ASSERT(has_ciphertext(f));
    decrypt_chunk(f);
    if (f->in_dispatch)
        return;
    receive_resume(f);
    complete_pending(f);
}

int wire_recv(struct wire_stream *s, io_recv_fn *fn, void *owner)
{
    struct wire_filtered *f = s->filtered;
    if (!f)
        return socket_recv(s, fn, owner);
    ASSERT(!f->recv_fn && f->recv_state == RECV_NONE);
    if (f->failed != 0)
        return f->failed;
    int err = raw_recv(f);
    if (err != 0)
        return err;
    f->recv_fn = fn;
    f->recv_owner = owner;
    if (f->phase == PHASE_DIALLED) {
        f->phase = PHASE_NEW;
        handshake_schedule(f);
    }
    return 0;
}

int wire_send(struct wire_stream *s, struct slice bytes, io_done_fn *fn, void *owner)
{
    struct wire_filtered *f = s->filtered;
    if (!f)
        return socket_send(s, bytes, fn, owner);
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

bool wire_send_is_copied(const struct wire_stream *s)
{
    return s->filtered->plain_done_bytes == s->filtered->plain.size;
}

void wire_recv_cancel(struct wire_stream *s)
{
    if (s->filtered)
        receive_stop(s->filtered);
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
    if (!f || f->phase != PHASE_ESTABLISHED || f->failed != 0)
        return;
    ASSERT(!f->send_fn);
    f->filter->ops->end(f->state);
    send_more(f);
}

void wire_shutdown(struct wire_stream *s)
{
    struct wire_filtered *f = s->filtered;
    s->io->ops->shutdown(s->io, s->fd);
    if (!f || atomic_exchange(&f->is_abandoned, true))
        return;
    f->is_recv_paused = false;
    input_drop(f);
    if (f->job_state == JOB_RUNNING)
        return;
    if (f->job_state == JOB_QUEUED)
        handshake_queue_withdraw(&f->step);
    f->job_state = JOB_NONE;
    if (f->phase != PHASE_ESTABLISHED) {
        f->filter->ops->close(f->state);
        f->state = NULL;
    }
    if (f->recv_fn && f->recv_state == RECV_NONE)
        job_start(f, wake_run, wake_done);
}

void wire_close(struct wire_stream *s)
{
    struct wire_filtered *f = s->filtered;
    if (f) {
        ASSERT(f->recv_state == RECV_NONE && !f->is_sending && f->job_state == JOB_NONE);
        if (f->state)
            f->filter->ops->close(f->state);
        buffer_done(&f->backlog);
        buffer_done(&f->out);
        free(f);
        s->filtered = NULL;
    }
    s->io->ops->close(s->io, s->fd);
}

bool wire_is_encrypted(const struct wire_stream *s)
{
    const struct wire_filtered *f = s->filtered;
    return f && f->phase == PHASE_ESTABLISHED && f->filter->ops->is_encrypted(f->state);
}

const char *wire_filter_error(const struct wire_stream *s)
{
    const struct wire_filtered *f = s->filtered;
    if (!f || f->failed != -EPROTO || f->job_state == JOB_RUNNING || !f->state)
        return NULL;
    const char *why = f->filter->ops->why(f->state);
    return why[0] != '\0' ? why : NULL;
}

const char *wire_cert_name(const struct wire_stream *s)
{
    const struct wire_filtered *f = s->filtered;
    return f && f->phase == PHASE_ESTABLISHED ? f->filter->ops->user(f->state) : NULL;
}

bool wire_certifies(const struct wire_stream *s, const char *host)
{
    const struct wire_filtered *f = s->filtered;
    return f && f->state && f->filter->ops->certifies && f->filter->ops->certifies(f->state, host);
}

bool wire_proves_host(const struct wire_stream *s, const char *host)
{
    const struct wire_filtered *f = s->filtered;
    return !f || (f->state && f->filter->ops->proves_host(f->state, host));
}

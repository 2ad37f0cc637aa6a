/* The epoll engine, for kernels and containers without io_uring.
 *
 * Each descriptor is registered once, edge-triggered (EPOLLET). An operation is attempted as soon
 * as it starts. If it would block, it waits on its descriptor and is retried after the next event.
 * File I/O always blocks, so writes and syncs run on threads. */
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/syscalls.h"
#include "rpc/loop/internal.h"

enum {
    FDS_PER_CHUNK = 1024,
    EVENTS_PER_WAIT = 256,
    WAITS_PER_TURN_MAX = 128, /* enough to reach a member's event after those of all clients */
};

struct epoll_fd {
    struct list readers; /* operations waiting for an event */
    struct list writers;
    bool is_registered; /* registered with epoll */
    bool is_ended;      /* the peer has hung up: a short receive may not be the last event */
};

struct loop_epoll {
    int fd;
    uint8_t *buffer;          /* for receives, recv_buffer_bytes */
    struct epoll_fd **chunks; /* indexed by descriptor; chunks never move, so they can hold lists */
    size_t chunk_count;
    struct list ready; /* operations to try */
};

/* ---- descriptors ---- */

static bool chunks_grow(struct loop_epoll *e, size_t count)
{
    struct epoll_fd **chunks = realloc(e->chunks, count * sizeof *chunks);
    if (!chunks)
        return false;
    e->chunks = chunks;
    for (; e->chunk_count < count; e->chunk_count++)
        chunks[e->chunk_count] = NULL;
    return true;
}

static struct epoll_fd *chunk_new(void)
{
    struct epoll_fd *chunk = calloc(FDS_PER_CHUNK, sizeof *chunk);
    for (size_t i = 0; chunk && i < FDS_PER_CHUNK; i++) {
        list_init(&chunk[i].readers);
        list_init(&chunk[i].writers);
    }
    return chunk;
}

/* Returns NULL if the descriptor has never been seen. */
static struct epoll_fd *fd_find(const struct loop_epoll *e, int fd)
{
    size_t chunk = (size_t)fd / FDS_PER_CHUNK;
    if (fd < 0 || chunk >= e->chunk_count || !e->chunks[chunk])
        return NULL;
    return &e->chunks[chunk][fd % FDS_PER_CHUNK];
}

/* Returns NULL if out of memory. */
static struct epoll_fd *fd_make(struct loop_epoll *e, int fd)
{
    size_t chunk = (size_t)fd / FDS_PER_CHUNK;
    if (chunk >= e->chunk_count && !chunks_grow(e, chunk + 1))
        return NULL;
    if (!e->chunks[chunk])
        e->chunks[chunk] = chunk_new();
    return fd_find(e, fd);
}

/* Registers the descriptor. Returns false if out of memory. Any other epoll error surfaces when an
 * operation is attempted. */
static bool fd_watch(struct loop_epoll *e, int fd)
{
    struct epoll_fd *f = fd_make(e, fd);
    if (!f || f->is_registered)
        return f;
    struct epoll_event event = { .events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                                 .data.fd = fd };
    f->is_registered = epoll_ctl(e->fd, EPOLL_CTL_ADD, fd, &event) == 0;
    return f->is_registered || (errno != ENOMEM && errno != ENOSPC);
}

static void epoll_forget(struct loop *l, int fd)
{
    struct epoll_fd *f = fd_find(l->epoll, fd);
    if (!f)
        return;
    ASSERT(list_is_empty(&f->readers) && list_is_empty(&f->writers));
    f->is_registered = false; /* closing the descriptor removes it from epoll */
    f->is_ended = false;
}

/* ---- files ---- */

static void disk_run(struct io_job *job)
{
    struct loop_op *op = LIST_ENTRY(job, struct loop_op, body.disk.job);
    ssize_t rc;
    if (op->kind == LOOP_OP_SYNC) {
        rc = fdatasync(op->fd);
    } else {
        const struct loop_transfer *t = &op->body.transfer;
        rc = syscall_pwrite(op->fd, loop_transfer_rest(t), t->offset + t->done_bytes,
                            t->durability == LOOP_DURABLE_BY_FLAG);
    }
    op->body.disk.result = rc < 0 ? -errno : (int32_t)rc;
}

static void disk_done(struct io_job *job)
{
    struct loop_op *op = LIST_ENTRY(job, struct loop_op, body.disk.job);
    struct loop *l = op->body.disk.loop;
    l->counters.completions++;
    loop_op_on_result(l, op, &(struct loop_result){ .value = op->body.disk.result });
}

/* ---- starting and cancelling ---- */

static bool epoll_arm(struct loop *l, struct loop_op *op)
{
    struct loop_epoll *e = l->epoll;
    if (op->kind == LOOP_OP_WRITE || op->kind == LOOP_OP_SYNC) {
        op->body.disk =
            (struct loop_disk){ .loop = l, .job = { .run = disk_run, .done = disk_done } };
        loop_jobs_queue_disk(l, &op->body.disk.job);
        return true;
    }
    if (op->fd >= 0 && !fd_watch(e, op->fd))
        return false;
    /* A watch need not be attempted, since epoll also reports descriptors that are already
     * readable. */
    struct epoll_fd *f = fd_find(e, op->fd);
    bool is_watch = op->kind == LOOP_OP_WATCH || op->kind == LOOP_OP_WAKE;
    list_push_back(f && is_watch ? &f->readers : &e->ready, &op->link);
    return true;
}

/* A write or sync on a thread cannot be interrupted, so it completes with its real result. */
static bool epoll_cancel(struct loop *l, struct loop_op *op)
{
    if (op->kind != LOOP_OP_WRITE && op->kind != LOOP_OP_SYNC) {
        list_move_back(&l->epoll->ready, &op->link);
    }
    return true;
}

/* ---- waiting ---- */

static void wake_all(struct loop_epoll *e, struct list *waiting)
{
    for (struct list *link = list_pop_front(waiting); link; link = list_pop_front(waiting))
        list_push_back(&e->ready, link);
}

static void on_event(struct loop_epoll *e, const struct epoll_event *event)
{
    uint32_t now = event->events;
    struct epoll_fd *f = fd_find(e, event->data.fd);
    ASSERT(f);
    f->is_ended = now & (EPOLLRDHUP | EPOLLHUP | EPOLLERR);
    if (now & ~(uint32_t)EPOLLOUT)
        wake_all(e, &f->readers);
    if (now & (EPOLLOUT | EPOLLHUP | EPOLLERR))
        wake_all(e, &f->writers);
}

static enum loop_err epoll_wait_ready(struct loop *l, uint64_t wait_us)
{
    struct loop_epoll *e = l->epoll;
    struct epoll_event events[EVENTS_PER_WAIT];
    uint64_t wait_ns = wait_us < UINT64_MAX / 1000 ? wait_us * 1000 : UINT64_MAX;
    int count = EVENTS_PER_WAIT;
    for (int waits = 0; count == EVENTS_PER_WAIT && waits < WAITS_PER_TURN_MAX; waits++) {
        bool may_wait = waits == 0 && list_is_empty(&e->ready);
        count = syscall_epoll_wait(e->fd, events, EVENTS_PER_WAIT, may_wait ? wait_ns : 0);
        if (count < 0)
            return errno == EINTR ? LOOP_OK : LOOP_E_SYSTEM;
        for (int i = 0; i < count; i++)
            on_event(e, &events[i]);
    }
    return LOOP_OK;
}

/* ---- attempting operations ---- */

static void report(struct loop *l, struct loop_op *op, const struct loop_result *result)
{
    l->counters.completions++;
    loop_op_on_result(l, op, result);
}

/* Reports the request's final result, or parks the operation if it would block. */
static void report_or_wait(struct loop *l, struct loop_op *op, ssize_t rc, struct list *waiting)
{
    int32_t value = rc < 0 ? -errno : (int32_t)rc;
    if (value == -EAGAIN || value == -EINPROGRESS || value == -EALREADY)
        list_push_back(waiting, &op->link);
    else
        report(l, op, &(struct loop_result){ .value = value });
}

/* Requeues the operation before calling the owner, which may cancel it. */
static void try_recv(struct loop *l, struct loop_op *op, struct epoll_fd *f)
{
    struct loop_epoll *e = l->epoll;
    ssize_t size = recv(op->fd, e->buffer, l->options.recv_buffer_bytes, MSG_DONTWAIT);
    if (size <= 0) {
        report_or_wait(l, op, size, &f->readers);
        return;
    }
    bool may_have_more = (size_t)size == l->options.recv_buffer_bytes || f->is_ended;
    list_push_back(may_have_more ? &e->ready : &f->readers, &op->link);
    report(l, op,
           &(struct loop_result){ .value = (int32_t)size, .more = true, .bytes = e->buffer });
}

/* Polls, because connections left in the backlog by the last batch produce no new edge. */
static void try_accept(struct loop *l, struct loop_op *op, struct epoll_fd *f)
{
    int count = poll(&(struct pollfd){ .fd = op->fd, .events = POLLIN }, 1, 0);
    if (count == 0)
        list_push_back(&f->readers, &op->link);
    else
        report_or_wait(l, op, count, &f->readers);
}

static void try_op(struct loop *l, struct loop_op *op)
{
    if (op->cancelled) {
        report(l, op, &(struct loop_result){ .value = -ECANCELED });
        return;
    }
    struct epoll_fd *f = fd_find(l->epoll, op->fd);
    if (!f) {
        report(l, op, &(struct loop_result){ .value = -EBADF });
        return;
    }
    switch (op->kind) {
    case LOOP_OP_ACCEPT:
        try_accept(l, op, f);
        break;
    case LOOP_OP_CONNECT: {
        /* Calling connect again after an event returns the result of the first call. */
        const union loop_peer *peer = &op->body.peer;
        report_or_wait(l, op, connect(op->fd, &peer->base, loop_peer_bytes(peer)), &f->writers);
        break;
    }
    case LOOP_OP_RECV:
        try_recv(l, op, f);
        break;
    case LOOP_OP_SEND: {
        struct slice rest = loop_transfer_rest(&op->body.transfer);
        ssize_t size = send(op->fd, rest.data, rest.size, MSG_DONTWAIT | MSG_NOSIGNAL);
        report_or_wait(l, op, size, &f->writers);
        break;
    }
    case LOOP_OP_WATCH:
    case LOOP_OP_WAKE:
        /* There is no need to read, since each further write produces its own edge. */
        list_push_back(&f->readers, &op->link);
        report(l, op, &(struct loop_result){ .more = true });
        break;
    case LOOP_OP_WRITE:
    case LOOP_OP_SYNC:
    case LOOP_OP_FREE:
        ASSERT(op->kind != op->kind); /* never on this list */
    }
}

/* Operations that callbacks start or requeue join the end of the list, so this pass reaches them
 * too. A callback may move any operation, so a placeholder link marks our position. */
static void epoll_complete_priority(struct loop *l)
{
    struct list *ready = &l->epoll->ready;
    struct list position;
    list_init(&position);
    for (struct list *at = ready->next; at != ready;) {
        struct loop_op *op = LIST_ENTRY(at, struct loop_op, link);
        if (!loop_has_priority(l, op)) {
            at = at->next;
            continue;
        }
        list_push_back(at, &position);
        list_remove(at);
        try_op(l, op);
        at = position.next;
        list_remove(&position);
        if (loop_phase_expired(l))
            break;
    }
}

static void epoll_complete(struct loop *l)
{
    struct list *ready = &l->epoll->ready;
    struct list end; /* operations added by callbacks go after this marker */
    struct list *link;
    list_init(&end);
    list_push_back(ready, &end);
    while ((link = list_pop_front(ready)) != &end) {
        try_op(l, LIST_ENTRY(link, struct loop_op, link));
        if (loop_phase_expired(l))
            break;
    }
    list_remove(&end);
}

/* ---- open and close ---- */

static uint64_t epoll_memory_bytes(const struct loop_options *options)
{
    return sizeof(struct loop_epoll) + options->recv_buffer_bytes +
           options->op_count_max * sizeof(struct epoll_fd);
}

static enum loop_err epoll_open(struct loop *l, struct error *error)
{
    struct loop_epoll *e = l->epoll = calloc(1, sizeof *e);
    if (!e)
        return LOOP_E_NOMEM;
    list_init(&e->ready);
    e->fd = epoll_create1(EPOLL_CLOEXEC);
    if (e->fd < 0)
        return FAIL(error, LOOP_E_SYSTEM, "epoll_create1: %s", strerror(errno));
    e->buffer = malloc(l->options.recv_buffer_bytes);
    return e->buffer ? LOOP_OK : LOOP_E_NOMEM;
}

static void epoll_close(struct loop *l)
{
    struct loop_epoll *e = l->epoll;
    if (!e)
        return;
    if (e->fd >= 0)
        close(e->fd);
    for (size_t i = 0; i < e->chunk_count; i++)
        free(e->chunks[i]);
    free(e->chunks);
    free(e->buffer);
    free(e);
    l->epoll = NULL;
}

const struct loop_engine loop_epoll_engine = {
    .name = "epoll",
    .open = epoll_open,
    .close = epoll_close,
    .memory_bytes = epoll_memory_bytes,
    .arm = epoll_arm,
    .cancel = epoll_cancel,
    .wait = epoll_wait_ready,
    .complete_priority = epoll_complete_priority,
    .complete = epoll_complete,
    .forget = epoll_forget,
    .socket_flags = SOCK_NONBLOCK,
    .disk_threads = 4, /* a journal has at most three writes in flight */
};

/* Bounds the kernel memory of a connection. Autotuning lets a client grow both socket buffers to
 * megabytes without the server noticing, so each buffer needs a permit. */
#include "rpc/wire/conn_internal.h"

/* A connection that transfers less than this per CONN_SOCKET_CHECK_MS needs no larger buffer. */
enum { BUSY_BYTES = IO_SOCKET_BUFFER_BYTES / 2 };

static const struct {
    enum budget_resource resource;
    uint64_t max;
} permits[] = {
    [IO_SEND] = { BUDGET_SEND_BUFFERS, CONN_SEND_BUFFERS_MAX },
    [IO_RECEIVE] = { BUDGET_RECEIVE_BUFFERS, CONN_RECEIVE_BUFFERS_MAX },
};

static unsigned permitted_directions(const struct conn *c)
{
    unsigned directions = 0;
    for (enum io_direction d = 0; d < IO_DIRECTION_COUNT; d++)
        directions |= c->buffers[d].permit.principal ? 1u << d : 0;
    return directions;
}

void conn_socket_on_bytes(struct conn *c, enum io_direction d, size_t size)
{
    struct io *io = c->set->options.io;
    struct conn_buffer *b = &c->buffers[d];
    struct budget_account *account = conn_account(c);
    if (!io->ops->autotune || c->remote.has_uid || budget_is_anonymous(account))
        return;
    uint64_t now_ms = conn_now_ms(c);
    if (now_ms >= b->period_ms + CONN_SOCKET_CHECK_MS) {
        b->period_ms = now_ms;
        b->period_bytes = 0;
    }
    b->period_bytes += size;
    if (b->period_bytes < BUSY_BYTES)
        return;
    b->busy_ms = now_ms;
    if (b->permit.principal || !budget_take(account, permits[d].resource, 1))
        return;
    budget_detach(&b->permit, account, permits[d].resource, 1);
    io->ops->autotune(io, c->stream.fd, permitted_directions(c));
    conn_wake_by(c, now_ms + CONN_SOCKET_CHECK_MS);
}

/* Shrinking a buffer slows down the next burst, so do it only when permits are scarce. */
static bool is_permit_idle(struct conn *c, enum io_direction d, uint64_t now_ms)
{
    struct io *io = c->set->options.io;
    const struct conn_buffer *b = &c->buffers[d];
    bool is_scarce = budget_used(&c->set->budget, permits[d].resource) > permits[d].max / 2;
    return b->permit.principal && now_ms >= b->busy_ms + CONN_SOCKET_CHECK_MS &&
           (is_scarce || budget_is_anonymous(conn_account(c))) &&
           io->ops->queued(io, c->stream.fd).bytes[d] <= IO_SOCKET_BUFFER_BYTES;
}

uint64_t conn_socket_check(struct conn *c, uint64_t now_ms)
{
    struct io *io = c->set->options.io;
    for (enum io_direction d = 0; d < IO_DIRECTION_COUNT; d++) {
        if (!is_permit_idle(c, d, now_ms))
            continue;
        budget_detached_release(&c->buffers[d].permit, 1);
        io->ops->autotune(io, c->stream.fd, permitted_directions(c));
    }
    return permitted_directions(c) != 0 ? now_ms + CONN_SOCKET_CHECK_MS : UINT64_MAX;
}

bool conn_socket_is_delivering(struct conn *c)
{
    struct io *io = c->set->options.io;
    uint32_t bytes = io->ops->queued ? io->ops->queued(io, c->stream.fd).bytes[IO_SEND] : 0;
    if (bytes != c->unacknowledged_bytes)
        c->acknowledged_ms = conn_now_ms(c);
    c->unacknowledged_bytes = bytes;
    return bytes > 0 && conn_now_ms(c) < c->acknowledged_ms + c->set->options.write_stall_ms;
}

void conn_socket_done(struct conn *c)
{
    struct io *io = c->set->options.io;
    if (io->ops->discard && !c->set->is_closing)
        io->ops->discard(io, c->stream.fd);
    for (enum io_direction d = 0; d < IO_DIRECTION_COUNT; d++) {
        if (c->buffers[d].permit.principal)
            budget_detached_release(&c->buffers[d].permit, 1);
    }
}

#include <poll.h>

#include "base/assert.h"
#include "rpc/loop/ring.h"

/* All receiving connections share one ring of buffers, so an idle connection holds none. */
static void recv_prepare(const struct loop_op *op, struct io_uring_sqe *sqe)
{
    if (op->is_single_shot)
        io_uring_prep_recv(sqe, op->fd, NULL, 0, 0);
    else
        io_uring_prep_recv_multishot(sqe, op->fd, NULL, 0, 0);
    sqe->flags |= IOSQE_BUFFER_SELECT;
    sqe->buf_group = LOOP_BUFFER_GROUP;
}

static void send_prepare(struct loop_op *op, struct io_uring_sqe *sqe)
{
    struct slice rest = loop_transfer_rest(&op->body.transfer);
    io_uring_prep_send(sqe, op->fd, rest.data, rest.size, MSG_NOSIGNAL | MSG_WAITALL);
}

/* Each part of a short write is durable on its own, so the whole write is too. */
static void write_prepare(struct loop_op *op, struct io_uring_sqe *sqe)
{
    const struct loop_transfer *t = &op->body.transfer;
    struct slice rest = loop_transfer_rest(t);
    io_uring_prep_write(sqe, op->fd, rest.data, (unsigned)rest.size, t->offset + t->done_bytes);
    if (t->durability == LOOP_DURABLE_BY_FLAG)
        sqe->rw_flags = RWF_DSYNC;
}

void loop_ring_prepare(struct loop *l, struct loop_op *op, struct io_uring_sqe *sqe)
{
    switch (op->kind) {
    case LOOP_OP_ACCEPT:
        /* A multishot accept would run ahead of the loop and bypass the connection limits. */
        io_uring_prep_poll_add(sqe, op->fd, POLLIN);
        break;
    case LOOP_OP_CONNECT:
        io_uring_prep_connect(sqe, op->fd, &op->body.peer.base, loop_peer_bytes(&op->body.peer));
        break;
    case LOOP_OP_RECV:
        recv_prepare(op, sqe);
        break;
    case LOOP_OP_SEND:
        send_prepare(op, sqe);
        break;
    case LOOP_OP_WRITE:
        write_prepare(op, sqe);
        break;
    case LOOP_OP_SYNC:
        /* fdatasync(2) also syncs a changed file size; it omits only timestamps. */
        io_uring_prep_fsync(sqe, op->fd, IORING_FSYNC_DATASYNC);
        break;
    case LOOP_OP_WATCH:
        io_uring_prep_poll_multishot(sqe, op->fd, POLLIN);
        break;
    case LOOP_OP_WAKE:
        io_uring_prep_read(sqe, op->fd, &l->ring->wake_count, sizeof l->ring->wake_count, 0);
        break;
    case LOOP_OP_FREE:
        ASSERT(op->kind != LOOP_OP_FREE);
    }
}

#include "rpc/loop/internal.h"

int loop_file_write(struct io *io, int fd, struct slice bytes, uint64_t offset,
                    enum io_write_flags flags, io_done_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    if (bytes.size > INT32_MAX || offset > (uint64_t)INT64_MAX - bytes.size)
        return -EINVAL;
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_WRITE, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.done = fn;
    op->body.transfer = (struct loop_transfer){
        .data = bytes.data,
        .size = (uint32_t)bytes.size,
        .offset = offset,
    };
    if (flags & IO_WRITE_DURABLE)
        op->body.transfer.durability =
            loop_file_honours_dsync(fd) ? LOOP_DURABLE_BY_FLAG : LOOP_DURABLE_BY_SYNC;
    return loop_op_begin(l, op, ret_ref);
}

int loop_file_sync(struct io *io, int fd, io_done_fn *fn, void *owner, struct io_ref *ret_ref)
{
    struct loop *l = loop_of(io);
    struct loop_op *op;
    int err = loop_op_alloc(l, LOOP_OP_SYNC, fd, owner, &op);
    if (err < 0)
        return err;
    op->fn.done = fn;
    op->body.transfer = (struct loop_transfer){ 0 };
    return loop_op_begin(l, op, ret_ref);
}

void loop_write_on_result(struct loop *l, struct loop_op *op, int32_t result)
{
    const struct loop_transfer *t = &op->body.transfer;
    if (loop_is_transient(result) || (result < 0 && loop_file_drop_direct(op->fd, -result))) {
        loop_op_requeue(l, op);
    } else if (t->sync_error < 0) {
        loop_op_finish(l, op, t->sync_error);
    } else if (t->durability == LOOP_DURABLE_BY_SYNC &&
               result == (int32_t)(t->size - t->done_bytes)) {
        op->kind = LOOP_OP_SYNC;
        loop_op_requeue(l, op);
    } else {
        loop_transfer_on_result(l, op, result);
    }
}

/* After a failed sync, a cache may keep the data readable without ever writing it. The next process
 * would read it, sync successfully, and take it for durable (I6). So make it look torn. */
static void write_erase(struct loop *l, struct loop_op *op, int32_t sync_error)
{
    static _Alignas(IO_ALIGN_BYTES) uint8_t zeros[IO_ALIGN_BYTES];
    struct loop_transfer *t = &op->body.transfer;
    *t = (struct loop_transfer){ .data = zeros,
                                 .size = t->size < sizeof zeros ? t->size : sizeof zeros,
                                 .offset = t->offset,
                                 .sync_error = sync_error };
    op->kind = LOOP_OP_WRITE;
    loop_op_requeue(l, op);
}

void loop_sync_on_result(struct loop *l, struct loop_op *op, int32_t result)
{
    uint32_t written_bytes = op->body.transfer.size;
    if (loop_is_transient(result))
        loop_op_requeue(l, op);
    else if (result < 0 && written_bytes > 0)
        write_erase(l, op, result);
    else
        loop_op_finish(l, op, result < 0 ? result : (int32_t)written_bytes);
}

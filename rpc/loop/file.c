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
        .flags = flags,
    };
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
    return loop_op_begin(l, op, ret_ref);
}

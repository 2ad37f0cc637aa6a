#include "storage/disk/reserve.h"

#include <errno.h>
#include <stdlib.h>

static const char file_name[] = "reserve";

enum { CHUNK_BYTES = 1 << 20 };

static int fill(struct io *io, int fd)
{
    uint8_t *zeros = calloc(1, CHUNK_BYTES);
    int err = zeros ? 0 : -ENOMEM;
    for (uint64_t at = 0; at < RESERVE_BYTES && err == 0; at += CHUNK_BYTES)
        err = io->ops->file_write_now(io, fd, slice_of(zeros, CHUNK_BYTES), at);
    free(zeros);
    return err;
}

int reserve_ensure(struct io *io, int dir_fd)
{
    int fd = io->ops->file_open(io, dir_fd, file_name, IO_OPEN_CREATE);
    if (fd < 0)
        return fd;
    int err = io->ops->file_size(io, fd) < RESERVE_BYTES ? fill(io, fd) : 0;
    io->ops->file_close(io, fd);
    if (err != 0)
        reserve_release(io, dir_fd);
    return err;
}

int reserve_release(struct io *io, int dir_fd)
{
    int err = io->ops->file_remove(io, dir_fd, file_name);
    return err == -ENOENT ? 0 : err;
}

#include "storage/store/lmdb_write.h"

#include <errno.h>
#include <fcntl.h>

/* A network volume takes about as long for any write as for WRITE_BYTES_MIN of a large one. */
enum { STEP_BYTES = 256 << 10, WRITE_BYTES_MIN = 32 << 10 };

/* LMDB writes pages in ascending order. */
static _Thread_local struct {
    bool is_active;
    off_t from; /* start of the bytes not yet waited for */
    size_t bytes;
    void (*on_step)(void *owner);
    void *owner;
} steps;

void lmdb_write_steps_begin(void (*on_step)(void *owner), void *owner)
{
    ASSERT(!steps.is_active);
    steps.is_active = true;
    steps.bytes = 0;
    steps.on_step = on_step;
    steps.owner = owner;
}

void lmdb_write_steps_end(void)
{
    ASSERT(steps.is_active);
    steps.is_active = false;
}

bool lmdb_write_in_steps(void)
{
    return steps.is_active;
}

bool lmdb_write_step(int fd, off_t offset, size_t size)
{
    if (steps.bytes == 0 || offset < steps.from)
        steps.from = offset;
    steps.bytes += size > WRITE_BYTES_MIN ? size : WRITE_BYTES_MIN;
    if (steps.bytes < STEP_BYTES)
        return true;
    steps.bytes = 0;
    unsigned flags =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (sync_file_range(fd, steps.from, offset + (off_t)size - steps.from, flags) == 0) {
        steps.on_step(steps.owner);
        return true;
    }
    /* The kernel reports a failed write only once per descriptor, so the later sync would miss it.
     * Any other error means that this file does not support sync_file_range. */
    return errno != EIO && errno != ENOSPC && errno != EDQUOT;
}

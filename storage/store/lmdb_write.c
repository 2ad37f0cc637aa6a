#include "storage/store/lmdb_write.h"

#include <errno.h>
#include <fcntl.h>

#include "base/number.h"

/* A network volume takes about as long for any write as for WRITE_BYTES_MIN of a large one. */
enum { STEP_BYTES = 256 << 10, WRITE_BYTES_MIN = 32 << 10 };
enum { PARTS_MAX = 64 }; /* LMDB passes no more to writev */

/* LMDB writes pages in ascending order. */
static _Thread_local struct {
    bool is_active;
    off_t from; /* the bytes not yet waited for */
    off_t to;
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

/* Returns false, with errno set, if the step's bytes failed to reach the disk. */
static bool step_end(int fd)
{
    steps.bytes = 0;
    unsigned flags =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    if (sync_file_range(fd, steps.from, steps.to - steps.from, flags) == 0) {
        steps.on_step(steps.owner);
        return true;
    }
    /* The kernel reports a failed write only once per descriptor, so the later sync would miss it.
     * Any other error means that this file does not support sync_file_range. */
    return errno != EIO && errno != ENOSPC && errno != EDQUOT;
}

/* As much of a write as fits in one step. */
struct piece {
    struct iovec parts[PARTS_MAX];
    int count;
    size_t bytes;
};

static void piece_cut(struct piece *piece, const struct iovec *parts, int count, size_t skip_bytes)
{
    piece->count = 0;
    piece->bytes = 0;
    for (int i = 0; i < count && piece->count < PARTS_MAX; i++) {
        size_t skipped = min_u64(skip_bytes, parts[i].iov_len);
        size_t size = min_u64(parts[i].iov_len - skipped, STEP_BYTES - piece->bytes);
        skip_bytes -= skipped;
        piece->bytes += size;
        if (size > 0)
            piece->parts[piece->count++] =
                (struct iovec){ (char *)parts[i].iov_base + skipped, size };
    }
}

/* A piece is never split to fill a step, which would cost one more disk operation. */
static ssize_t piece_write(lmdb_write_call *call, int fd, const struct piece *piece, off_t offset)
{
    size_t cost = max_u64(piece->bytes, WRITE_BYTES_MIN);
    if (steps.bytes + cost > STEP_BYTES && !step_end(fd))
        return -1;
    ssize_t written = call(fd, piece->parts, piece->count, offset);
    if (written <= 0)
        return written;
    if (steps.bytes == 0 || offset < steps.from)
        steps.from = offset;
    steps.to = offset + written;
    steps.bytes += cost;
    return steps.bytes < STEP_BYTES || step_end(fd) ? written : -1;
}

ssize_t lmdb_write(lmdb_write_call *call, int fd, const struct iovec *parts, int count,
                   off_t offset)
{
    ASSERT(steps.is_active);
    struct piece piece;
    ssize_t total = 0;
    piece_cut(&piece, parts, count, 0);
    while (piece.bytes > 0) {
        ssize_t written = piece_write(call, fd, &piece, offset + total);
        if (written < 0)
            return -1;
        total += written;
        if ((size_t)written < piece.bytes)
            break;
        piece_cut(&piece, parts, count, (size_t)total);
    }
    return total;
}

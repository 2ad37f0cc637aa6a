#include <criterion/criterion.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/store/lmdb_write.h"

enum { CHUNK_BYTES = 100 << 10, CHUNKS = 12, STEP_BYTES = 256 << 10 };

static uint8_t zeros[CHUNK_BYTES];
static size_t unsynced_bytes;
static size_t capacity = SIZE_MAX; /* of the disk */

static int file_new(void)
{
    char name[] = "/tmp/holdfast-lmdb-write-XXXXXX";
    int fd = mkstemp(name);
    cr_assert_geq(fd, 0);
    cr_assert_eq(unlink(name), 0);
    return fd;
}

static void on_step(void *owner)
{
    ++*(int *)owner;
    unsynced_bytes = 0;
}

static ssize_t file_write(int fd, const struct iovec *parts, int count, off_t offset)
{
    if ((size_t)offset >= capacity) {
        errno = ENOSPC;
        return -1;
    }
    ssize_t size = pwritev(fd, parts, count, offset);
    cr_assert_gt(size, 0);
    unsynced_bytes += (size_t)size;
    cr_assert_leq(unsynced_bytes, STEP_BYTES);
    return (size_t)(offset + size) > capacity ? (ssize_t)capacity - offset : size;
}

static ssize_t discard(int, const struct iovec *parts, int, off_t)
{
    return (ssize_t)parts->iov_len;
}

static bool put(lmdb_write_call *call, int fd, void *bytes, size_t size, off_t offset)
{
    return lmdb_write(call, fd, &(struct iovec){ bytes, size }, 1, offset) == (ssize_t)size;
}

Test(lmdb_write, a_large_write_is_split_into_steps)
{
    enum { BYTES = 8 << 20, OFFSET = 4096, SMALL_PARTS = 100 };
    static uint8_t bytes[BYTES], back[BYTES];
    struct iovec parts[SMALL_PARTS + 3] = { { bytes, 0 }, { bytes, 3 << 20 } };
    for (size_t i = 0; i < BYTES; i++)
        bytes[i] = (uint8_t)(i % 251);
    size_t at = 3 << 20;
    for (int i = 0; i < SMALL_PARTS; i++, at += 4096)
        parts[2 + i] = (struct iovec){ bytes + at, 4096 };
    parts[SMALL_PARTS + 2] = (struct iovec){ bytes + at, BYTES - at };
    int fd = file_new();
    int steps = 0;
    lmdb_write_steps_begin(on_step, &steps);
    cr_assert_eq(lmdb_write(file_write, fd, parts, SMALL_PARTS + 3, OFFSET), BYTES);
    cr_assert_eq(steps, BYTES / STEP_BYTES);
    cr_assert_eq(pread(fd, back, BYTES, OFFSET), BYTES);
    cr_assert_arr_eq(back, bytes, BYTES);

    capacity = STEP_BYTES + 10;
    cr_assert_eq(lmdb_write(file_write, fd, parts, 2, 0), STEP_BYTES + 10);
    capacity = STEP_BYTES;
    cr_assert(lmdb_write(file_write, fd, parts, 2, 0) == -1 && errno == ENOSPC);
    lmdb_write_steps_end();
    close(fd);
}

Test(lmdb_write, data_written_in_steps_reads_back)
{
    int fd = file_new();
    uint8_t *chunk = malloc(CHUNK_BYTES);
    cr_assert(chunk);
    int steps = 0;
    lmdb_write_steps_begin(on_step, &steps);
    cr_assert(lmdb_write_in_steps());
    for (int i = 0; i < CHUNKS; i++) {
        off_t at = (off_t)i * CHUNK_BYTES;
        memset(chunk, i, CHUNK_BYTES);
        cr_assert(put(file_write, fd, chunk, CHUNK_BYTES, at));
    }
    cr_assert(put(file_write, fd, zeros, 4096, 0), "the meta page is written last");
    lmdb_write_steps_end();
    cr_assert_eq(steps, CHUNKS / 2 - 1);
    cr_assert_not(lmdb_write_in_steps());
    for (int i = 0; i < CHUNKS; i++) {
        cr_assert_eq(pread(fd, chunk, CHUNK_BYTES, (off_t)i * CHUNK_BYTES), CHUNK_BYTES);
        for (int k = 0; k < CHUNK_BYTES; k++)
            cr_assert_eq(chunk[k], (uint8_t)i);
    }
    free(chunk);
    close(fd);
}

Test(lmdb_write, a_step_has_few_scattered_pages)
{
    int fd = file_new();
    int steps = 0;
    lmdb_write_steps_begin(on_step, &steps);
    for (int i = 0; i < 64; i++)
        cr_assert(put(file_write, fd, zeros, 4096, (off_t)i * CHUNK_BYTES));
    lmdb_write_steps_end();
    cr_assert_eq(steps, 8);
    close(fd);
}

Test(lmdb_write, tolerates_files_without_range_sync)
{
    int fds[2];
    cr_assert_eq(pipe(fds), 0);
    int steps = 0;
    lmdb_write_steps_begin(on_step, &steps);
    for (int i = 0; i < CHUNKS; i++)
        cr_assert(put(discard, fds[1], zeros, CHUNK_BYTES, (off_t)i * CHUNK_BYTES));
    lmdb_write_steps_end();
    close(fds[0]);
    close(fds[1]);
}

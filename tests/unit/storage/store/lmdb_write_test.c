#include <criterion/criterion.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/store/lmdb_write.h"

enum { CHUNK_BYTES = 100 << 10, CHUNKS = 12 };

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
        cr_assert_eq(pwrite(fd, chunk, CHUNK_BYTES, at), CHUNK_BYTES);
        cr_assert(lmdb_write_step(fd, at, CHUNK_BYTES));
    }
    cr_assert(lmdb_write_step(fd, 0, 4096), "the meta page is written last");
    lmdb_write_steps_end();
    cr_assert_eq(steps, CHUNKS / 3);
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
        cr_assert(lmdb_write_step(fd, (off_t)i * CHUNK_BYTES, 4096));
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
        cr_assert(lmdb_write_step(fds[1], (off_t)i * CHUNK_BYTES, CHUNK_BYTES));
    lmdb_write_steps_end();
    close(fds[0]);
    close(fds[1]);
}

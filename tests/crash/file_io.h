/* file_io.h: a struct io that accesses plain files through libc, so that record.h sees every call.
 *
 * Completions and jobs are queued until file_io_run. Time advances only in file_io_advance. Network
 * calls return -ENOSYS.
 * Owner: the caller (embedded). Thread: one.
 * Bounds: FILE_IO_WAITING_MAX completions and jobs, then -EAGAIN or an assert. */
#ifndef TESTS_CRASH_FILE_IO_H
#define TESTS_CRASH_FILE_IO_H

#include "base/io.h"
#include "base/timer.h"

enum { FILE_IO_WAITING_MAX = 16, FILE_IO_NAMES_MAX = 32, FILE_IO_NAME_BYTES_MAX = 32 };

struct file_io_waiting {
    io_done_fn *fn; /* NULL: this is a job */
    void *owner;
    int32_t result;
    struct io_job *job;
};

struct file_io {
    struct io io;
    uint64_t now_ms;
    struct timer_heap timers;
    struct file_io_waiting waiting[FILE_IO_WAITING_MAX];
    size_t waiting_count;
    /* Cached listing of listed_fd, valid until that directory changes. The journal probes a
     * thousand file names. */
    int listed_fd; /* -1: no directory is listed */
    char names[FILE_IO_NAMES_MAX][FILE_IO_NAME_BYTES_MAX];
    size_t name_count;
};

void file_io_init(struct file_io *f);
void file_io_done(struct file_io *f);

/* Runs completions and jobs until the queue is empty. */
void file_io_run(struct file_io *f);

/* Advances the clock and runs the timers that are due. */
void file_io_advance(struct file_io *f, uint64_t ms);

#endif

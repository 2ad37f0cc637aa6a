/* inline_io.h: a struct io for testing jobs. offload runs the job and its completion callback
 * synchronously. The clock does not advance, and everything else fails with -ENOSYS. */
#ifndef TESTS_SUPPORT_INLINE_IO_H
#define TESTS_SUPPORT_INLINE_IO_H

#include "base/io.h"

struct inline_io {
    struct io io;
    uint64_t now_us;  /* changed by the test */
    uint64_t tick_us; /* added each time that the clock is read */
};

void inline_io_init(struct inline_io *io);

#endif

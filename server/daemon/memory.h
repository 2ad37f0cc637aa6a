/* memory.h: gives free memory back to the system after a burst.
 *
 * The allocator keeps freed pages that lie between blocks in use. Finding them takes milliseconds,
 * and nobody can allocate meanwhile. So this is done while the loop rests, and only when there is
 * more memory than after the last time. If the loop never rests, it is done when much memory was
 * unused twice in a row, 20 s apart.
 *
 * Owner:  the caller; memory_end before the loop is closed.
 * Thread: the loop's. */
#ifndef SERVER_DAEMON_MEMORY_H
#define SERVER_DAEMON_MEMORY_H

#include "base/io.h"

struct memory {
    struct io *io;
    struct timer timer;
    struct io_job job;
    bool is_running;      /* the job */
    uint64_t loop_us;     /* processor time of the loop's thread, at the last look */
    int64_t unused_after; /* unused_bytes after the last time */
    uint32_t busy_looks;  /* since memory was last measured */
    bool was_much;        /* unused then */
};

/* Call before any thread begins. */
void memory_init(void);

void memory_begin(struct memory *m, struct io *io);
void memory_end(struct memory *m);

/* Decides at each look, every 5 s, whether memory is given back. `unused` measures it in bytes. */
bool memory_is_due(struct memory *m, bool is_at_rest, int64_t (*unused)(void));

#endif

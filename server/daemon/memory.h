/* memory.h: returns free memory to the operating system after a burst.
 *
 * The allocator retains free pages that lie between live blocks. Trimming them takes milliseconds
 * and blocks all allocation, so it is done while the event loop is idle, and only if unused memory
 * has grown since the last trim. If the loop is never idle, it is done when two consecutive
 * measurements, 20 s apart, find much unused memory.
 *
 * Owner:  the caller, which must call memory_end before closing the loop.
 * Thread: the event loop. */
#ifndef SERVER_DAEMON_MEMORY_H
#define SERVER_DAEMON_MEMORY_H

#include "base/io.h"

struct memory {
    struct io *io;
    struct timer timer;
    struct io_job job;
    bool is_running;      /* the job */
    uint64_t loop_cpu_us; /* CPU time of the loop's thread at the last check */
    int64_t unused_after; /* unused_bytes after the last trim */
    uint32_t busy_checks; /* since memory was last measured */
    bool is_doubtful;     /* the last trim left much more than the one before */
    bool was_excessive;   /* the last measurement exceeded the threshold */
};

/* Call before starting any thread. */
void memory_init(void);

void memory_begin(struct memory *m, struct io *io);
void memory_end(struct memory *m);

/* Decides at each check, every 5 s, whether to trim. `unused` measures unused memory in bytes. */
bool memory_trim_due(struct memory *m, bool is_idle, int64_t (*unused)(void));

/* Takes note of what a trim has left. A large increase counts only once a second trim confirms it.
 */
void memory_trimmed(struct memory *m, int64_t unused);

#endif

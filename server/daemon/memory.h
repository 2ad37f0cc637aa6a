/* memory.h: returns free memory to the operating system after a burst.
 *
 * The allocator retains free pages that lie between live blocks. Trimming them takes milliseconds
 * and blocks all allocation, so it is done while the event loop is idle, and only if unused memory
 * may have grown since the last trim. If the loop is never idle, it is done when two consecutive
 * measurements, 20 s apart, find much unused memory.
 *
 * Owner:  the caller, which must call memory_end before closing the loop.
 * Thread: the event loop. */
#ifndef SERVER_DAEMON_MEMORY_H
#define SERVER_DAEMON_MEMORY_H

#include "base/io.h"

/* In bytes. Allocated blocks that were never touched are not resident. */
struct memory_usage {
    int64_t resident; /* without mapped files */
    int64_t allocated;
};

struct memory {
    struct io *io;
    struct timer timer;
    struct io_job job;
    bool is_running;      /* the job */
    uint64_t loop_cpu_us; /* CPU time of the loop's thread at the last check */
    /* What was allocated before the last trim, and resident after it. Memory that was freed while
     * the trim ran thus counts toward the next one. */
    struct memory_usage trimmed;
    uint32_t busy_checks; /* since memory was last measured */
    bool was_excessive;   /* the last measurement exceeded the threshold */
};

/* Call before starting any thread. */
void memory_init(void);

void memory_begin(struct memory *m, struct io *io);
void memory_end(struct memory *m);

/* Returns the free memory of all arenas to the operating system. Blocks. Thread: any, but only one
 * at a time. */
void memory_trim(void);

/* Decides at each check, every 5 s, whether to trim. */
bool memory_trim_due(struct memory *m, bool is_idle, struct memory_usage (*measure)(void));

#endif

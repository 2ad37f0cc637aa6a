/* shortage.h: retries opening or creating a file while descriptors or memory are exhausted.
 *
 * Such an error leaves the state on disk intact. Never use this for a write or an fsync (I6).
 * Thread:   any. It blocks, so call it only before the loop runs or in a job.
 * Bounds:   waits up to SHORTAGE_WAIT_MS per file, then reports the error. */
#ifndef BASE_SHORTAGE_H
#define BASE_SHORTAGE_H

#include <stdbool.h>
#include <stdint.h>

enum { SHORTAGE_WAIT_MS = 10000 };

/* The retry state for one file. Initialize it to zero. */
struct shortage {
    uint32_t waited_ms;
};

/* If the errno value `code` is worth retrying, sleeps and returns true. Otherwise returns false and
 * preserves errno. */
bool shortage_wait(struct shortage *s, int code);

/* Calls openat with O_CLOEXEC, retrying as above. Returns the descriptor or -errno. */
int shortage_open(int dir_fd, const char *name, int flags, unsigned mode);

#endif

/* shortage.h: waits while descriptors or memory are lacking to open or make a file.
 *
 * Nothing on the disk is in doubt after such an error. Never use this for a write or a sync (I6).
 * Thread: any; blocks, so only before the loop runs, or in a job.
 * Bounds: SHORTAGE_WAIT_MS for one file; then the error counts. */
#ifndef BASE_SHORTAGE_H
#define BASE_SHORTAGE_H

#include <stdbool.h>
#include <stdint.h>

enum { SHORTAGE_WAIT_MS = 10000 };

/* Of one file; begins as { 0 }. */
struct shortage {
    uint32_t waited_ms;
};

/* `code` is an errno. True: it has paused; try again. False leaves errno as it is. */
bool shortage_wait(struct shortage *s, int code);

/* openat with O_CLOEXEC, which waits. Returns the descriptor or -errno. */
int shortage_open(int dir_fd, const char *name, int flags, unsigned mode);

#endif

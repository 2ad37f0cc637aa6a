/* syscalls.h: system calls for which musl or an older glibc has no wrapper.
 *
 * Thread: any. Errors: -1 and errno, as in the C library. */
#ifndef BASE_SYSCALLS_H
#define BASE_SYSCALLS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/types.h>

#include "base/slice.h"

/* Waits for at most wait_ns, or without a limit if that is UINT64_MAX. Without epoll_pwait2 (before
 * Linux 5.11, and under older container profiles), the limit is rounded up to milliseconds. */
int syscall_epoll_wait(int fd, struct epoll_event *events, int capacity, uint64_t wait_ns);

/* Like pwrite. With is_durable, the write includes an fdatasync of its bytes (RWF_DSYNC). */
ssize_t syscall_pwrite(int fd, struct slice bytes, uint64_t offset, bool is_durable);

/* Atomically exchanges two entries of a directory (RENAME_EXCHANGE). */
int syscall_exchange(int dir_fd, const char *one, const char *other);

#endif

#include "base/syscalls.h"

#include <errno.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

int syscall_epoll_wait(int fd, struct epoll_event *events, int capacity, uint64_t wait_ns)
{
    static atomic_bool has_no_pwait2;
    bool is_limited = wait_ns != UINT64_MAX;
    if (!atomic_load_explicit(&has_no_pwait2, memory_order_relaxed)) {
        struct timespec limit = { .tv_sec = (time_t)(wait_ns / NS_PER_S),
                                  .tv_nsec = (long)(wait_ns % NS_PER_S) };
        long count = syscall(SYS_epoll_pwait2, fd, events, capacity, is_limited ? &limit : NULL,
                             NULL, (size_t)0);
        if (count >= 0 || (errno != ENOSYS && errno != EPERM))
            return (int)count;
        atomic_store_explicit(&has_no_pwait2, true, memory_order_relaxed);
    }
    uint64_t wait_ms = wait_ns / NS_PER_MS + (wait_ns % NS_PER_MS != 0);
    int limit_ms = wait_ms < INT_MAX ? (int)wait_ms : INT_MAX;
    return epoll_wait(fd, events, capacity, is_limited ? limit_ms : -1);
}

ssize_t syscall_pwrite(int fd, struct slice bytes, uint64_t offset, bool is_durable)
{
    struct iovec part = { .iov_base = (void *)(uintptr_t)bytes.data, .iov_len = bytes.size };
    /* The offset takes two arguments, of which a 64-bit kernel ignores the second. */
    return syscall(SYS_pwritev2, (long)fd, &part, 1L, offset, 0L, is_durable ? RWF_DSYNC : 0);
}

int syscall_exchange(int dir_fd, const char *one, const char *other)
{
    return (int)syscall(SYS_renameat2, dir_fd, one, dir_fd, other, RENAME_EXCHANGE);
}

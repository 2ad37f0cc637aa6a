#include "tests/unit/storage/disk_calls.h"

#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static bool (*watcher)(struct disk_call call);

void disk_calls_watch(bool (*fails)(struct disk_call call))
{
    watcher = fails;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    if (watcher != nullptr && watcher((struct disk_call){ offset, size }))
        return -1;
    return syscall(SYS_pwrite64, fd, bytes, size, offset);
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
    size_t size = 0;
    for (int i = 0; i < count; i++)
        size += iov[i].iov_len;
    if (watcher != nullptr && watcher((struct disk_call){ lseek(fd, 0, SEEK_CUR), size }))
        return -1;
    return syscall(SYS_writev, fd, iov, count);
}

int fdatasync(int fd)
{
    if (watcher != nullptr && watcher((struct disk_call){}))
        return -1;
    return (int)syscall(SYS_fdatasync, fd);
}

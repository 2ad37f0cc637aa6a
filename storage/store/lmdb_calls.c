/* Interposes the calls with which LMDB 0.9 writes pages (mdb_page_flush): the dynamic linker finds
 * these symbols before libc's. They are linked only into the daemon; tests substitute their own.
 * An LMDB that writes by other means only loses the pacing, since it still syncs its commits. */
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "storage/store/lmdb_write.h"

static ssize_t kernel_pwrite(int fd, const struct iovec *parts, int count, off_t offset)
{
    ASSERT(count == 1);
    return syscall(SYS_pwrite64, fd, parts->iov_base, parts->iov_len, offset);
}

static ssize_t kernel_writev(int fd, const struct iovec *parts, int count, off_t)
{
    return syscall(SYS_writev, fd, parts, count);
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    const struct iovec part = { (void *)(uintptr_t)bytes, size };
    return lmdb_write_in_steps() && offset >= 0 ? lmdb_write(kernel_pwrite, fd, &part, 1, offset)
                                                : kernel_pwrite(fd, &part, 1, offset);
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
    off_t offset = lmdb_write_in_steps() ? lseek(fd, 0, SEEK_CUR) : -1; /* LMDB has seeked there */
    return offset >= 0 ? lmdb_write(kernel_writev, fd, iov, count, offset)
                       : kernel_writev(fd, iov, count, offset);
}

/* Interposes the calls with which LMDB 0.9 writes pages (mdb_page_flush): the dynamic linker finds
 * these symbols before libc's. They are linked only into the daemon; tests substitute their own.
 * An LMDB that writes by other means only loses the pacing, since it still syncs its commits. */
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "storage/store/lmdb_write.h"

static ssize_t written(int fd, off_t offset, ssize_t n)
{
    if (n <= 0 || offset < 0 || !lmdb_write_in_steps())
        return n;
    return lmdb_write_step(fd, offset, (size_t)n) ? n : -1;
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t offset)
{
    return written(fd, offset, syscall(SYS_pwrite64, fd, bytes, size, offset));
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
    off_t offset = lmdb_write_in_steps() ? lseek(fd, 0, SEEK_CUR) : -1; /* LMDB has seeked there */
    return written(fd, offset, syscall(SYS_writev, fd, iov, count));
}

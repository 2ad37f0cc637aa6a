#include <dirent.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/shortage.h"
#include "base/syscalls.h"
#include "rpc/loop/internal.h"

/* Only the node may read its data. */
enum { FILE_MODE = 0600, DIR_MODE = 0700 };

enum { LOCK_RETRY_US = 5000, LOCK_LOG_AFTER_MS = 1000 };

/* One bit per descriptor, so that the event loop need not ask the file system, which may block.
 * Relaxed: the thread that opens a file hands it over under a lock. */
enum { DSYNC_FDS_MAX = 1 << 20 };
static atomic_uchar dsync_fds[DSYNC_FDS_MAX / 8];

static void dsync_set(int fd, bool is_honoured)
{
    if (fd < 0 || fd >= DSYNC_FDS_MAX)
        return;
    unsigned char bit = (unsigned char)(1 << fd % 8);
    if (is_honoured)
        atomic_fetch_or_explicit(&dsync_fds[fd / 8], bit, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&dsync_fds[fd / 8], (unsigned char)~bit, memory_order_relaxed);
}

bool loop_file_honours_dsync(int fd)
{
    return fd >= 0 && fd < DSYNC_FDS_MAX &&
           (atomic_load_explicit(&dsync_fds[fd / 8], memory_order_relaxed) >> fd % 8 & 1);
}

bool loop_file_drop_direct(int fd, int error)
{
    if (error != EINVAL)
        return false;
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && (flags & O_DIRECT) && fcntl(fd, F_SETFL, flags & ~O_DIRECT) == 0;
}

static int open_retrying(int dir_fd, const char *name, int flags)
{
    return shortage_open(dir_fd, name, flags, FILE_MODE);
}

/* Locks a file. A killed process's lock is released only when nothing references its descriptor,
 * and in-flight io_uring requests do so even after the process has exited. */
static int lock_wait(struct io *io, int fd, const char *name)
{
    uint64_t since_ms = io->ops->now_us(io) / 1000;
    bool is_logged = false;
    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK && errno != EINTR)
            return -errno;
        uint64_t waited_ms = io->ops->now_us(io) / 1000 - since_ms;
        if (waited_ms >= LOCK_LOG_AFTER_MS && !is_logged) {
            LOG_WARNF("waiting for a disk write from the previous process to complete",
                      log_text("file", name));
            is_logged = true;
        }
        io->ops->pause(io, LOCK_RETRY_US);
    }
    return 0;
}

int loop_file_open(struct io *io, int dir_fd, const char *name, enum io_open_flags flags)
{
    int fd = open_retrying(dir_fd, name, O_RDWR | (flags & IO_OPEN_CREATE ? O_CREAT : 0));
    if (fd < 0)
        return fd;
    /* Not a flag of open, from where it could not be taken back: a FUSE server such as mergerfs
     * would pass it on to its own file, and then fail every write from its unaligned buffers. */
    if (flags & IO_OPEN_DIRECT)
        IGNORE(fcntl(fd, F_SETFL, O_DIRECT) != 0, "the page cache is only slower");
    dsync_set(fd, (flags & IO_OPEN_DIRECT) && file_system_of(fd).honours_dsync);
    int err = flags & IO_OPEN_LOCK ? lock_wait(io, fd, name) : 0;
    if (err == 0)
        return fd;
    loop_file_close(io, fd);
    return err;
}

/* io_uring may keep its reference to the file after a write has completed, until the loop's thread
 * next enters the ring. That thread could otherwise wait forever for its own lock in lock_wait. */
void loop_file_close(struct io *io, int fd)
{
    (void)io;
    dsync_set(fd, false);
    IGNORE(flock(fd, LOCK_UN) < 0, "the last reference releases the lock too");
    IGNORE(close(fd) < 0, "Linux releases the descriptor even on error");
}

int64_t loop_file_size(struct io *io, int fd)
{
    (void)io;
    struct stat st;
    return fstat(fd, &st) < 0 ? -errno : st.st_size;
}

int64_t loop_file_read(struct io *io, int fd, void *to, size_t size, uint64_t offset)
{
    if (size > INT64_MAX || offset > (uint64_t)INT64_MAX - size)
        return -EINVAL;
    size_t done = 0;
    while (done < size) {
        ssize_t n = pread(fd, (uint8_t *)to + done, size - done, (off_t)(offset + done));
        int error = errno;
        if (n < 0 && (error == EINTR || loop_file_drop_direct(fd, error)))
            continue;
        if (n < 0)
            return -error;
        done += (size_t)n;
        /* Stop at end of file: if it is unaligned, another O_DIRECT read would fail with EINVAL. */
        int64_t file_size = n == 0 || done == size ? 0 : loop_file_size(io, fd);
        if (file_size < 0)
            return file_size;
        if (n == 0 || offset + done >= (uint64_t)file_size)
            break;
    }
    return (int64_t)done;
}

int loop_file_write_now(struct io *io, int fd, struct slice bytes, uint64_t offset)
{
    (void)io;
    if (bytes.size > INT64_MAX || offset > (uint64_t)INT64_MAX - bytes.size)
        return -EINVAL;
    for (size_t done = 0; done < bytes.size;) {
        ssize_t n = pwrite(fd, bytes.data + done, bytes.size - done, (off_t)(offset + done));
        int error = errno;
        if (n < 0 && (error == EINTR || loop_file_drop_direct(fd, error)))
            continue;
        if (n <= 0)
            return n < 0 ? -error : -EIO;
        done += (size_t)n;
    }
    return 0;
}

/* An interrupted sync is safe to retry, unlike a failed one: it has not consumed an error (I6). */
static int sync_retrying(int fd, int (*sync)(int fd))
{
    int rc;
    do
        rc = sync(fd);
    while (rc < 0 && errno == EINTR);
    return rc < 0 ? -errno : 0;
}

int loop_file_sync_now(struct io *io, int fd)
{
    (void)io;
    return sync_retrying(fd, fdatasync);
}

int loop_file_rename(struct io *io, int dir_fd, const char *from, const char *to)
{
    (void)io;
    return renameat(dir_fd, from, dir_fd, to) < 0 ? -errno : 0;
}

int loop_file_remove(struct io *io, int dir_fd, const char *name)
{
    (void)io;
    if (unlinkat(dir_fd, name, 0) == 0 ||
        (errno == EISDIR && unlinkat(dir_fd, name, AT_REMOVEDIR) == 0))
        return 0;
    return -errno;
}

int loop_file_lock(struct io *io, int dir_fd, const char *name)
{
    (void)io;
    int fd = open_retrying(dir_fd, name, O_RDWR | O_CREAT);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0)
        return fd;
    int err = -errno;
    close(fd);
    return err;
}

int loop_dir_open(struct io *io, int dir_fd, const char *name, enum io_open_flags flags)
{
    (void)io;
    struct shortage shortage = { 0 };
    while ((flags & IO_OPEN_CREATE) && mkdirat(dir_fd, name, DIR_MODE) < 0 && errno != EEXIST) {
        if (!shortage_wait(&shortage, errno))
            return -errno;
    }
    return open_retrying(dir_fd, name, O_RDONLY | O_DIRECTORY);
}

int loop_dir_sync(struct io *io, int dir_fd)
{
    (void)io;
    return sync_retrying(dir_fd, fsync);
}

int loop_dir_exchange(struct io *io, int dir_fd, const char *one, const char *other)
{
    (void)io;
    return syscall_exchange(dir_fd, one, other) < 0 ? -errno : 0;
}

int loop_tree_remove(struct io *io, int dir_fd, const char *name)
{
    int err = loop_file_remove(io, dir_fd, name);
    if (err != -ENOTEMPTY && err != -EEXIST)
        return err == -ENOENT ? 0 : err;
    int fd = open_retrying(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd < 0)
        return fd;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        close(fd);
        return -ENOMEM;
    }
    err = 0;
    for (const struct dirent *entry; err == 0 && (entry = readdir(dir));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            err = loop_tree_remove(io, fd, entry->d_name);
    closedir(dir);
    return err == 0 ? loop_file_remove(io, dir_fd, name) : err;
}

/* Copies a directory tree, and keeps the holes in its files. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tools/ctl/convert/data_dir.h"

constexpr uint64_t STAT_BLOCK_BYTES = 512;

static int status_of(long result)
{
    return result < 0 ? -errno : 0;
}

static int data_copy(int from, int to, off_t size)
{
    off_t at = 0;
    while ((at = lseek(from, at, SEEK_DATA)) >= 0) {
        off_t end = lseek(from, at, SEEK_HOLE);
        if (end < 0 || lseek(to, at, SEEK_SET) < 0)
            return -errno;
        while (at < end) {
            ssize_t sent = sendfile(to, from, &at, (size_t)(end - at));
            if (sent <= 0)
                return sent < 0 ? -errno : -EIO;
        }
    }
    return errno != ENXIO || ftruncate(to, size) != 0 ? -errno : status_of(fsync(to));
}

static int link_copy(int from_fd, int to_fd, const char *name)
{
    char target[PATH_MAX] = "";
    ssize_t size = readlinkat(from_fd, name, target, sizeof target - 1);
    return size < 0 ? -errno : status_of(symlinkat(target, to_fd, name));
}

static int target_create(int to_fd, const char *name, mode_t mode)
{
    if (!S_ISDIR(mode))
        return openat(to_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode & ACCESSPERMS);
    return mkdirat(to_fd, name, mode & ACCESSPERMS) != 0
               ? -1
               : openat(to_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static int entry_copy(int from_fd, int to_fd, const char *name, uint64_t *bytes)
{
    struct stat st;
    if (fstatat(from_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    *bytes += (uint64_t)st.st_blocks * STAT_BLOCK_BYTES;
    if (S_ISLNK(st.st_mode) && to_fd >= 0)
        return link_copy(from_fd, to_fd, name);
    if (!S_ISDIR(st.st_mode) && !(S_ISREG(st.st_mode) && to_fd >= 0))
        return 0;
    int from = openat(from_fd, name, O_RDONLY | O_CLOEXEC);
    if (from < 0)
        return -errno;
    int to = to_fd < 0 ? -1 : target_create(to_fd, name, st.st_mode);
    int err = to_fd < 0 ? 0 : status_of(to);
    if (err == 0)
        err = S_ISDIR(st.st_mode) ? rc1_tree_copy(from, to, (const char *[]){ nullptr }, bytes)
                                  : data_copy(from, to, st.st_size);
    close(from);
    if (to >= 0)
        close(to);
    return err;
}

static bool is_skipped(const char *name, const char *const *skipped)
{
    while (*skipped && strcmp(name, *skipped) != 0)
        skipped++;
    return *skipped || strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

int rc1_tree_copy(int from_fd, int to_fd, const char *const *skipped, uint64_t *bytes)
{
    int fd = openat(from_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? nullptr : fdopendir(fd);
    if (!dir)
        return -errno;
    int err = 0;
    while (err == 0) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (!entry) {
            err = -errno;
            break;
        }
        if (!is_skipped(entry->d_name, skipped))
            err = entry_copy(from_fd, to_fd, entry->d_name, bytes);
    }
    closedir(dir);
    return err == 0 && to_fd >= 0 ? status_of(fsync(to_fd)) : err;
}

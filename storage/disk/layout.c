#include "storage/disk/layout.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"

#define STORE_PATH LAYOUT_STORE_DIR "/" LAYOUT_STORE_FILE
#define WAL_MARKER LAYOUT_WAL_DIR "/journal.wal"

/* LMDB and etcd's bbolt both have theirs after the header of the first page. */
enum { MAGIC_OFFSET = 16 };
#define MAGIC_LMDB 0xBEEFC0DEu
#define MAGIC_BOLT 0xED0CDAEDu

static bool path_in(const char *dir, const char *name, char ret_path[PATH_MAX])
{
    size_t size = strlen(dir);
    while (size > 0 && dir[size - 1] == '/')
        size--;
    return size < PATH_MAX &&
           snprintf(ret_path, PATH_MAX, "%.*s/%s", (int)size, dir, name) < PATH_MAX;
}

static bool has(const char *dir, const char *name)
{
    char path[PATH_MAX];
    return path_in(dir, name, path) && access(path, F_OK) == 0;
}

static bool has_match(const char *parent, const char *name, const char *pattern)
{
    char path[PATH_MAX];
    DIR *dir = path_in(parent, name, path) ? opendir(path) : NULL;
    bool found = false;
    for (const struct dirent *entry; dir && !found && (entry = readdir(dir));)
        found = fnmatch(pattern, entry->d_name, 0) == 0;
    if (dir)
        closedir(dir);
    return found;
}

/* Returns 0 or -errno. */
static int dir_sync(int parent_fd, const char *name)
{
    int fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int err = fsync(fd) == 0 ? 0 : -errno;
    close(fd);
    return err;
}

bool layout_member_dir(const char *data_dir, char ret_path[PATH_MAX], struct error *error)
{
    if (!path_in(data_dir, LAYOUT_MEMBER_DIR, ret_path))
        return error_set(error, "the path of the data directory is too long");
    if (has(data_dir, LAYOUT_RECORD_FILE) && !has(ret_path, LAYOUT_RECORD_FILE))
        *strrchr(ret_path, '/') = '\0';
    return true;
}

bool layout_find_member_dir(const char *dir, char ret_path[PATH_MAX], struct error *error)
{
    if (!layout_member_dir(dir, ret_path, error))
        return false;
    if (access(ret_path, F_OK) != 0)
        snprintf(ret_path, PATH_MAX, "%s", dir);
    return true;
}

bool layout_find_store_file(const char *member_dir, char ret_path[PATH_MAX])
{
    return path_in(member_dir, STORE_PATH, ret_path);
}

/* ---- etcd ---- */

/* Returns 0 if the file cannot be read. */
static uint32_t magic_of(const char *path)
{
    uint8_t bytes[sizeof(uint32_t)];
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return 0;
    bool ok = pread(fd, bytes, sizeof bytes, MAGIC_OFFSET) == sizeof bytes;
    close(fd);
    return ok ? get_le32(bytes) : 0;
}

static uint32_t database_magic(const char *member_dir)
{
    char path[PATH_MAX];
    return path_in(member_dir, STORE_PATH, path) ? magic_of(path) : 0;
}

bool layout_is_store_file(const char *path)
{
    return magic_of(path) == MAGIC_LMDB;
}

/* Only the file's existence matters, so its text need not be durable. */
static int marker_create(int member_dir_fd)
{
    static const char text[] = "This is a Holdfast member. Its write-ahead log is ../journal.\n";
    if (mkdirat(member_dir_fd, LAYOUT_WAL_DIR, 0700) != 0 && errno != EEXIST)
        return -errno;
    int fd = openat(member_dir_fd, WAL_MARKER, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int err =
        write(fd, text, sizeof text - 1) < 0 ? -errno : dir_sync(member_dir_fd, LAYOUT_WAL_DIR);
    close(fd);
    return err == 0 ? dir_sync(member_dir_fd, ".") : err;
}

int layout_mark_log(const char *member_dir)
{
    if (has(member_dir, WAL_MARKER))
        return 0;
    int fd = open(member_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int err = marker_create(fd);
    close(fd);
    return err;
}

/* A database of neither format is damaged, and belongs to whichever owns the rest. */
bool layout_has_etcd_data(const char *member_dir)
{
    return has_match(member_dir, LAYOUT_WAL_DIR, "*-*.wal") ||
           database_magic(member_dir) == MAGIC_BOLT ||
           (has(member_dir, STORE_PATH) && !layout_has_own_data(member_dir));
}

bool layout_has_own_data(const char *member_dir)
{
    return has(member_dir, LAYOUT_RECORD_FILE) || has(member_dir, "journal") ||
           database_magic(member_dir) == MAGIC_LMDB;
}

bool layout_has_only_store(const char *member_dir)
{
    return !has(member_dir, LAYOUT_RECORD_FILE) && !has(member_dir, "journal") &&
           database_magic(member_dir) == MAGIC_LMDB;
}

/* ---- the contents of the data directory ---- */

static bool matches_any(const char *name, const char *const *patterns)
{
    for (; *patterns; patterns++)
        if (fnmatch(*patterns, name, 0) == 0)
            return true;
    return false;
}

bool layout_unusable(const char *path, int err, struct error *error)
{
    bool is_full = err == ENOTEMPTY || err == EEXIST;
    return error_set(error,
                     "data-dir \"%.200s\" not empty or could not be read: %s; %s, or choose "
                     "another --data-dir",
                     path, is_full ? "it is not empty" : strerror(err),
                     is_full ? "move it aside" : "check its type and permissions");
}

bool layout_check_dedicated(const char *data_dir, struct error *error)
{
    static const char *const harmless[] = { ".",          "..",       "member",
                                            "member.*",   "fixtures", "control.sock",
                                            "lost+found", "lock",     NULL };
    DIR *dir = opendir(data_dir);
    if (!dir)
        return errno == ENOENT || layout_unusable(data_dir, errno, error);
    bool ok = true;
    for (const struct dirent *entry; ok && (entry = readdir(dir));)
        ok = matches_any(entry->d_name, harmless);
    closedir(dir);
    return ok || layout_unusable(data_dir, ENOTEMPTY, error);
}

/* statx reports mount points only since Linux 5.8, and a bind mount may have its parent's st_dev.
 * Renaming "." always fails, but with EXDEV only if the target is on another mount. */
bool layout_is_link_or_mount(const char *path)
{
    struct stat st;
    if (lstat(path, &st) == 0 && S_ISLNK(st.st_mode))
        return true;
    int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_mount = renameat(fd, ".", fd, "../.") != 0 && errno == EXDEV;
    close(fd);
    return is_mount;
}

/* ---- creating and locking ---- */

int layout_sync_parent(struct io *io, const char *path)
{
    char *copy = strdup(path);
    if (!copy)
        return -ENOMEM;
    int parent_fd = io->ops->dir_open(io, AT_FDCWD, dirname(copy), 0);
    free(copy);
    if (parent_fd == -EACCES)
        return 0; /* we cannot read the parent, so its owner must have created our directory */
    if (parent_fd < 0)
        return parent_fd;
    int err = io->ops->dir_sync(io, parent_fd);
    io->ops->file_close(io, parent_fd);
    return err;
}

static int dir_create(struct io *io, const char *path)
{
    int fd = io->ops->dir_open(io, AT_FDCWD, path, IO_OPEN_CREATE);
    int err = fd < 0 ? fd : layout_sync_parent(io, path);
    if (fd >= 0 && err < 0)
        io->ops->file_close(io, fd);
    return err < 0 ? err : fd;
}

/* An ancestor that exists may be unreadable, so a failure matters only if the directory itself
 * cannot be created afterwards. Returns the reason to report in that case. */
static int ancestors_create(struct io *io, const char *path)
{
    int err = -ENOENT;
    char *copy = strdup(path);
    for (char *at = copy; at && *at != '\0' && (at = strchr(at + 1, '/'));) {
        *at = '\0';
        int fd = dir_create(io, copy);
        if (fd >= 0)
            io->ops->file_close(io, fd);
        else if (fd != -ENOENT)
            err = fd;
        *at = '/';
    }
    free(copy);
    return err;
}

int layout_dir_create(struct io *io, const char *path)
{
    int fd = dir_create(io, path);
    if (fd != -ENOENT)
        return fd;
    int err = ancestors_create(io, path);
    fd = dir_create(io, path);
    return fd == -ENOENT ? err : fd;
}

int layout_find_dir(struct io *io, int parent_fd, const char *name)
{
    int fd = io->ops->dir_open(io, parent_fd, name, 0);
    if (fd >= 0)
        io->ops->file_close(io, fd);
    return fd < 0 ? fd : 0;
}

int layout_lock(struct io *io, const char *path, struct layout_lock *ret_lock)
{
    int fd = io->ops->dir_open(io, AT_FDCWD, path, 0);
    int lock_fd = fd < 0 ? fd : io->ops->file_lock(io, fd, LAYOUT_LOCK_FILE);
    *ret_lock = (struct layout_lock){ fd, lock_fd };
    if (lock_fd >= 0)
        return 0;
    layout_unlock(io, ret_lock);
    return lock_fd;
}

void layout_unlock(struct io *io, struct layout_lock *lock)
{
    if (lock->lock_fd >= 0)
        io->ops->file_close(io, lock->lock_fd);
    if (lock->dir_fd >= 0)
        io->ops->file_close(io, lock->dir_fd);
    *lock = (struct layout_lock){ -1, -1 };
}

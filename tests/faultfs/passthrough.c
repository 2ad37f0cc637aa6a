#include "tests/faultfs/passthrough.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "tests/faultfs/files.h"
#include "tests/faultfs/rules.h"

enum { COMMAND_BYTES = 4096, WORDS_MAX = 8 };

static struct fuse *mounted;
static int backing = -1;
static int durable_flags; /* of a write */
static bool removes_open;

void passthrough_setup(struct fuse *fuse, int backing_fd, bool honours_dsync, bool hides_open)
{
    mounted = fuse;
    removes_open = !hides_open;
    backing = backing_fd;
    durable_flags = honours_dsync ? O_DSYNC : 0;
}

static int result_of(int rc)
{
    return rc < 0 ? -errno : 0;
}

/* Converts FUSE's "/a/b" to "a/b", relative to the backing directory. */
static const char *relative(const char *path)
{
    return path[1] == '\0' ? "." : path + 1;
}

/* Calls on an open file have no path, since the file may have been unlinked. */
static bool is_control(const char *path)
{
    return path && strcmp(path, "/" CONTROL_NAME) == 0;
}

/* Returns NULL for the control file, or if the call has no open file. */
static struct file *file_of(const struct fuse_file_info *fi)
{
    return fi ? (struct file *)(uintptr_t)fi->fh : NULL;
}

/* ---- the control file ---- */

/* Invalidates the kernel's cache, so that mapped pages fault and hit the rule. The kernel may write
 * some pages back first, so no lock may be held here. */
static void caches_drop(const char *pattern)
{
    char path[PATH_MAX + 1] = "/";
    for (size_t i = 0; files_find(pattern, i, path + 1); i++)
        fuse_invalidate_path(mounted, path);
}

static int command_run(char *line)
{
    char *words[WORDS_MAX + 1] = { NULL };
    char *rest = NULL;
    size_t count = 0;
    for (char *word = strtok_r(line, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
        if (count == WORDS_MAX)
            return -EINVAL;
        words[count++] = word;
    }
    if (count == 0)
        return 0;
    if (strcmp(words[0], "cut") == 0)
        return count == 2 ? files_cut_power(words[1]) : -EINVAL;
    int err = rules_command(words);
    if (err == 0 && count > 2 && strcmp(words[1], "read") == 0)
        caches_drop(words[2]);
    return err;
}

static int control_write(const char *bytes, size_t size)
{
    char text[COMMAND_BYTES];
    if (size >= sizeof text)
        return -E2BIG;
    memcpy(text, bytes, size);
    text[size] = '\0';
    char *rest = NULL;
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        int err = command_run(line);
        if (err != 0)
            return err;
    }
    return (int)size;
}

static int control_read(char *to, size_t size, off_t offset)
{
    static _Thread_local char text[RULES_MAX * 512];
    size_t all = rules_print(text, sizeof text);
    if (offset < 0 || (size_t)offset >= all)
        return 0;
    size_t n = all - (size_t)offset < size ? all - (size_t)offset : size;
    memcpy(to, text + offset, n);
    return (int)n;
}

/* ---- files ---- */

static int on_open(const char *path, struct fuse_file_info *fi)
{
    if (is_control(path)) {
        fi->direct_io = 1;
        return 0;
    }
    int err = rules_apply(CALL_OPEN, relative(path));
    if (err != 0)
        return err;
    struct file *file = files_open(backing, relative(path));
    if (!file)
        return -errno;
    fi->fh = (uintptr_t)file;
    return 0;
}

static int on_create(const char *path, mode_t mode, struct fuse_file_info *fi)
{
    int err = rules_apply(CALL_MAKE, relative(path));
    if (err != 0)
        return err;
    int fd = openat(backing, relative(path), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, mode);
    if (fd < 0)
        return -errno;
    close(fd);
    struct file *file = files_open(backing, relative(path));
    if (!file)
        return -errno;
    fi->fh = (uintptr_t)file;
    return 0;
}

static int on_release(const char *path, struct fuse_file_info *fi)
{
    (void)path;
    if (file_of(fi))
        files_close(file_of(fi));
    return 0;
}

static int on_read(const char *path, char *to, size_t size, off_t offset, struct fuse_file_info *fi)
{
    (void)path;
    struct file *file = file_of(fi);
    if (!file)
        return control_read(to, size, offset);
    int err = rules_apply(CALL_READ, file_path(file));
    return err != 0 ? err : (int)file_read(file, to, size, offset);
}

/* A held or slow write may land after its process has exited, but not after a power cut. */
static int on_write(const char *path, const char *from, size_t size, off_t offset,
                    struct fuse_file_info *fi)
{
    (void)path;
    struct file *file = file_of(fi);
    if (!file)
        return control_write(from, size);
    uint64_t cuts = file_cuts(file);
    int err = 0;
    if (offset + (off_t)size > file_size(file))
        err = rules_apply(CALL_GROW, file_path(file));
    if (err == 0)
        err = rules_apply(CALL_WRITE, file_path(file));
    if (err == 0 && file_cuts(file) != cuts)
        err = -EIO;
    bool is_durable = (fi->flags & durable_flags) != 0;
    return err != 0 ? err : (int)file_write(file, from, size, offset, is_durable);
}

static int on_truncate(const char *path, off_t size, struct fuse_file_info *fi)
{
    if (is_control(path) || (fi && !file_of(fi)))
        return 0;
    struct file *file = fi ? file_of(fi) : files_open(backing, relative(path));
    if (!file)
        return -errno;
    int err = size > file_size(file) ? rules_apply(CALL_GROW, file_path(file)) : 0;
    err = err != 0 ? err : file_truncate(file, size);
    if (file != file_of(fi))
        files_close(file);
    return err;
}

static int on_fsync(const char *path, int datasync, struct fuse_file_info *fi)
{
    (void)path, (void)datasync;
    struct file *file = file_of(fi);
    int err = file ? rules_apply(CALL_SYNC, file_path(file)) : 0;
    if (file && err != 0)
        file_sync_failed(file);
    else if (file)
        file_sync(file);
    return err;
}

static int on_getattr(const char *path, struct stat *to, struct fuse_file_info *fi)
{
    if (file_of(fi))
        return file_stat(file_of(fi), to);
    if (fi || is_control(path)) {
        *to = (struct stat){ .st_mode = S_IFREG | 0600, .st_nlink = 1 };
        return 0;
    }
    return result_of(fstatat(backing, relative(path), to, AT_SYMLINK_NOFOLLOW));
}

/* ---- names ---- */

static int on_rename(const char *from, const char *to, unsigned flags)
{
    int err = rules_apply(CALL_RENAME, relative(from));
    if (err == 0)
        err = result_of(renameat2(backing, relative(from), backing, relative(to), flags));
    if (err == 0)
        files_rename(relative(from), relative(to));
    return err;
}

static int on_unlink(const char *path)
{
    int err = rules_apply(CALL_REMOVE, relative(path));
    return err != 0 ? err : result_of(unlinkat(backing, relative(path), 0));
}

static int on_rmdir(const char *path)
{
    int err = rules_apply(CALL_REMOVE, relative(path));
    return err != 0 ? err : result_of(unlinkat(backing, relative(path), AT_REMOVEDIR));
}

static int on_mkdir(const char *path, mode_t mode)
{
    int err = rules_apply(CALL_MAKE, relative(path));
    return err != 0 ? err : result_of(mkdirat(backing, relative(path), mode));
}

/* The handle of an open directory is its path, which sync rules are matched against. */
static int on_opendir(const char *path, struct fuse_file_info *fi)
{
    char *copy = strdup(relative(path));
    fi->fh = (uintptr_t)copy;
    return copy ? 0 : -ENOMEM;
}

static int on_releasedir(const char *path, struct fuse_file_info *fi)
{
    (void)path;
    free((void *)(uintptr_t)fi->fh);
    return 0;
}

static int on_readdir(const char *path, void *buffer, fuse_fill_dir_t fill, off_t offset,
                      struct fuse_file_info *fi, enum fuse_readdir_flags flags)
{
    (void)path, (void)offset, (void)flags;
    const char *opened = (const char *)(uintptr_t)fi->fh;
    int fd = openat(backing, opened, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir)
        return -errno;
    for (struct dirent *entry = readdir(dir); entry; entry = readdir(dir))
        fill(buffer, entry->d_name, NULL, 0, 0);
    closedir(dir);
    return 0;
}

static int on_fsyncdir(const char *path, int datasync, struct fuse_file_info *fi)
{
    (void)path, (void)datasync;
    return rules_apply(CALL_SYNC, (const char *)(uintptr_t)fi->fh);
}

static int on_statfs(const char *path, struct statvfs *to)
{
    (void)path;
    return result_of(fstatvfs(backing, to));
}

/* Disables the caching of attributes and names, because a power cut changes them. */
static void *on_init(struct fuse_conn_info *connection, struct fuse_config *config)
{
    connection->max_background = 1024; /* many calls may be held */
    config->attr_timeout = config->entry_timeout = config->negative_timeout = 0;
    config->hard_remove = removes_open;
    config->nullpath_ok = 1;
    config->use_ino = 1;
    puts("mounted");
    fflush(stdout);
    return NULL;
}

/* clang-format off */
const struct fuse_operations passthrough_operations = {
    .init = on_init,
    .getattr = on_getattr, .statfs = on_statfs,
    .open = on_open, .create = on_create, .release = on_release,
    .read = on_read, .write = on_write, .truncate = on_truncate, .fsync = on_fsync,
    .rename = on_rename, .unlink = on_unlink, .rmdir = on_rmdir, .mkdir = on_mkdir,
    .opendir = on_opendir, .releasedir = on_releasedir,
    .readdir = on_readdir, .fsyncdir = on_fsyncdir,
};
/* clang-format on */

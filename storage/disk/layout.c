#include "storage/disk/layout.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "storage/disk/identity.h"

#define UPGRADE_DIR LAYOUT_MEMBER_DIR ".upgrade"
#define STORE_PATH  LAYOUT_STORE_DIR "/" LAYOUT_STORE_FILE
#define WAL_MARKER  LAYOUT_WAL_DIR "/journal.wal"

#define OLD_STORE_DIR  "store"
#define OLD_STORE_FILE "data.mdb"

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
    return path_in(data_dir, LAYOUT_MEMBER_DIR, ret_path) ||
           error_set(error, "the path of the data directory is too long");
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
    static const char *const earlier[] = { OLD_STORE_DIR "/" OLD_STORE_FILE,
                                           OLD_STORE_DIR "/" LAYOUT_STORE_FILE };
    for (size_t i = 0; i < sizeof earlier / sizeof earlier[0]; i++)
        if (has(member_dir, earlier[i]))
            return path_in(member_dir, earlier[i], ret_path);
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
    return has(member_dir, "identity") || has(member_dir, "journal") ||
           has(member_dir, OLD_STORE_DIR) || database_magic(member_dir) == MAGIC_LMDB;
}

bool layout_has_only_store(const char *member_dir)
{
    return !has(member_dir, "identity") && !has(member_dir, "journal") &&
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

/* Moves only a member's own files, since any others are the operator's. Returns 0 or -errno. */
static int files_move(const char *data_dir, int to_fd)
{
    static const char *const own[] = { "identity",
                                       "identity.new",
                                       "journal",
                                       "journal.*",
                                       "store",
                                       "store.*",
                                       "keys",
                                       "keys.new",
                                       "reserve",
                                       "repair",
                                       "forced",
                                       "former-peers",
                                       "yielded",
                                       "role",
                                       "spare",
                                       "caught-up",
                                       "min-recovery-point",
                                       "signed-sources",
                                       "initial-members",
                                       "location",
                                       "archived",
                                       "snap",
                                       NULL };
    DIR *dir = opendir(data_dir);
    if (!dir)
        return -errno;
    int err = 0;
    for (const struct dirent *entry; err == 0 && (entry = readdir(dir));)
        if (matches_any(entry->d_name, own) &&
            renameat(dirfd(dir), entry->d_name, to_fd, entry->d_name) != 0)
            err = -errno;
    if (err == 0 && (fsync(to_fd) != 0 || fsync(dirfd(dir)) != 0))
        err = -errno;
    closedir(dir);
    return err;
}

/* An earlier version would take the directory for a blank one. It cannot lock a directory. */
static int upgrade_locked(const char *data_dir, int fd)
{
    if (mkdirat(fd, UPGRADE_DIR, 0700) != 0 && errno != EEXIST)
        return -errno;
    int to_fd = openat(fd, UPGRADE_DIR, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (to_fd < 0)
        return -errno;
    int err = fsync(fd) == 0 ? files_move(data_dir, to_fd) : -errno;
    close(to_fd);
    if (err == 0 &&
        (renameat(fd, UPGRADE_DIR, fd, LAYOUT_MEMBER_DIR) != 0 || unlinkat(fd, "lock", 0) != 0 ||
         mkdirat(fd, "lock", 0700) != 0 || fsync(fd) != 0))
        err = -errno;
    return err;
}

/* `step` returns 0 or -errno. Returns NULL, or the reason for a failure. */
static const char *run_locked(struct io *io, const char *dir, int (*step)(const char *dir, int fd))
{
    int lock_fd = -1;
    int fd = io->ops->dir_open(io, AT_FDCWD, dir, 0);
    enum identity_err locked = fd < 0 ? IDENTITY_E_IO : identity_lock(io, fd, &lock_fd);
    int err = locked == IDENTITY_OK ? step(dir, fd) : 0;
    if (lock_fd >= 0)
        io->ops->file_close(io, lock_fd);
    if (fd >= 0)
        io->ops->file_close(io, fd);
    if (locked != IDENTITY_OK)
        return identity_strerror(locked);
    return err != 0 ? strerror(-err) : NULL;
}

bool layout_upgrade(struct io *io, const char *data_dir, struct error *error)
{
    if (!has(data_dir, "identity") && !has(data_dir, "former-peers") &&
        !has_match(data_dir, "journal", "*.seg") && !has(data_dir, UPGRADE_DIR))
        return true;
    if (has(data_dir, LAYOUT_MEMBER_DIR))
        return error_set(error,
                         "%.200s has a member's data both at its top level and in member/; move "
                         "away either member/, or everything else",
                         data_dir);
    const char *why = run_locked(io, data_dir, upgrade_locked);
    return !why ||
           error_set(error, "cannot move the files in %.200s to member/: %s", data_dir, why);
}

/* ---- the store of earlier builds ---- */

static const char *const old_store_dirs[] = { OLD_STORE_DIR, "store.new", "store.old", "store.lost",
                                              NULL };

static bool has_old_store(const char *member_dir)
{
    char path[PATH_MAX];
    struct stat st;
    for (const char *const *name = old_store_dirs; *name; name++)
        if (has_match(member_dir, *name, OLD_STORE_FILE))
            return true;
    return has(member_dir, OLD_STORE_DIR) || (path_in(member_dir, LAYOUT_STORE_DIR, path) &&
                                              stat(path, &st) == 0 && S_ISREG(st.st_mode));
}

/* Returns 0 or -errno. */
static int store_file_rename(int member_dir_fd, const char *name)
{
    int fd = openat(member_dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    bool ok = (unlinkat(fd, "lock.mdb", 0) == 0 || errno == ENOENT) &&
              (renameat(fd, OLD_STORE_FILE, fd, LAYOUT_STORE_FILE) == 0 || errno == ENOENT) &&
              fsync(fd) == 0;
    int err = ok ? 0 : -errno;
    close(fd);
    return err;
}

/* The marker comes first, because earlier builds refuse a directory that has it. Their `snap` is a
 * plain file, which kept etcd out. */
static int store_upgrade_locked(const char *member_dir, int fd)
{
    int err = layout_mark_log(member_dir);
    for (const char *const *name = old_store_dirs; *name && err == 0; name++)
        err = store_file_rename(fd, *name);
    if (err != 0)
        return err;
    bool ok = (unlinkat(fd, LAYOUT_STORE_DIR, 0) == 0 || errno == ENOENT || errno == EISDIR) &&
              (renameat(fd, OLD_STORE_DIR, fd, LAYOUT_STORE_DIR) == 0 || errno == ENOENT) &&
              fsync(fd) == 0;
    return ok ? 0 : -errno;
}

bool layout_upgrade_store(struct io *io, const char *member_dir, struct error *error)
{
    if (!has_old_store(member_dir))
        return true;
    const char *why = run_locked(io, member_dir, store_upgrade_locked);
    return !why || error_set(error, "cannot move the store in %.200s to " STORE_PATH ": %s",
                             member_dir, why);
}

/* file:///path: a repository whose objects are files in a directory tree.
 *
 * An object is written to .unfinished/, synced, and then hard-linked to its name, which fails if
 * the name exists. The writer holds a lock on the unfinished file, and each writer's first put
 * removes any unlocked ones.
 *
 * Other writers of the repository are not trusted, so no symbolic link below the root is followed.
 * Every system call takes a directory descriptor and a single path component; parent_open resolves
 * the rest. The path of the root comes from the operator and may contain links. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/fsuid.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/repository/kind.h"
#include "backup/repository/local.h"
#include "backup/repository/name_batch.h"
#include "base/file_system.h"

#define UNFINISHED ".unfinished"

enum {
    LOCATION_BYTES_MAX = 256,   /* of the path in messages */
    UNFINISHED_NAME_BYTES = 17, /* 16 hexadecimal digits */
    UNFINISHED_TRIES_MAX = 16,  /* a legitimate sweep rarely wins the race even once */
    /* For the names in a listing. Each directory level may use half of what is left. */
    LIST_BYTES_MAX = 32 << 20,
    /* Directory entries that a listing reads, in all passes. */
    LIST_READS_MAX = 1 << 30,
    /* The umask determines group access. Other users never have access. */
    FILE_MODE = 0660,
    DIR_MODE = 0770,
};

struct file_repository {
    struct repository base;
    char location[LOCATION_BYTES_MAX];
    char path[PATH_MAX];
    int root_fd;
    uint32_t put_count; /* open puts */
    int unfinished_fd;  /* -1 until the first put */
    /* a directory whose own entry is known to be durable */
    char durable[REPOSITORY_NAME_BYTES_MAX];
};

struct file_put {
    struct repository_put base;
    int fd;
    char unfinished[UNFINISHED_NAME_BYTES]; /* empty: already renamed */
};

static const char *advice(enum repository_err err)
{
    if (err == REPOSITORY_E_DENIED)
        return "; the directory must belong to the members' user, and holdfastctl must run as that "
               "user or with sudo";
    if (err == REPOSITORY_E_FULL)
        return "; free some space, or shorten the retention with `holdfastctl backup prune`";
    return "";
}

static enum repository_err fail(struct file_repository *r, const char *what, const char *name)
{
    int number = errno;
    enum repository_err err = repository_err_of_errno(number);
    const char *reason = number == ELOOP ? "the path contains a symbolic link, which is not "
                                           "allowed inside a repository; remove the link"
                                         : strerror(number);
    return repository_fail(&r->base, err, "cannot %s %s/%s: %s%s", what, r->location, name, reason,
                           advice(err));
}

/* ---- open and close ---- */

static enum repository_err file_open(struct repository **ret_repository, const char *location,
                                     struct error *error)
{
    if (location[0] != '/')
        return FAIL(error, REPOSITORY_E_URL,
                    "file://%.200s: the path must be absolute, as in file:///srv/backup", location);
    int root_fd = open(location, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root_fd < 0) {
        int number = errno;
        error_set(error, "cannot open the repository %.200s: %s%s", location, strerror(number),
                  number == ENOENT ? "; mount its file system, or create the directory with mkdir"
                                   : "");
        return repository_err_of_errno(number);
    }
    struct file_repository *r = calloc(1, sizeof *r);
    if (r == NULL) {
        close(root_fd);
        return FAIL(error, REPOSITORY_E_NOMEM, "out of memory");
    }
    snprintf(r->location, sizeof r->location, "%s", location);
    snprintf(r->path, sizeof r->path, "%s", location);
    r->root_fd = root_fd;
    r->unfinished_fd = -1;
    *ret_repository = &r->base;
    return REPOSITORY_OK;
}

static void file_close(struct repository *repository)
{
    struct file_repository *r = (struct file_repository *)repository;
    close(r->root_fd);
    if (r->unfinished_fd >= 0)
        close(r->unfinished_fd);
    free(r);
}

/* Reopens the root if its path now names another directory, for example after a remount or after
 * the repository itself was restored. A restore would read that directory, not the one we
 * opened. */
static enum repository_err root_renew(struct file_repository *r)
{
    struct stat named;
    struct stat held;
    if (r->put_count > 0 || (stat(r->path, &named) == 0 && fstat(r->root_fd, &held) == 0 &&
                             named.st_dev == held.st_dev && named.st_ino == held.st_ino))
        return REPOSITORY_OK;
    int root_fd = open(r->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root_fd < 0)
        return repository_fail(&r->base, REPOSITORY_E_UNAVAILABLE,
                               "cannot open the repository %s: %s", r->location, strerror(errno));
    close(r->root_fd);
    if (r->unfinished_fd >= 0)
        close(r->unfinished_fd);
    r->root_fd = root_fd;
    r->unfinished_fd = -1;
    r->durable[0] = '\0';
    return REPOSITORY_OK;
}

/* ---- directories ---- */

static void close_keeping_errno(int fd)
{
    int number = errno;
    close(fd);
    errno = number;
}

/* Takes ownership of fd. Returns NULL and sets errno on failure. */
static DIR *dir_read(int fd)
{
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (dir == NULL && fd >= 0)
        close(fd);
    return dir;
}

/* When running as root, first tries to create the entry as the repository's owner. Otherwise one
 * `sudo holdfastctl backup` would leave directories that the members cannot write and files that
 * they cannot read. A later chown would follow links that the owner has planted. setfsuid affects
 * only this thread. Returns the result of `create`, with its errno. */
static int create_as_owner(const struct file_repository *r, int (*create)(int, const char *),
                           int dir_fd, const char *name)
{
    struct stat st;
    if (geteuid() == 0 && fstat(r->root_fd, &st) == 0 && st.st_uid != 0) {
        setfsuid(st.st_uid);
        int result = create(dir_fd, name);
        setfsuid(0);
        if (result >= 0)
            return result;
    }
    return create(dir_fd, name);
}

static int dir_create(int dir_fd, const char *name)
{
    return mkdirat(dir_fd, name, DIR_MODE);
}

static int file_create(int dir_fd, const char *name)
{
    return openat(dir_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
}

/* Returns false and sets errno on failure. */
static bool dir_make(const struct file_repository *r, int parent_fd, const char *component)
{
    return create_as_owner(r, dir_create, parent_fd, component) == 0 || errno == EEXIST;
}

/* Returns -1 and sets errno on failure: ELOOP for a symbolic link, which the kernel reports as
 * ENOTDIR and would otherwise pass for a missing object. */
static int dir_open(int parent_fd, const char *component)
{
    int fd = openat(parent_fd, component, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;
    if (fd < 0 && errno == ENOTDIR &&
        fstatat(parent_fd, component, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(st.st_mode))
        errno = ELOOP;
    return fd;
}

/* Opens a file that may be of any type, without waiting for the other end of a FIFO. */
static int existing_open(int parent_fd, const char *component, int access_mode)
{
    return openat(parent_fd, component,
                  access_mode | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

static const char *last_component(const char *name)
{
    const char *slash = strrchr(name, '/');
    return slash == NULL ? name : slash + 1;
}

enum walk {
    WALK_EXISTING,
    WALK_CREATE, /* creates missing directories, and makes the name of each one durable */
};

/* Opens the directory that `name` denotes up to its last slash, or the root if it has none. The
 * caller closes the result. Returns -1 and sets errno on failure. */
static int parent_open(const struct file_repository *r, const char *name, enum walk walk)
{
    int fd = dir_open(r->root_fd, ".");
    for (const char *end = strchr(name, '/'); end != NULL && fd >= 0; end = strchr(name, '/')) {
        char component[REPOSITORY_NAME_BYTES_MAX];
        snprintf(component, sizeof component, "%.*s", (int)(end - name), name);
        bool ok = walk == WALK_EXISTING || (dir_make(r, fd, component) && fsync(fd) == 0);
        int child_fd = ok ? dir_open(fd, component) : -1;
        close_keeping_errno(fd);
        fd = child_fd;
        name = end + 1;
    }
    return fd;
}

/* Whether unfinished_make could have generated the name. */
static bool is_unfinished_name(const char *name)
{
    size_t digits = strspn(name, "0123456789abcdef");
    return digits == UNFINISHED_NAME_BYTES - 1 && name[digits] == '\0';
}

/* Removes the files of crashed writers. A live writer keeps its file locked. */
static void unfinished_sweep(struct file_repository *r)
{
    DIR *dir = dir_read(dir_open(r->unfinished_fd, "."));
    if (dir == NULL)
        return;
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (atomic_load(&r->base.is_cancelled))
            break;
        if (!is_unfinished_name(entry->d_name))
            continue;
        int fd = existing_open(r->unfinished_fd, entry->d_name, O_RDWR);
        if (fd < 0)
            continue;
        if (flock(fd, LOCK_EX | LOCK_NB) == 0)
            unlinkat(r->unfinished_fd, entry->d_name, 0);
        close(fd);
    }
    closedir(dir);
}

/* Anyone may remove or replace the directory, so it is opened again unless a put is using it. */
static enum repository_err unfinished_open(struct file_repository *r)
{
    bool was_open = r->unfinished_fd >= 0;
    if (r->put_count > 0)
        return REPOSITORY_OK;
    if (was_open)
        close(r->unfinished_fd);
    r->unfinished_fd = -1;
    if (!dir_make(r, r->root_fd, UNFINISHED))
        return fail(r, "create", UNFINISHED);
    r->unfinished_fd = dir_open(r->root_fd, UNFINISHED);
    if (r->unfinished_fd < 0)
        return fail(r, "open", UNFINISHED);
    if (!was_open)
        unfinished_sweep(r);
    return REPOSITORY_OK;
}

/* ---- put ---- */

/* Creates and locks a file in .unfinished. Between the two steps another writer may lock or remove
 * it. That writer may be hostile, so this never waits for the lock and tries another name. */
static int unfinished_make(struct file_repository *r, char name[UNFINISHED_NAME_BYTES])
{
    int number = EWOULDBLOCK;
    for (int tries = 0; tries < UNFINISHED_TRIES_MAX; tries++) {
        uint64_t random;
        if (getrandom(&random, sizeof random, 0) != sizeof random)
            return -1;
        snprintf(name, UNFINISHED_NAME_BYTES, "%016" PRIx64, random);
        int fd = create_as_owner(r, file_create, r->unfinished_fd, name);
        if (fd < 0 && errno == EEXIST)
            continue;
        if (fd < 0)
            return -1;
        struct stat st;
        if (flock(fd, LOCK_EX | LOCK_NB) != 0 || fstat(fd, &st) != 0)
            number = errno;
        else if (st.st_nlink > 0)
            return fd;
        unlinkat(r->unfinished_fd, name, 0);
        close(fd);
    }
    errno = number;
    return -1;
}

static enum repository_err file_put_begin(struct repository *repository, const char *name,
                                          enum repository_mode mode,
                                          struct repository_put **ret_put)
{
    (void)mode;
    struct file_repository *r = (struct file_repository *)repository;
    enum repository_err err = root_renew(r);
    if (err == REPOSITORY_OK)
        err = unfinished_open(r);
    if (err != REPOSITORY_OK)
        return err;
    struct file_put *put = calloc(1, sizeof *put);
    if (put == NULL)
        return repository_fail(repository, REPOSITORY_E_NOMEM, "out of memory for %s", name);
    put->fd = unfinished_make(r, put->unfinished);
    if (put->fd < 0) {
        free(put);
        return fail(r, "create a file for", name);
    }
    r->put_count++;
    *ret_put = &put->base;
    return REPOSITORY_OK;
}

static enum repository_err file_put_write(struct repository_put *base, struct slice bytes)
{
    struct file_put *put = (struct file_put *)base;
    while (bytes.size > 0) {
        ssize_t written = write(put->fd, bytes.data, bytes.size);
        if (written < 0 && errno == EINTR)
            continue;
        if (written < 0)
            return fail((struct file_repository *)base->repository, "write", base->name);
        bytes = slice_of(bytes.data + written, bytes.size - (size_t)written);
    }
    return REPOSITORY_OK;
}

/* If a file server's response is lost, the client repeats the link and gets EEXIST. The inode shows
 * whether the file is ours; the link count does not, since any writer can raise it. Preserves
 * errno. */
static bool is_linked(const struct file_put *put, int parent_fd, const char *component)
{
    struct stat ours, named;
    int link_errno = errno;
    bool is_same = fstat(put->fd, &ours) == 0 &&
                   fstatat(parent_fd, component, &named, AT_SYMLINK_NOFOLLOW) == 0 &&
                   ours.st_dev == named.st_dev && ours.st_ino == named.st_ino;
    errno = link_errno;
    return is_same;
}

static enum repository_err name_assign(struct file_repository *r, struct file_put *put,
                                       int parent_fd)
{
    const char *name = put->base.name;
    const char *component = last_component(name);
    if (put->base.mode == REPOSITORY_REPLACE) {
        if (renameat(r->unfinished_fd, put->unfinished, parent_fd, component) != 0)
            return fail(r, "rename a file to", name);
        put->unfinished[0] = '\0';
        return REPOSITORY_OK;
    }
    if (linkat(r->unfinished_fd, put->unfinished, parent_fd, component, 0) == 0 ||
        is_linked(put, parent_fd, component))
        return REPOSITORY_OK;
    if (errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS)
        return repository_fail(&r->base, REPOSITORY_E_UNSUPPORTED,
                               "the file system of %s does not support hard links, so two writers "
                               "could overwrite each other's files; use another file system",
                               r->location);
    return fail(r, "link a file to", name);
}

static enum repository_err put_publish(struct file_repository *r, struct file_put *put)
{
    const struct repository_put *base = &put->base;
    /* Another writer may have created the directories and not synced them yet, so the first object
     * in a directory syncs all of its ancestors. */
    char dir[REPOSITORY_NAME_BYTES_MAX];
    snprintf(dir, sizeof dir, "%.*s", (int)(last_component(base->name) - base->name), base->name);
    bool is_durable = strcmp(dir, r->durable) == 0;
    int parent_fd = parent_open(r, dir, is_durable ? WALK_EXISTING : WALK_CREATE);
    if (parent_fd < 0 && errno == ENOTDIR)
        return repository_fail(&r->base, REPOSITORY_E_OBSTRUCTED,
                               "cannot create %s/%s: a file is in the way; remove it", r->location,
                               dir);
    if (parent_fd < 0)
        return fail(r, "create", dir);
    memcpy(r->durable, dir, strlen(dir) + 1);
    enum repository_err err = name_assign(r, put, parent_fd);
    if (err == REPOSITORY_OK && fsync(parent_fd) != 0)
        err = fail(r, "sync", dir);
    close(parent_fd);
    return err;
}

/* An empty directory may be removed at any time (dirs_remove). */
static enum repository_err file_put_commit(struct repository_put *base)
{
    struct file_put *put = (struct file_put *)base;
    struct file_repository *r = (struct file_repository *)base->repository;
    if (fsync(put->fd) != 0)
        return fail(r, "sync", base->name);
    enum repository_err err = put_publish(r, put);
    for (int tries = 1; err == REPOSITORY_E_ABSENT && tries < UNFINISHED_TRIES_MAX; tries++) {
        r->durable[0] = '\0';
        err = put_publish(r, put);
    }
    return err;
}

static void file_put_free(struct repository_put *base)
{
    struct file_put *put = (struct file_put *)base;
    struct file_repository *r = (struct file_repository *)base->repository;
    r->put_count--;
    if (put->unfinished[0] != '\0')
        unlinkat(r->unfinished_fd, put->unfinished, 0);
    close(put->fd);
    free(put);
}

/* ---- get ---- */

static enum repository_err read_all(struct file_repository *r, int fd, const char *name,
                                    uint64_t offset, uint8_t *to, size_t size, size_t *ret_size)
{
    size_t done = 0;
    while (done < size) {
        ssize_t got = pread(fd, to + done, size - done, (off_t)(offset + done));
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return fail(r, "read", name);
        if (got == 0)
            break;
        done += (size_t)got;
    }
    *ret_size = done;
    return REPOSITORY_OK;
}

static enum repository_err file_get(struct repository *repository, const char *name,
                                    uint64_t offset, uint8_t *to, size_t size,
                                    struct repository_got *ret_got)
{
    struct file_repository *r = (struct file_repository *)repository;
    enum repository_err err = root_renew(r);
    if (err != REPOSITORY_OK)
        return err;
    int parent_fd = parent_open(r, name, WALK_EXISTING);
    if (parent_fd < 0)
        return fail(r, "open", name);
    int fd = existing_open(parent_fd, last_component(name), O_RDONLY);
    close_keeping_errno(parent_fd);
    if (fd < 0)
        return fail(r, "open", name);
    struct stat st;
    struct repository_got got = { 0 };
    if (fstat(fd, &st) != 0) {
        err = fail(r, "read", name);
    } else if (!S_ISREG(st.st_mode)) {
        err = repository_fail(repository, REPOSITORY_E_ABSENT,
                              "cannot read %s/%s: not a regular file", r->location, name);
    } else {
        got.total = (uint64_t)st.st_size;
        if (offset < got.total)
            err = read_all(r, fd, name, offset, to, size, &got.size);
    }
    close(fd);
    if (err == REPOSITORY_OK)
        *ret_got = got;
    return err;
}

/* ---- list ---- */

struct listing {
    struct file_repository *repository;
    const char *prefix;
    const char *after;
    repository_visit_fn *visit;
    void *owner;
    bool lists_dirs;   /* list the prefix's subdirectories instead of objects */
    int parent_fd;     /* of the objects being visited, or -1; just one, however deep the tree is */
    size_t read_count; /* of directory entries */
    bool is_stopped;
    /* The path of the current entry. That of a directory ends with a slash, so it sorts
     * correctly. */
    char path[REPOSITORY_NAME_BYTES_MAX];
};

/* Whether the listing may include an object at or below `path`. */
static bool is_wanted(const struct listing *l, const char *path)
{
    size_t path_bytes = strlen(path);
    size_t prefix_bytes = strlen(l->prefix);
    if (l->lists_dirs)
        return path[path_bytes - 1] == '/' && strcmp(path, l->after) > 0;
    if (path[path_bytes - 1] != '/')
        return strncmp(path, l->prefix, prefix_bytes) == 0 && strcmp(path, l->after) > 0;
    size_t common = path_bytes < prefix_bytes ? path_bytes : prefix_bytes;
    return strncmp(path, l->prefix, common) == 0 && strncmp(path, l->after, path_bytes) >= 0;
}

/* Like readdir, but also finds the type of the entry, since not all file systems report it. */
static const struct dirent *entry_next(DIR *dir, bool *ret_is_dir)
{
    for (;;) {
        struct stat st;
        errno = 0;
        const struct dirent *entry = readdir(dir);
        *ret_is_dir = entry != NULL && entry->d_type == DT_DIR;
        if (entry == NULL || entry->d_type != DT_UNKNOWN)
            return entry;
        if (fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0) {
            *ret_is_dir = S_ISDIR(st.st_mode);
            return entry;
        }
        if (errno != ENOENT)
            return NULL;
    }
}

/* Appends the entry's name to the first dir_bytes of l->path. Returns false if the entry is outside
 * the listing or is not a valid name. */
static bool entry_select(struct listing *l, size_t dir_bytes, const struct dirent *entry,
                         bool is_dir)
{
    size_t size = strlen(entry->d_name);
    if (size > NAME_MAX || !repository_name_is_valid(entry->d_name))
        return false;
    size_t slash_bytes = is_dir;
    if (dir_bytes + size + slash_bytes >= sizeof l->path)
        return false;
    memcpy(l->path + dir_bytes, entry->d_name, size);
    memcpy(l->path + dir_bytes + size, slash_bytes > 0 ? "/" : "", slash_bytes + 1);
    return is_wanted(l, l->path);
}

/* Makes one pass over the directory l->path, and selects the smallest names starting at `from`. */
static enum repository_err batch_read(struct listing *l, const char *from, struct name_batch *batch)
{
    struct file_repository *r = l->repository;
    DIR *dir = dir_read(parent_open(r, l->path, WALK_EXISTING));
    if (dir == NULL)
        return errno == ENOENT || errno == ENOTDIR ? REPOSITORY_OK : fail(r, "list", l->path);
    size_t dir_bytes = strlen(l->path);
    size_t wanted = 0;
    const char *name = l->path + dir_bytes;
    enum repository_err err = REPOSITORY_OK;
    bool ok = true;
    while (ok && (err = repository_check_cancelled(&r->base)) == REPOSITORY_OK) {
        bool is_dir;
        const struct dirent *entry = entry_next(dir, &is_dir);
        if (entry == NULL && errno != 0)
            err = fail(r, "list", l->path);
        if (entry == NULL)
            break;
        if (entry_select(l, dir_bytes, entry, is_dir) && strcmp(name, from) >= 0) {
            ok = name_batch_add(batch, name);
            wanted++;
        }
        l->path[dir_bytes] = '\0';
        if (++l->read_count > LIST_READS_MAX || wanted > REPOSITORY_LIST_OBJECTS_MAX) {
            err = repository_fail_long_list(&r->base, l->path);
            break;
        }
    }
    closedir(dir);
    if (err == REPOSITORY_OK && !(ok && name_batch_sort(batch)))
        err = repository_fail(&r->base, REPOSITORY_E_NOMEM, "out of memory for a listing");
    return err;
}

/* Opens l->parent_fd for the first object after a change of directory. */
static enum repository_err object_visit(struct listing *l, const char *name)
{
    if (l->parent_fd < 0)
        l->parent_fd = parent_open(l->repository, name, WALK_EXISTING);
    struct stat st;
    if (l->parent_fd < 0 ||
        fstatat(l->parent_fd, last_component(name), &st, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? REPOSITORY_OK : fail(l->repository, "read", name);
    if (!S_ISREG(st.st_mode))
        return REPOSITORY_OK;
    const struct repository_entry entry = { .name = name, .bytes = (uint64_t)st.st_size };
    l->is_stopped = !l->visit(l->owner, &entry);
    return REPOSITORY_OK;
}

static void listing_parent_close(struct listing *l)
{
    if (l->parent_fd >= 0)
        close(l->parent_fd);
    l->parent_fd = -1;
}

static enum repository_err dir_visit(struct listing *l, size_t free_bytes);

/* Listing directories opens none of them, so an unreadable one does not hide the others. */
static enum repository_err entry_visit(struct listing *l, size_t free_bytes)
{
    enum repository_err err = repository_check_cancelled(&l->repository->base);
    if (err != REPOSITORY_OK)
        return err;
    if (l->path[strlen(l->path) - 1] != '/')
        return object_visit(l, l->path);
    if (!l->lists_dirs)
        return dir_visit(l, free_bytes);
    l->is_stopped = !l->visit(l->owner, &(struct repository_entry){ .name = l->path });
    return REPOSITORY_OK;
}

/* Visits the directory l->path. The maximum name length bounds the recursion. */
static enum repository_err dir_visit(struct listing *l, size_t free_bytes)
{
    char from[NAME_BATCH_NAME_BYTES] = "";
    size_t dir_bytes = strlen(l->path);
    enum repository_err err;
    listing_parent_close(l);
    do {
        struct name_batch batch = name_batch_begin(free_bytes / 2);
        l->path[dir_bytes] = '\0';
        err = batch_read(l, from, &batch);
        size_t used = batch.next[0] != '\0' ? free_bytes / 2 : name_batch_bytes(&batch);
        for (size_t i = 0; i < batch.count && err == REPOSITORY_OK && !l->is_stopped; i++) {
            memcpy(l->path + dir_bytes, batch.sorted[i], strlen(batch.sorted[i]) + 1);
            err = entry_visit(l, free_bytes > used ? free_bytes - used : 0);
        }
        memcpy(from, batch.next, sizeof from);
        name_batch_done(&batch);
    } while (err == REPOSITORY_OK && !l->is_stopped && from[0] != '\0');
    listing_parent_close(l);
    return err;
}

static enum repository_err listing_run(struct repository *repository, struct listing l)
{
    const char *slash = strrchr(l.prefix, '/');
    memcpy(l.path, l.prefix, slash == NULL ? 0 : (size_t)(slash - l.prefix) + 1);
    l.repository = (struct file_repository *)repository;
    l.parent_fd = -1;
    enum repository_err err = root_renew(l.repository);
    return err == REPOSITORY_OK ? dir_visit(&l, LIST_BYTES_MAX) : err;
}

static enum repository_err file_list(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner)
{
    const struct listing l = { .prefix = prefix, .after = after, .visit = visit, .owner = owner };
    return listing_run(repository, l);
}

static enum repository_err file_list_dirs(struct repository *repository, const char *prefix,
                                          const char *after, repository_visit_fn *visit,
                                          void *owner)
{
    const struct listing l = {
        .prefix = prefix, .after = after, .visit = visit, .owner = owner, .lists_dirs = true
    };
    return listing_run(repository, l);
}

/* ---- remove ---- */

/* Removes the directories that have become empty with the object, or they would pile up forever. */
static void dirs_remove(struct file_repository *r, const char *name)
{
    char dir[REPOSITORY_NAME_BYTES_MAX];
    bool is_removed = true;
    snprintf(dir, sizeof dir, "%s", name);
    for (char *slash; is_removed && (slash = strrchr(dir, '/')) != NULL;) {
        *slash = '\0';
        int parent_fd = parent_open(r, dir, WALK_EXISTING);
        if (parent_fd < 0)
            return;
        is_removed = unlinkat(parent_fd, last_component(dir), AT_REMOVEDIR) == 0;
        close(parent_fd);
    }
}

static enum repository_err file_remove(struct repository *repository, const char *name)
{
    struct file_repository *r = (struct file_repository *)repository;
    enum repository_err err = root_renew(r);
    if (err != REPOSITORY_OK)
        return err;
    int parent_fd = parent_open(r, name, WALK_EXISTING);
    bool is_removed = parent_fd >= 0 && unlinkat(parent_fd, last_component(name), 0) == 0;
    if (!is_removed && errno != ENOENT && errno != ENOTDIR)
        err = fail(r, "remove", name);
    if (parent_fd >= 0)
        close(parent_fd);
    if (is_removed)
        dirs_remove(r, name);
    return err;
}

static enum repository_err file_stored_ms(struct repository *repository, const char *name,
                                          uint64_t *ret_wall_ms)
{
    struct file_repository *r = (struct file_repository *)repository;
    struct stat st;
    int parent_fd = parent_open(r, name, WALK_EXISTING);
    if (parent_fd < 0)
        return fail(r, "open", name);
    bool ok = fstatat(parent_fd, last_component(name), &st, AT_SYMLINK_NOFOLLOW) == 0;
    close_keeping_errno(parent_fd);
    if (!ok)
        return fail(r, "read", name);
    *ret_wall_ms = (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000;
    return REPOSITORY_OK;
}

const struct repository_kind repository_file_kind = {
    .scheme = "file://",
    .syntax = "file:///path",
    .open = file_open,
    .close = file_close,
    .pause = repository_sleep,
    .put_begin = file_put_begin,
    .put_write = file_put_write,
    .put_commit = file_put_commit,
    .put_free = file_put_free,
    .get = file_get,
    .list = file_list,
    .list_dirs = file_list_dirs,
    .remove = file_remove,
    .stored_ms = file_stored_ms,
};

bool repository_url_is_local(const char *url)
{
    size_t size = strlen(repository_file_kind.scheme);
    return strncmp(url, repository_file_kind.scheme, size) == 0 && file_system_is_local(url + size);
}

/* file:///path: objects are files below a folder.
 *
 * An object is written to .unfinished/, synced, and then linked to its name, which fails if the
 * name exists. Its writer holds a lock on the unfinished file; the first put of a later writer
 * removes those that nobody has locked. */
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

#include "server/repository/kind.h"

#define UNFINISHED ".unfinished"

enum {
    PLACE_BYTES_MAX = 256,      /* of the path in messages */
    UNFINISHED_NAME_BYTES = 17, /* 16 hexadecimal digits */
    /* The umask decides about the group. Other users never have access. */
    FILE_MODE = 0660,
    FOLDER_MODE = 0770,
};

struct file_repository {
    struct repository base;
    char place[PLACE_BYTES_MAX];
    char path[PATH_MAX];
    int root_fd;
    uint32_t put_count;                      /* open ones */
    int unfinished_fd;                       /* -1 until the first put */
    char durable[REPOSITORY_NAME_BYTES_MAX]; /* a folder whose own name is known to be durable */
};

struct file_put {
    struct repository_put base;
    int fd;
    char unfinished[UNFINISHED_NAME_BYTES]; /* empty: no longer there */
};

static enum repository_err err_of(int number)
{
    switch (number) {
    case ENOENT:
    case ENOTDIR:
    case EISDIR:
        return REPOSITORY_E_ABSENT;
    case EEXIST:
        return REPOSITORY_E_EXISTS;
    case EACCES:
    case EPERM:
    case EROFS:
        return REPOSITORY_E_DENIED;
    case ENOSPC:
    case EDQUOT:
        return REPOSITORY_E_FULL;
    case ESTALE:
    case ENOTCONN:
    case ETIMEDOUT:
    case EHOSTDOWN:
    case EHOSTUNREACH:
        return REPOSITORY_E_AWAY;
    case ENOMEM:
        return REPOSITORY_E_NOMEM;
    default:
        return REPOSITORY_E_IO;
    }
}

static const char *advice(enum repository_err err)
{
    if (err == REPOSITORY_E_DENIED)
        return "; give this user the right to read and write there";
    if (err == REPOSITORY_E_FULL)
        return "; make room, or shorten the retention with `holdfastctl backup prune`";
    return "";
}

static enum repository_err fail(struct file_repository *r, const char *what, const char *name)
{
    int number = errno;
    enum repository_err err = err_of(number);
    return repository_fail(&r->base, err, "cannot %s %s/%s: %s%s", what, r->place, name,
                           strerror(number), advice(err));
}

/* ---- open and close ---- */

static enum repository_err file_open(struct repository **ret_repository, const char *place,
                                     char detail[REPOSITORY_DETAIL_BYTES])
{
    if (place[0] != '/') {
        snprintf(detail, REPOSITORY_DETAIL_BYTES,
                 "file://%.200s: the path begins with a third slash: file:///srv/backup", place);
        return REPOSITORY_E_URL;
    }
    int root_fd = open(place, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root_fd < 0) {
        int number = errno;
        snprintf(detail, REPOSITORY_DETAIL_BYTES, "cannot open the repository %.200s: %s%s", place,
                 strerror(number),
                 number == ENOENT ? "; mount its disk, or make the folder with mkdir" : "");
        return err_of(number);
    }
    struct file_repository *r = calloc(1, sizeof *r);
    if (r == NULL) {
        close(root_fd);
        snprintf(detail, REPOSITORY_DETAIL_BYTES, "out of memory");
        return REPOSITORY_E_NOMEM;
    }
    snprintf(r->place, sizeof r->place, "%s", place);
    snprintf(r->path, sizeof r->path, "%s", place);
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

/* The repository is the folder that has the path now: a restore looks there. It may be another one
 * than was opened, after it was restored from a backup of its own, or mounted anew. */
static enum repository_err root_renew(struct file_repository *r)
{
    struct stat named;
    struct stat held;
    if (r->put_count > 0 || (stat(r->path, &named) == 0 && fstat(r->root_fd, &held) == 0 &&
                             named.st_dev == held.st_dev && named.st_ino == held.st_ino))
        return REPOSITORY_OK;
    int root_fd = open(r->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root_fd < 0)
        return repository_fail(&r->base, REPOSITORY_E_AWAY, "cannot open the repository %s: %s",
                               r->place, strerror(errno));
    close(r->root_fd);
    if (r->unfinished_fd >= 0)
        close(r->unfinished_fd);
    r->root_fd = root_fd;
    r->unfinished_fd = -1;
    r->durable[0] = '\0';
    return REPOSITORY_OK;
}

/* ---- folders ---- */

/* NULL: out of memory, or the folder cannot be read; errno says which. Takes over fd. */
static DIR *folder_read(int fd)
{
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    if (folder == NULL && fd >= 0)
        close(fd);
    return folder;
}

/* root first tries it as the owner of the repository. Otherwise, after one `sudo holdfastctl
 * backup`, there would be folders that the members cannot write and files that they cannot read. A
 * chown afterwards would follow links that this owner has made. setfsuid changes this thread alone.
 * Returns what `create` returns, with errno. */
static int create_as_owner(const struct file_repository *r, int (*create)(int, const char *),
                           int folder_fd, const char *name)
{
    struct stat st;
    if (geteuid() == 0 && fstat(r->root_fd, &st) == 0 && st.st_uid != 0) {
        setfsuid(st.st_uid);
        int result = create(folder_fd, name);
        setfsuid(0);
        if (result >= 0)
            return result;
    }
    return create(folder_fd, name);
}

static int folder_create(int folder_fd, const char *name)
{
    return mkdirat(folder_fd, name, FOLDER_MODE);
}

static int file_create(int folder_fd, const char *name)
{
    return openat(folder_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
}

/* False: errno says why. */
static bool folder_make(struct file_repository *r, const char *name)
{
    return create_as_owner(r, folder_create, r->root_fd, name) == 0 || errno == EEXIST;
}

/* Removes what writers left that died. One that lives has its file locked. */
static void unfinished_sweep(struct file_repository *r)
{
    DIR *folder = folder_read(openat(r->unfinished_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (folder == NULL)
        return;
    for (struct dirent *entry = readdir(folder); entry != NULL; entry = readdir(folder)) {
        int fd = openat(r->unfinished_fd, entry->d_name, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
        if (fd < 0)
            continue;
        if (flock(fd, LOCK_EX | LOCK_NB) == 0)
            unlinkat(r->unfinished_fd, entry->d_name, 0);
        close(fd);
    }
    closedir(folder);
}

static enum repository_err unfinished_open(struct file_repository *r)
{
    if (r->unfinished_fd >= 0)
        return REPOSITORY_OK;
    if (!folder_make(r, UNFINISHED))
        return fail(r, "make", UNFINISHED);
    r->unfinished_fd = openat(r->root_fd, UNFINISHED, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (r->unfinished_fd < 0)
        return fail(r, "open", UNFINISHED);
    unfinished_sweep(r);
    return REPOSITORY_OK;
}

/* Makes the folders that the name needs. */
static enum repository_err folders_make(struct file_repository *r, const char *name)
{
    char folder[REPOSITORY_NAME_BYTES_MAX];
    for (const char *end = strchr(name, '/'); end != NULL; end = strchr(end + 1, '/')) {
        size_t size = (size_t)(end - name);
        memcpy(folder, name, size);
        folder[size] = '\0';
        if (!folder_make(r, folder))
            return fail(r, "make", folder);
    }
    return REPOSITORY_OK;
}

static enum repository_err folder_sync(struct file_repository *r, const char *folder)
{
    int fd = openat(r->root_fd, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return fail(r, "open", folder);
    enum repository_err err = fsync(fd) == 0 ? REPOSITORY_OK : fail(r, "sync", folder);
    close(fd);
    return err;
}

/* Makes the name of an object durable. Another writer may have made the folders above it and not
 * synced them yet, so the first object of a folder syncs all of them. */
static enum repository_err name_sync(struct file_repository *r, const char *name)
{
    char folder[REPOSITORY_NAME_BYTES_MAX + 2];
    snprintf(folder, sizeof folder, "./%s", name);
    *strrchr(folder, '/') = '\0';
    enum repository_err err = folder_sync(r, folder);
    if (err != REPOSITORY_OK || strcmp(folder, r->durable) == 0)
        return err;
    char above[sizeof folder];
    memcpy(above, folder, sizeof above);
    for (char *end = strrchr(above, '/'); end != NULL && err == REPOSITORY_OK;
         end = strrchr(above, '/')) {
        *end = '\0';
        err = folder_sync(r, above);
    }
    if (err == REPOSITORY_OK && strlen(folder) < sizeof r->durable)
        memcpy(r->durable, folder, strlen(folder) + 1);
    return err;
}

/* ---- put ---- */

/* Makes and locks a file in .unfinished. Between the two a sweep may remove it: then the next name
 * is tried. */
static int unfinished_make(struct file_repository *r, char name[UNFINISHED_NAME_BYTES])
{
    for (;;) {
        uint64_t random;
        if (getrandom(&random, sizeof random, 0) != sizeof random)
            return -1;
        snprintf(name, UNFINISHED_NAME_BYTES, "%016" PRIx64, random);
        int fd = create_as_owner(r, file_create, r->unfinished_fd, name);
        if (fd < 0 && errno == EEXIST)
            continue;
        struct stat st;
        if (fd < 0 || (flock(fd, LOCK_EX) == 0 && fstat(fd, &st) == 0 && st.st_nlink > 0))
            return fd;
        close(fd);
    }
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
        return fail(r, "make a file for", name);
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

/* The answer of a file server may be lost. It then does the link again, and reports that the name
 * exists; the number of links tells that it is ours (open(2), O_EXCL). */
static bool is_linked(const struct file_put *put)
{
    struct stat st;
    return fstat(put->fd, &st) == 0 && st.st_nlink == 2;
}

static enum repository_err name_give(struct file_repository *r, struct file_put *put)
{
    const char *name = put->base.name;
    if (put->base.mode == REPOSITORY_REPLACE) {
        if (renameat(r->unfinished_fd, put->unfinished, r->root_fd, name) != 0)
            return fail(r, "rename a file to", name);
        put->unfinished[0] = '\0';
        return REPOSITORY_OK;
    }
    if (linkat(r->unfinished_fd, put->unfinished, r->root_fd, name, 0) == 0 || is_linked(put))
        return REPOSITORY_OK;
    if (errno == EPERM || errno == EOPNOTSUPP || errno == ENOSYS)
        return repository_fail(&r->base, REPOSITORY_E_UNSUITED,
                               "the file system of %s has no hard links, so two writers could "
                               "replace each other's files; use another one",
                               r->place);
    return fail(r, "link a file to", name);
}

static enum repository_err file_put_commit(struct repository_put *base)
{
    struct file_put *put = (struct file_put *)base;
    struct file_repository *r = (struct file_repository *)base->repository;
    if (fsync(put->fd) != 0)
        return fail(r, "sync", base->name);
    enum repository_err err = folders_make(r, base->name);
    if (err == REPOSITORY_OK)
        err = name_give(r, put);
    return err == REPOSITORY_OK ? name_sync(r, base->name) : err;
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
    int fd = openat(r->root_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return fail(r, "open", name);
    struct stat st;
    struct repository_got got = { 0 };
    if (fstat(fd, &st) != 0) {
        err = fail(r, "read", name);
    } else if (!S_ISREG(st.st_mode)) {
        errno = EISDIR;
        err = fail(r, "read", name);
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
    bool is_over;
};

struct names {
    const struct listing *listing;
    char **names; /* those of folders end with a slash, which gives them their place in the order */
    size_t count;
    size_t room;
};

static int names_compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static void names_done(struct names *names)
{
    for (size_t i = 0; i < names->count; i++)
        free(names->names[i]);
    free(names->names);
}

/* Whether an object at or below `path` is asked for. */
static bool is_wanted(const struct listing *l, const char *path)
{
    size_t path_bytes = strlen(path);
    size_t prefix_bytes = strlen(l->prefix);
    if (path[path_bytes - 1] != '/')
        return strncmp(path, l->prefix, prefix_bytes) == 0 && strcmp(path, l->after) > 0;
    size_t common = path_bytes < prefix_bytes ? path_bytes : prefix_bytes;
    return strncmp(path, l->prefix, common) == 0 && strncmp(path, l->after, path_bytes) >= 0;
}

/* Keeps a name only if it is asked for: the log's folder may have a million. */
static bool names_add(struct names *names, const char *path, const char *name, bool is_folder)
{
    if (names->count == names->room) {
        size_t room = names->room == 0 ? 64 : 2 * names->room;
        char **larger = realloc(names->names, room * sizeof *larger);
        if (larger == NULL)
            return false;
        names->names = larger;
        names->room = room;
    }
    char **added = &names->names[names->count];
    if (asprintf(added, "%s%s%s", path, name, is_folder ? "/" : "") < 0)
        return false;
    if (is_wanted(names->listing, *added))
        names->count++;
    else
        free(*added);
    return true;
}

static bool is_folder(int fd, const struct dirent *entry)
{
    struct stat st;
    if (entry->d_type != DT_UNKNOWN)
        return entry->d_type == DT_DIR;
    return fstatat(fd, entry->d_name, &st, 0) == 0 && S_ISDIR(st.st_mode);
}

/* `path` is "" or ends with a slash. */
static enum repository_err names_read(const struct listing *l, const char *path,
                                      struct names *ret_names)
{
    struct file_repository *r = l->repository;
    DIR *folder = folder_read(
        openat(r->root_fd, path[0] == '\0' ? "." : path, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (folder == NULL)
        return errno == ENOENT ? REPOSITORY_OK : fail(r, "list", path);
    bool ok = true;
    errno = 0;
    for (struct dirent *entry = readdir(folder); entry != NULL && ok; entry = readdir(folder)) {
        if (repository_name_is_valid(entry->d_name))
            ok = names_add(ret_names, path, entry->d_name, is_folder(dirfd(folder), entry));
        errno = 0;
    }
    enum repository_err err = REPOSITORY_OK;
    if (!ok)
        err = repository_fail(&r->base, REPOSITORY_E_NOMEM, "out of memory for a list");
    else if (errno != 0)
        err = fail(r, "list", path);
    closedir(folder);
    if (err == REPOSITORY_OK && ret_names->count > 0)
        qsort(ret_names->names, ret_names->count, sizeof *ret_names->names, names_compare);
    return err;
}

static enum repository_err object_visit(struct listing *l, const char *name)
{
    struct stat st;
    if (fstatat(l->repository->root_fd, name, &st, 0) != 0)
        return errno == ENOENT ? REPOSITORY_OK : fail(l->repository, "read", name);
    if (!S_ISREG(st.st_mode) || !repository_name_is_valid(name))
        return REPOSITORY_OK;
    const struct repository_entry entry = { .name = name, .bytes = (uint64_t)st.st_size };
    l->is_over = !l->visit(l->owner, &entry);
    return REPOSITORY_OK;
}

/* Recursion ends with the length of a name. */
static enum repository_err folder_visit(struct listing *l, const char *path)
{
    if (strlen(path) >= REPOSITORY_NAME_BYTES_MAX)
        return REPOSITORY_OK;
    struct names names = { .listing = l };
    enum repository_err err = names_read(l, path, &names);
    for (size_t i = 0; i < names.count && err == REPOSITORY_OK && !l->is_over; i++) {
        const char *name = names.names[i];
        err = name[strlen(name) - 1] == '/' ? folder_visit(l, name) : object_visit(l, name);
    }
    names_done(&names);
    return err;
}

static enum repository_err file_list(struct repository *repository, const char *prefix,
                                     const char *after, repository_visit_fn *visit, void *owner)
{
    struct listing listing = {
        .repository = (struct file_repository *)repository,
        .prefix = prefix,
        .after = after,
        .visit = visit,
        .owner = owner,
    };
    char folder[REPOSITORY_NAME_BYTES_MAX];
    const char *slash = strrchr(prefix, '/');
    size_t size = slash == NULL ? 0 : (size_t)(slash - prefix) + 1;
    memcpy(folder, prefix, size);
    folder[size] = '\0';
    enum repository_err err = root_renew(listing.repository);
    return err == REPOSITORY_OK ? folder_visit(&listing, folder) : err;
}

/* ---- remove ---- */

static enum repository_err file_remove(struct repository *repository, const char *name)
{
    struct file_repository *r = (struct file_repository *)repository;
    enum repository_err err = root_renew(r);
    if (err != REPOSITORY_OK)
        return err;
    if (unlinkat(r->root_fd, name, 0) == 0 || errno == ENOENT || errno == ENOTDIR)
        return REPOSITORY_OK;
    return fail(r, "remove", name);
}

const struct repository_kind repository_file_kind = {
    .scheme = "file://",
    .form = "file:///path",
    .open = file_open,
    .close = file_close,
    .put_begin = file_put_begin,
    .put_write = file_put_write,
    .put_commit = file_put_commit,
    .put_free = file_put_free,
    .get = file_get,
    .list = file_list,
    .remove = file_remove,
};

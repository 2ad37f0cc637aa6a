#include "tools/ctl/setup/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_system.h"
#include "tools/ctl/cli/run.h"

const char *files_path(const struct files *f, const char *name)
{
    return str_format("%s%s%s", f->dir, f->dir[strlen(f->dir) - 1] == '/' ? "" : "/", name);
}

static bool failed(struct error *error, const char *action, const char *path)
{
    return error_set(error, "cannot %s %.300s: %s", action, path, strerror(errno));
}

/* ---- reading ---- */

static struct slice contents_copy(struct slice contents)
{
    return contents.data ? slice_of(str_of(contents), contents.size) : contents;
}

static struct slice contents_read(const char *path, struct error *problem)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    FILE *in = fopen(path, "re");
    if (in ? !ctl_read_all(in, &bytes, &size) : errno != ENOENT)
        failed(problem, "read", path);
    if (size > FILES_BYTES_MAX)
        error_set(problem, "%.300s is larger than %d MiB", path, FILES_BYTES_MAX >> 20);
    if (in)
        fclose(in);
    struct slice contents = contents_copy(slice_of(bytes, size));
    free(bytes);
    return contents;
}

/* Returns the link that points to the file. */
static struct file **file_find(struct files *f, const char *name)
{
    struct file **link = &f->first;
    while (*link && !str_equal((*link)->name, name))
        link = &(*link)->next;
    if (*link == NULL) {
        *link = str_alloc(sizeof **link);
        (*link)->name = str_format("%s", name);
        (*link)->contents = contents_read(files_path(f, name), &f->problem);
    }
    return link;
}

struct slice files_get(struct files *f, const char *name)
{
    return (*file_find(f, name))->contents;
}

const char *files_list(struct files *f, const char *dir)
{
    const char *path = files_path(f, dir);
    struct dirent **entries = NULL;
    const char *list = "";
    int count = scandir(path, &entries, NULL, alphasort);
    if (count < 0 && errno != ENOENT)
        failed(&f->problem, "read", path);
    for (int i = 0; i < count; i++) {
        if (entries[i]->d_name[0] != '.')
            list = str_join(list, ",", entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    return list;
}

/* ---- writing ---- */

void files_put(struct files *f, const char *name, struct slice contents, mode_t mode)
{
    struct file **link = file_find(f, name);
    struct file *file = *link;
    if (slice_equal(file->contents, contents) && !file->contents.data == !contents.data)
        return;
    for (*link = file->next; *link;)
        link = &(*link)->next;
    *file = (struct file){ file->name, contents_copy(contents), mode, .is_changed = true };
    *link = file;
}

int files_in_memory(struct slice contents, const char **ret_path, struct error *error)
{
    int fd = memfd_create("holdfast", MFD_CLOEXEC);
    if (fd >= 0 && fchmod(fd, 0600) == 0 &&
        write(fd, contents.data, contents.size) == (ssize_t)contents.size) {
        *ret_path = str_format("/proc/self/fd/%d", fd);
        return fd;
    }
    failed(error, "create", "a file in memory");
    if (fd >= 0)
        close(fd);
    return -1;
}

bool files_are_changed(const struct files *f)
{
    const struct file *file = f->first;
    while (file && !file->is_changed)
        file = file->next;
    return file != NULL;
}

static bool dir_ensure(const char *dir, mode_t mode, struct error *error)
{
    bool ok = mkdir(dir, mode) == 0 ? chmod(dir, mode) == 0 && file_system_sync_parent(dir)
                                    : errno == EEXIST;
    return ok || failed(error, "create", dir);
}

static bool file_write(const struct file *file, const char *dir, const char *path,
                       struct error *error)
{
    char *temporary = str_format("%s/.new-XXXXXX", dir);
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0)
        return failed(error, "write", path);
    errno = ENOSPC; /* the cause of a short write */
    bool ok = write(fd, file->contents.data, file->contents.size) == (ssize_t)file->contents.size &&
              fchmod(fd, file->mode) == 0 && fsync(fd) == 0 && rename(temporary, path) == 0 &&
              file_system_sync_parent(path);
    if (!ok) {
        failed(error, "write", path);
        unlink(temporary);
    }
    close(fd);
    return ok;
}

static bool file_commit(const struct files *f, const struct file *file, struct error *error)
{
    const char *path = files_path(f, file->name);
    const char *dir = str_of(slice_of(path, (size_t)(strrchr(path, '/') - path)));
    if (file->contents.data)
        return dir_ensure(dir, 0755, error) && file_write(file, dir, path, error);
    if (unlink(path) != 0 && errno != ENOENT)
        return failed(error, "remove", path);
    IGNORE(rmdir(dir) != 0, "it has other files");
    return true;
}

bool files_commit(struct files *f, struct error *error)
{
    if (error_is_set(&f->problem))
        return error_set(error, "%s", f->problem.message);
    if (!dir_ensure(f->dir, 0700, error))
        return false;
    for (struct file *file = f->first; file; file = file->next) {
        if (file->is_changed && !file_commit(f, file, error))
            return false;
        file->is_changed = false;
    }
    return true;
}

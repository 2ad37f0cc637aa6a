#include "tests/sim/disk_copy.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/directory.h"

/* The store is in real files, in a directory that is named after the host. */
static void store_dir_name(const struct sim_host *h, const char *suffix, char path[SIM_PATH_BYTES])
{
    int size = snprintf(path, SIM_PATH_BYTES, "%s/%s%s", h->sim->options.scratch, h->name, suffix);
    ASSERT(size > 0 && size < SIM_PATH_BYTES);
}

static void tree_copy(int from_dir, const char *from_name, int to_dir, const char *to_name)
{
    struct stat st;
    int from = openat(from_dir, from_name, O_RDONLY | O_CLOEXEC);
    ASSERT(from >= 0 && fstat(from, &st) == 0);
    if (!S_ISDIR(st.st_mode)) {
        int to = openat(to_dir, to_name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        ASSERT(to >= 0);
        for (off_t offset = 0; offset < st.st_size;)
            ASSERT(sendfile(to, from, &offset, (size_t)(st.st_size - offset)) > 0);
        close(to);
        close(from);
        return;
    }
    DIR *dir = fdopendir(from);
    ASSERT(dir && mkdirat(to_dir, to_name, 0700) == 0);
    int to = openat(to_dir, to_name, O_RDONLY | O_CLOEXEC);
    for (const struct dirent *entry; (entry = readdir(dir));)
        if (entry->d_name[0] != '.')
            tree_copy(from, entry->d_name, to, entry->d_name);
    close(to);
    closedir(dir);
}

struct disk_copy disk_copy_take(const struct sim_host *h)
{
    char dir[SIM_PATH_BYTES];
    struct disk_copy copy = { .disk = fake_disk_copy(h->disk) };
    ASSERT(!h->proc);
    sim_trace_line(h->sim, "the disk of %s is copied", h->name);
    store_dir_name(h, "", dir);
    store_dir_name(h, ".copy", copy.store_dir);
    tree_copy(AT_FDCWD, dir, AT_FDCWD, copy.store_dir);
    return copy;
}

void disk_copy_install(struct disk_copy *copy, struct sim_host *h)
{
    char dir[SIM_PATH_BYTES];
    sim_host_wipe(h);
    sim_trace_line(h->sim, "%s gets the copy", h->name);
    store_dir_name(h, "", dir);
    ASSERT(rename(copy->store_dir, dir) == 0);
    fake_disk_free(h->disk);
    h->disk = copy->disk;
}

void disk_copy_drop(struct disk_copy *copy)
{
    fake_disk_free(copy->disk);
    directory_remove(copy->store_dir);
}

#include "tests/faultfs/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096, BUCKETS = 1024 };

/* The contents of a page before its first unsynced write. */
struct page {
    struct page *next;
    uint64_t number;
    bool is_lost; /* its sync has failed */
    uint8_t before[PAGE_BYTES];
};

struct file {
    struct file *next;
    dev_t device;
    ino_t inode;
    int fd;
    unsigned users;
    pthread_mutex_t lock; /* protects the fields below */
    struct page *pages[BUCKETS];
    size_t page_count;
    off_t size_before; /* the durable size; negative: the current size */
    uint64_t cuts;
    char path[PATH_MAX];
};

static pthread_mutex_t files_lock = PTHREAD_MUTEX_INITIALIZER;
static struct file *files;

/* ---- lifecycle ---- */

static struct file *file_find(const struct stat *wanted)
{
    struct file *file = files;
    while (file && (file->device != wanted->st_dev || file->inode != wanted->st_ino))
        file = file->next;
    return file;
}

static struct file *file_new(const struct stat *st, int fd, const char *path)
{
    struct file *file = calloc(1, sizeof *file);
    if (!file)
        return NULL;
    file->device = st->st_dev;
    file->inode = st->st_ino;
    file->fd = fd;
    file->size_before = -1;
    pthread_mutex_init(&file->lock, NULL);
    snprintf(file->path, sizeof file->path, "%s", path);
    file->next = files;
    files = file;
    return file;
}

struct file *files_open(int backing_fd, const char *path)
{
    int fd = openat(backing_fd, path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return NULL;
    struct stat st;
    pthread_mutex_lock(&files_lock);
    struct file *file = fstat(fd, &st) == 0 ? file_find(&st) : NULL;
    if (file)
        close(fd);
    else
        file = file_new(&st, fd, path);
    if (file)
        file->users++;
    pthread_mutex_unlock(&files_lock);
    return file;
}

static void page_drop(struct file *file, struct page **link)
{
    struct page *page = *link;
    *link = page->next;
    free(page);
    file->page_count--;
}

static bool is_removed(const struct file *file)
{
    struct stat st;
    return fstat(file->fd, &st) != 0 || st.st_nlink == 0;
}

/* Frees the file if it is unused and has nothing to roll back. The caller holds files_lock. */
static void file_free_if_unused(struct file *file)
{
    bool is_durable = file->page_count == 0 && file->size_before < 0;
    if (file->users > 0 || (!is_durable && !is_removed(file)))
        return;
    for (size_t i = 0; i < BUCKETS; i++)
        while (file->pages[i])
            page_drop(file, &file->pages[i]);
    struct file **link = &files;
    while (*link != file)
        link = &(*link)->next;
    *link = file->next;
    close(file->fd);
    free(file);
}

void files_close(struct file *file)
{
    pthread_mutex_lock(&files_lock);
    file->users--;
    file_free_if_unused(file);
    pthread_mutex_unlock(&files_lock);
}

const char *file_path(const struct file *file)
{
    static _Thread_local char path[PATH_MAX];
    pthread_mutex_lock(&files_lock);
    memcpy(path, file->path, sizeof path);
    pthread_mutex_unlock(&files_lock);
    return path;
}

void files_rename(const char *from, const char *to)
{
    size_t size = strlen(from);
    pthread_mutex_lock(&files_lock);
    for (struct file *file = files; file; file = file->next) {
        const char *rest = file->path + size;
        if (strncmp(file->path, from, size) != 0 || (*rest != '\0' && *rest != '/'))
            continue;
        char path[PATH_MAX];
        if (snprintf(path, sizeof path, "%s%s", to, rest) < (int)sizeof path)
            memcpy(file->path, path, sizeof path);
    }
    pthread_mutex_unlock(&files_lock);
}

bool files_find(const char *pattern, size_t nth, char ret_path[PATH_MAX])
{
    pthread_mutex_lock(&files_lock);
    struct file *file = files;
    for (; file; file = file->next)
        if (file->users > 0 && fnmatch(pattern, file->path, 0) == 0 && nth-- == 0)
            break;
    if (file)
        memcpy(ret_path, file->path, sizeof file->path);
    pthread_mutex_unlock(&files_lock);
    return file != NULL;
}

/* ---- pages ---- */

static struct page **page_find(struct file *file, uint64_t number)
{
    struct page **link = &file->pages[number % BUCKETS];
    while (*link && (*link)->number != number)
        link = &(*link)->next;
    return link;
}

static bool page_save(struct file *file, uint64_t number)
{
    struct page **link = page_find(file, number);
    if (*link) {
        (*link)->is_lost = false;
        return true;
    }
    struct page *page = calloc(1, sizeof *page);
    if (!page)
        return false;
    page->number = number;
    if (pread(file->fd, page->before, PAGE_BYTES, (off_t)(number * PAGE_BYTES)) < 0) {
        free(page);
        return false;
    }
    *link = page;
    file->page_count++;
    return true;
}

/* Saves the pages in [offset, offset + size) and the file size before they change. */
static int before_change(struct file *file, off_t offset, size_t size)
{
    if (file->size_before < 0)
        file->size_before = file_size(file);
    uint64_t end = ((uint64_t)offset + size + PAGE_BYTES - 1) / PAGE_BYTES;
    for (uint64_t i = (uint64_t)offset / PAGE_BYTES; i < end; i++)
        if (!page_save(file, i))
            return -ENOMEM;
    return 0;
}

static void pages_sync(struct file *file, bool are_lost)
{
    for (size_t i = 0; i < BUCKETS; i++) {
        struct page **link = &file->pages[i];
        while (*link) {
            if (!are_lost && !(*link)->is_lost) {
                page_drop(file, link);
                continue;
            }
            (*link)->is_lost = true;
            link = &(*link)->next;
        }
    }
}

/* ---- calls ---- */

int64_t file_size(const struct file *file)
{
    struct stat st;
    return fstat(file->fd, &st) == 0 ? st.st_size : -errno;
}

int file_stat(const struct file *file, struct stat *to)
{
    return fstat(file->fd, to) == 0 ? 0 : -errno;
}

ssize_t file_read(struct file *file, void *to, size_t size, off_t offset)
{
    ssize_t n = pread(file->fd, to, size, offset);
    return n < 0 ? -errno : n;
}

ssize_t file_write(struct file *file, const void *from, size_t size, off_t offset, bool is_durable)
{
    pthread_mutex_lock(&file->lock);
    ssize_t n = before_change(file, offset, size);
    if (n == 0) {
        n = pwrite(file->fd, from, size, offset);
        n = n < 0 ? -errno : n;
    }
    uint64_t end = ((uint64_t)offset + size + PAGE_BYTES - 1) / PAGE_BYTES;
    for (uint64_t i = (uint64_t)offset / PAGE_BYTES; is_durable && n > 0 && i < end; i++) {
        struct page **link = page_find(file, i);
        if (*link)
            page_drop(file, link);
    }
    if (is_durable && n > 0)
        file->size_before = -1;
    pthread_mutex_unlock(&file->lock);
    return n;
}

int file_truncate(struct file *file, off_t size)
{
    pthread_mutex_lock(&file->lock);
    int64_t now = file_size(file);
    int err = before_change(file, size, now > size ? (size_t)(now - size) : 0);
    if (err == 0 && ftruncate(file->fd, size) != 0)
        err = -errno;
    pthread_mutex_unlock(&file->lock);
    return err;
}

void file_sync(struct file *file)
{
    pthread_mutex_lock(&file->lock);
    pages_sync(file, false);
    file->size_before = -1;
    pthread_mutex_unlock(&file->lock);
}

void file_sync_failed(struct file *file)
{
    pthread_mutex_lock(&file->lock);
    pages_sync(file, true);
    pthread_mutex_unlock(&file->lock);
}

/* ---- power cuts ---- */

static int file_cut_power(struct file *file)
{
    int err = 0;
    pthread_mutex_lock(&file->lock);
    for (size_t i = 0; i < BUCKETS; i++) {
        while (file->pages[i]) {
            const struct page *page = file->pages[i];
            if (pwrite(file->fd, page->before, PAGE_BYTES, (off_t)(page->number * PAGE_BYTES)) < 0)
                err = -errno;
            page_drop(file, &file->pages[i]);
        }
    }
    if (file->size_before >= 0 && ftruncate(file->fd, file->size_before) != 0)
        err = -errno;
    file->size_before = -1;
    file->cuts++;
    pthread_mutex_unlock(&file->lock);
    return err;
}

uint64_t file_cuts(struct file *file)
{
    pthread_mutex_lock(&file->lock);
    uint64_t cuts = file->cuts;
    pthread_mutex_unlock(&file->lock);
    return cuts;
}

int files_cut_power(const char *pattern)
{
    int err = 0;
    pthread_mutex_lock(&files_lock);
    struct file *next;
    for (struct file *file = files; file; file = next) {
        next = file->next;
        if (fnmatch(pattern, file->path, 0) != 0)
            continue;
        int failed = file_cut_power(file);
        err = failed != 0 ? failed : err;
        file_free_if_unused(file);
    }
    pthread_mutex_unlock(&files_lock);
    return err;
}

/* files.h: open files, and the data that a power cut would lose.
 *
 * A write goes straight to the backing file. The previous contents of each page are saved until a
 * sync covers it, so that a power cut can restore them. Directory entries are treated as
 * immediately durable; tests/crash covers their loss.
 *
 * A struct file represents an inode and is shared by all its open handles.
 * Lifetime: files_open .. files_close, or longer while it has unsynced pages.
 * Thread:   any. Errors: -errno. */
#ifndef TESTS_FAULTFS_FILES_H
#define TESTS_FAULTFS_FILES_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct file;

/* Opens `path`, relative to the backing directory. On failure returns NULL and sets errno. */
struct file *files_open(int backing_fd, const char *path);
void files_close(struct file *file);

/* Returns the file's current path, valid until this thread's next call. */
const char *file_path(const struct file *file);

ssize_t file_read(struct file *file, void *to, size_t size, off_t offset);
ssize_t file_write(struct file *file, const void *from, size_t size, off_t offset, bool is_durable);
int file_truncate(struct file *file, off_t size);
int64_t file_size(const struct file *file);
int file_stat(const struct file *file, struct stat *to);

/* Makes all previous writes durable. */
void file_sync(struct file *file);
/* Records a failed sync. As on Linux, the unsynced data stays readable, but never becomes durable
 * unless it is written again. */
void file_sync_failed(struct file *file);

/* Records the rename of a file or directory. */
void files_rename(const char *from, const char *to);

/* Discards the unsynced data of the files that match `pattern` (fnmatch). The processes that use
 * them must be dead or exiting. */
int files_cut_power(const char *pattern);
/* Returns the number of power cuts so far. A write that started before the latest cut never
 * lands. */
uint64_t file_cuts(struct file *file);

/* Gets the path of the nth open file that matches. Returns false if there are no more. */
bool files_find(const char *pattern, size_t nth, char ret_path[PATH_MAX]);

#endif

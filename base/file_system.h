/* file_system.h: what Holdfast may assume about the file system that holds a file.
 *
 * Every file system must honour fsync and fdatasync. O_DSYNC and RWF_DSYNC are optional in
 * practice: FUSE passes them on as a flag, which many servers ignore.
 *
 * Thread: any; these calls may block. */
#ifndef BASE_FILE_SYSTEM_H
#define BASE_FILE_SYSTEM_H

#include <stdbool.h>
#include <stdint.h>

struct file_system {
    const char *name;   /* static; "unknown" if it is not recognized or cannot be examined */
    bool honours_dsync; /* if false, only an explicit sync makes a write durable */
};

struct file_system file_system_of(int fd);

/* Whether `path` is known to be on a disk of this machine, or in its memory. */
bool file_system_is_local(const char *path);

/* Return the bytes that this process can still write, or -1 if the file system does not say. */
int64_t file_system_free_bytes(const char *path);
int64_t file_system_free_bytes_of(int fd);

/* Makes the directory entry of `path` durable. Returns false and sets errno on failure. */
bool file_system_sync_parent(const char *path);

#endif

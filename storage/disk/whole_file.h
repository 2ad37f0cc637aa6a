/* whole_file.h: small files, such as the identity, that are read whole and replaced atomically.
 *
 * The replacement is written to a temporary file, synced and renamed into place, and then the
 * directory is synced. A crash at any point leaves either the old file or the new one.
 *
 * Thread: one at a time per name. Blocking: call before the loop starts, or from a job.
 * Errors: -errno. */
#ifndef STORAGE_DISK_WHOLE_FILE_H
#define STORAGE_DISK_WHOLE_FILE_H

#include "base/io.h"

/* Reads at most `size` bytes and returns the count, or -ENOENT. Syncs the file and its directory
 * first, because a rename that is only in the cache must not be relied on (I6). */
int64_t whole_file_load(struct io *io, int dir_fd, const char *name, void *to, size_t size);

/* Returns 0 once the replacement is durable. `temp` names the temporary file; a leftover from an
 * interrupted replacement is removed first. */
int whole_file_replace(struct io *io, int dir_fd, const char *name, const char *temp,
                       struct slice bytes);

#endif

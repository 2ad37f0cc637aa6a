/* timeline_file.h: the file `timeline`, which names the timeline that a standby's data came from
 * (server/backup/standby/lineage.h). It is replaced together with the data directory.
 *
 * Thread: one at a time. Blocking: call before the loop starts, or from a job.
 * Errors: -errno. */
#ifndef STORAGE_DISK_TIMELINE_FILE_H
#define STORAGE_DISK_TIMELINE_FILE_H

#include "base/io.h"

/* Always NUL-terminates ret_name. A missing file is not an error, and yields "". */
int timeline_file_load(struct io *io, int dir_fd, char *ret_name, size_t size);

/* Returns 0 once the file is durable. */
int timeline_file_save(struct io *io, int dir_fd, const char *name);

#endif

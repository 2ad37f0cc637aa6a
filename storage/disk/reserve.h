/* reserve.h: a ballast file that reserves disk space and is deleted when the disk fills up.
 *
 * A member stops when a write finds the disk full. Releasing the reserve lets it restart, serve
 * reads, and accept the deletes and compactions that free more space. The file contains only zeros.
 *
 * Thread: blocking; call at startup or from a job.
 * Errors: -errno, which is only logged. */
#ifndef STORAGE_DISK_RESERVE_H
#define STORAGE_DISK_RESERVE_H

#include "base/io.h"

enum { RESERVE_BYTES = 32 << 20 };

/* Creates the reserve if it is missing or too small. If it does not fit, no file is left. */
int reserve_ensure(struct io *io, int dir_fd);
int reserve_release(struct io *io, int dir_fd); /* succeeds if there is none */

#endif

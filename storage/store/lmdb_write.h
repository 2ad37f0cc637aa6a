/* lmdb_write.h: writes LMDB's pages to disk incrementally.
 *
 * A commit puts all its pages in the page cache and then syncs. That queues megabytes on the disk
 * at once, delaying journal writes that clients are waiting for. So during a commit, each 256 KiB
 * is written out and waited for before the next. The daemon interposes its own pwrite and writev to
 * call this (lmdb_calls.c). Durability is still up to LMDB, which syncs afterwards.
 *
 * Thread: state is per thread. */
#ifndef STORAGE_STORE_LMDB_WRITE_H
#define STORAGE_STORE_LMDB_WRITE_H

#include "base/assert.h"

#include <stdbool.h>
#include <sys/types.h>
#include <sys/uio.h>

/* Call these around mdb_txn_commit; they do not nest. `on_step` is called after each step. */
void lmdb_write_steps_begin(void (*on_step)(void *owner), void *owner);
void lmdb_write_steps_end(void);
bool lmdb_write_in_steps(void);

/* The system call that lmdb_write stands in for. */
typedef ssize_t lmdb_write_call(int fd, const struct iovec *parts, int count, off_t offset);

/* Call this between begin and end. Writes through `call`, in order and at most a step at a time,
 * and stops at a short write. Returns the bytes written, or -1 with errno set, also if earlier
 * bytes failed to reach the disk. */
ssize_t lmdb_write(lmdb_write_call *call, int fd, const struct iovec *parts, int count,
                   off_t offset) MUST_USE;

#endif

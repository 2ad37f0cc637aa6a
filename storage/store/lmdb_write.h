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

/* Call these around mdb_txn_commit; they do not nest. `on_step` is called after each step. */
void lmdb_write_steps_begin(void (*on_step)(void *owner), void *owner);
void lmdb_write_steps_end(void);
bool lmdb_write_in_steps(void);

/* Call this between begin and end, after `size` bytes were written at `offset`. Returns false with
 * errno set if earlier bytes failed to reach the disk, in which case this write must report the
 * error. */
bool lmdb_write_step(int fd, off_t offset, size_t size) MUST_USE;

#endif

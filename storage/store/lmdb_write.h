/* lmdb_write.h: writes LMDB's pages to the disk in steps.
 *
 * A commit hands all its pages to the page cache and then syncs. Megabytes are then in the disk's
 * queue at once, and a journal write, which clients wait for, has to wait behind them. So inside a
 * commit, every 256 KiB are written out and waited for before the next follow. For LMDB, the
 * daemon's own pwrite and writev, which call this, take the place of libc's (lmdb_calls.c).
 * Thread: each thread has its own state. Durability remains LMDB's task: it still syncs afterwards.
 */
#ifndef STORAGE_STORE_LMDB_WRITE_H
#define STORAGE_STORE_LMDB_WRITE_H

#include "base/assert.h"

#include <stdbool.h>
#include <sys/types.h>

/* Call these around mdb_txn_commit; they do not nest. `rest` is called after each step. */
void lmdb_write_steps_begin(void (*rest)(void *owner), void *owner);
void lmdb_write_steps_end(void);
bool lmdb_write_in_steps(void);

/* Call this between begin and end, when `size` bytes were written at `offset`. False, with errno:
 * earlier bytes did not reach the disk, and this write has to fail in their place. */
bool lmdb_write_step(int fd, off_t offset, size_t size) MUST_USE;

#endif

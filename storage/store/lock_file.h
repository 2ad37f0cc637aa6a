/* lock_file.h: moves LMDB's table of readers from its lock file into memory. Internal to storage/.
 *
 * Every read transaction stores to that table, which LMDB maps from the file. After each writeback,
 * the next store is a page fault that waits for the file system, for as long as it is frozen or
 * stalled. The event loop reads the store, so it would wait too (I10). Only this process uses the
 * table, because the data directory is locked.
 *
 * Thread:   any, but before the environment's first transaction. Blocks. */
#ifndef STORAGE_STORE_LOCK_FILE_H
#define STORAGE_STORE_LOCK_FILE_H

#include "base/assert.h"

/* `path` is the data file of an open environment. Does nothing if the mapping cannot be identified,
 * as without /proc. Returns 0 or an errno value. */
int store_lock_file_detach(const char *path) MUST_USE;

#endif

/* disk_calls.h: intercepts pwrite, writev and fdatasync, with which LMDB writes its file.
 *
 * Thread: one. The watcher stays until the test ends. */
#ifndef TESTS_UNIT_STORAGE_DISK_CALLS_H
#define TESTS_UNIT_STORAGE_DISK_CALLS_H

#include <sys/types.h>

struct disk_call {
    off_t offset;
    size_t size; /* 0: a sync */
};

/* The watcher runs before each call. If it returns true, the call fails with the errno that it set.
 */
void disk_calls_watch(bool (*fails)(struct disk_call call));

#endif

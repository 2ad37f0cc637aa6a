/* record.h: records this process's operations on the files under one directory, including LMDB's.
 *
 * The executable defines its own open, pwrite, fdatasync and so on, and exports them (-rdynamic) so
 * that libraries also use them instead of libc's. Each wrapper makes the system call and, during a
 * recording, appends it to the trace. Files are identified by inode; descriptors are not tracked.
 *
 * In its default mode, LMDB 0.9.24 writes single dirty pages with pwrite and runs of them with
 * lseek and writev, calls fdatasync, and then writes 120 bytes of a meta page with pwrite to a
 * second descriptor opened with O_DSYNC. A new file starts with two meta pages that are not synced
 * until the first commit.
 *
 * Thread: one recording at a time; other threads must not touch the files during it. */
#ifndef TESTS_CRASH_RECORD_H
#define TESTS_CRASH_RECORD_H

#include "tests/crash/disk.h"

struct record_trace {
    struct disk_op *ops;
    size_t count;
    size_t capacity;
};

void record_trace_done(struct record_trace *trace);

/* Starts recording changes to the files bound to `disk`. New files are bound to `disk`, but its
 * contents do not change; to update them, replay the trace on a copy. */
void record_begin(struct disk *disk, struct record_trace *trace);
void record_end(void);
bool record_is_active(void);
void record_mark(uint64_t mark);

/* Fault injection: operations to omit from the recording, so that the checks must detect a loss. */
enum record_drop {
    RECORD_DROP_SYNC = 1,    /* file syncs */
    RECORD_DROP_DURABLE = 2, /* the sync implied by a durable write */
    RECORD_DROP_NAMES = 4,   /* directory syncs */
    /* Like RECORD_DROP_DURABLE, but the file system admits to being FUSE, so nothing may be lost.
     * Otherwise it claims to be ext4. */
    RECORD_DROP_AS_FUSE = 8 | RECORD_DROP_DURABLE,
};
void record_drop(enum record_drop what); /* 0: omit nothing */

#endif

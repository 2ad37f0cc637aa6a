/* read_ahead_window.h: tracks which log entries can be applied without waiting for the disk.
 *
 * While the store is cold (cold.h), jobs prefetch the pages that the next entries will need, and an
 * entry is applied once its job has finished. While it is warm, there are no such jobs and entries
 * are applied immediately.
 *
 * Pure. A value type; a zeroed struct is warm and has no jobs.
 * Thread:   the event loop.
 * Bounds:   READ_AHEAD_WINDOW_JOBS_MAX concurrent jobs, each with up to
 *           READ_AHEAD_WINDOW_ENTRIES_MAX entries. */
#ifndef SERVER_NODE_FLOW_READ_AHEAD_WINDOW_H
#define SERVER_NODE_FLOW_READ_AHEAD_WINDOW_H

#include "server/node/flow/cold.h"

enum { READ_AHEAD_WINDOW_JOBS_MAX = 16, READ_AHEAD_WINDOW_ENTRIES_MAX = 16 };

/* The entries of one job. */
struct read_ahead_window_job {
    uint64_t first;
    uint32_t count; /* 0: no job */
};

struct read_ahead_window {
    struct cold cold;
    uint64_t assigned; /* entries up to this index have been assigned to a job */
    uint32_t running;
    struct read_ahead_window_job jobs[READ_AHEAD_WINDOW_JOBS_MAX];
};

/* Whether another job should start. `applied` is the applied index, and `last` the last log
 * index. */
bool read_ahead_window_is_due(struct read_ahead_window *t, uint64_t applied, uint64_t last);

/* Assigns the next entries to a job and returns its number. Call only when one is due. */
int read_ahead_window_begin(struct read_ahead_window *t, uint64_t last);

/* Records that a job has finished. `has_faulted` means that a page was not in memory. */
void read_ahead_window_end(struct read_ahead_window *t, int job, bool has_faulted);

/* Returns the last index that may be applied, at most `last`. */
uint64_t read_ahead_window_limit(const struct read_ahead_window *t, uint64_t last);

#endif

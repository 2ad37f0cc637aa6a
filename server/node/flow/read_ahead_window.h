/* read_ahead_window.h: which entries of the log may be applied without a wait for the disk.
 *
 * While pages are cold (cold.h), jobs read in advance what applying the next entries will read. An
 * entry is applied once its job has ended. When pages are warm, there are no such jobs, and entries
 * are applied at once.
 *
 * Pure. A value; a zeroed struct is warm and has no job.
 * Thread:   the loop's.
 * Bounds:   READ_AHEAD_WINDOW_JOBS_MAX jobs at a time, with up to READ_AHEAD_WINDOW_ENTRIES_MAX
 * entries each. */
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
    uint64_t asked; /* entries up to this index have a job, or had one */
    uint32_t running;
    struct read_ahead_window_job jobs[READ_AHEAD_WINDOW_JOBS_MAX];
};

/* Whether another job is to begin. `applied` and `last` are the indexes of the last applied entry
 * and of the last one in the log. */
bool read_ahead_window_is_due(struct read_ahead_window *t, uint64_t applied, uint64_t last);

/* Assigns the next entries to a job, and returns its number. Only when one is due. */
int read_ahead_window_begin(struct read_ahead_window *t, uint64_t last);

/* The job has ended. has_waited: a page was not in memory. */
void read_ahead_window_end(struct read_ahead_window *t, int job, bool has_waited);

/* The last entry that may be applied, up to `last`. */
uint64_t read_ahead_window_limit(const struct read_ahead_window *t, uint64_t last);

#endif

#include "server/node/flow/read_ahead_window.h"

#include "base/assert.h"

bool read_ahead_window_is_due(struct read_ahead_window *t, uint64_t applied, uint64_t last)
{
    if (t->assigned < applied)
        t->assigned = applied;
    if (t->assigned > last)
        t->assigned = last; /* a new leader has truncated the log */
    return t->cold.is_cold && t->assigned < last && t->running < READ_AHEAD_WINDOW_JOBS_MAX;
}

int read_ahead_window_begin(struct read_ahead_window *t, uint64_t last)
{
    int job = 0;
    ASSERT(t->running < READ_AHEAD_WINDOW_JOBS_MAX);
    while (t->jobs[job].count > 0)
        job++;
    /* The disk serves many reads in parallel, so spread the entries over all idle jobs. */
    uint32_t idle = READ_AHEAD_WINDOW_JOBS_MAX - t->running;
    uint64_t part = (last - t->assigned + idle - 1) / idle;
    uint32_t count =
        part < READ_AHEAD_WINDOW_ENTRIES_MAX ? (uint32_t)part : READ_AHEAD_WINDOW_ENTRIES_MAX;
    t->jobs[job] = (struct read_ahead_window_job){ t->assigned + 1, count };
    t->assigned += count;
    t->running++;
    return job;
}

void read_ahead_window_end(struct read_ahead_window *t, int job, bool has_faulted)
{
    ASSERT(t->jobs[job].count > 0);
    cold_on_reads(&t->cold, t->jobs[job].count, has_faulted);
    t->jobs[job].count = 0;
    t->running--;
}

uint64_t read_ahead_window_limit(const struct read_ahead_window *t, uint64_t last)
{
    uint64_t limit = t->cold.is_cold && t->assigned < last ? t->assigned : last;
    for (int i = 0; t->running > 0 && i < READ_AHEAD_WINDOW_JOBS_MAX; i++) {
        if (t->jobs[i].count > 0 && t->jobs[i].first <= limit)
            limit = t->jobs[i].first - 1;
    }
    return limit;
}

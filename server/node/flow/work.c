#include "server/node/flow/work.h"

#include "base/assert.h"

enum {
    JOURNAL = 1 << WORK_JOURNAL,
    FLUSH = 1 << WORK_FLUSH,
    LOG_READ = 1 << WORK_LOG_READ,
    SNAPSHOT_READ = 1 << WORK_SNAPSHOT_READ,
    OLD_STORE = 1 << WORK_OLD_STORE,
    INSTALL_WAITS = 1 << WORK_INSTALL_WAITS,
    INSTALL = 1 << WORK_INSTALL,
    JOB = 1 << WORK_JOB,

    JOBS = FLUSH | LOG_READ | SNAPSHOT_READ | JOB,
};

/* For each activity, the activities that block it from starting. */
static const uint32_t blocked_by[WORK_COUNT] = {
    /* The state is about to be replaced, so anything applied now would be lost. */
    [WORK_APPLY] = INSTALL_WAITS | INSTALL,
    [WORK_JOURNAL] = JOURNAL | INSTALL,
    [WORK_FLUSH] = FLUSH | INSTALL_WAITS | INSTALL,
    [WORK_LOG_READ] = INSTALL,
    [WORK_SNAPSHOT_READ] = INSTALL,
    /* Only one old store at a time is kept open for its remaining readers. */
    [WORK_INSTALL] = JOURNAL | FLUSH | LOG_READ | SNAPSHOT_READ | OLD_STORE | INSTALL,
};

bool work_may_start(const struct work_tracker *work, enum work_kind kind)
{
    return (work->busy & blocked_by[kind]) == 0;
}

void work_begin(struct work_tracker *work, enum work_kind kind)
{
    ASSERT(work->active[kind] < WORK_ACTIVE_MAX);
    work->active[kind]++;
    work->busy |= 1u << kind;
}

void work_end(struct work_tracker *work, enum work_kind kind)
{
    ASSERT(work->active[kind] > 0);
    if (--work->active[kind] == 0)
        work->busy &= ~(1u << kind);
}

bool work_is_idle(const struct work_tracker *work)
{
    return (work->busy & JOBS) == 0;
}

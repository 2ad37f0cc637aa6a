#include "server/node/flow/gate.h"

#include "base/assert.h"

enum {
    JOURNAL = 1 << GATE_JOURNAL,
    FLUSH = 1 << GATE_FLUSH,
    LOG_READ = 1 << GATE_LOG_READ,
    SNAPSHOT_READ = 1 << GATE_SNAPSHOT_READ,
    OLD_STORE = 1 << GATE_OLD_STORE,
    INSTALL_WAITS = 1 << GATE_INSTALL_WAITS,
    INSTALL = 1 << GATE_INSTALL,
    JOB = 1 << GATE_JOB,

    JOBS = FLUSH | LOG_READ | SNAPSHOT_READ | JOB,
};

/* For each activity, the activities that block it from starting. */
static const uint32_t blocked_by[GATE_COUNT] = {
    /* The state is about to be replaced, so anything applied now would be lost. */
    [GATE_APPLY] = INSTALL_WAITS | INSTALL,
    [GATE_JOURNAL] = JOURNAL | INSTALL,
    [GATE_FLUSH] = FLUSH | INSTALL_WAITS | INSTALL,
    [GATE_LOG_READ] = INSTALL,
    [GATE_SNAPSHOT_READ] = INSTALL,
    /* Only one old store at a time is kept open for its remaining readers. */
    [GATE_INSTALL] = JOURNAL | FLUSH | LOG_READ | SNAPSHOT_READ | OLD_STORE | INSTALL,
};

bool gate_admits(const struct gate *gate, enum gate_activity activity)
{
    return (gate->busy & blocked_by[activity]) == 0;
}

void gate_enter(struct gate *gate, enum gate_activity activity)
{
    ASSERT(gate->active[activity] < GATE_ACTIVE_MAX);
    gate->active[activity]++;
    gate->busy |= 1u << activity;
}

void gate_leave(struct gate *gate, enum gate_activity activity)
{
    ASSERT(gate->active[activity] > 0);
    if (--gate->active[activity] == 0)
        gate->busy &= ~(1u << activity);
}

bool gate_is_idle(const struct gate *gate)
{
    return (gate->busy & JOBS) == 0;
}

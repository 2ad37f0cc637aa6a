#include "server/node/flow/gate.h"

#include <criterion/criterion.h>

static struct gate gate_with(enum gate_activity activity)
{
    struct gate gate = { 0 };
    gate_enter(&gate, activity);
    return gate;
}

Test(gate, excludes_conflicting_activities)
{
    static const struct {
        const char *rule;
        enum gate_activity running, wanted;
        bool is_admitted;
    } rows[] = {
        { "one journal write at a time", GATE_JOURNAL, GATE_JOURNAL, false },
        { "one flush at a time", GATE_FLUSH, GATE_FLUSH, false },
        { "entries are applied during a flush", GATE_FLUSH, GATE_APPLY, true },
        { "the journal is written during a flush", GATE_FLUSH, GATE_JOURNAL, true },
        { "log reads for several members run concurrently", GATE_LOG_READ, GATE_LOG_READ, true },
        { "a state about to be replaced is not applied to", GATE_INSTALL_WAITS, GATE_APPLY, false },
        { "nor is it flushed", GATE_INSTALL_WAITS, GATE_FLUSH, false },
        { "the journal is written until its reset", GATE_INSTALL_WAITS, GATE_JOURNAL, true },
        { "but not during the install", GATE_INSTALL, GATE_JOURNAL, false },
        { "an install waits for the journal", GATE_JOURNAL, GATE_INSTALL, false },
        { "an install waits for a flush", GATE_FLUSH, GATE_INSTALL, false },
        { "an install waits for log reads", GATE_LOG_READ, GATE_INSTALL, false },
        { "an install waits for snapshot reads", GATE_SNAPSHOT_READ, GATE_INSTALL, false },
        { "an install waits for readers of the old store", GATE_OLD_STORE, GATE_INSTALL, false },
        { "other jobs block nothing", GATE_JOB, GATE_INSTALL, true },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gate gate = gate_with(rows[i].running);
        cr_assert_eq(gate_admits(&gate, rows[i].wanted), rows[i].is_admitted, "%s", rows[i].rule);
        gate_leave(&gate, rows[i].running);
        cr_assert(gate_admits(&gate, rows[i].wanted), "%s: still blocked afterwards", rows[i].rule);
    }
}

Test(gate, is_quiet_without_jobs)
{
    struct gate gate = gate_with(GATE_JOURNAL);
    gate_enter(&gate, GATE_INSTALL);
    cr_assert(gate_is_idle(&gate), "neither activity is a job");
    gate_enter(&gate, GATE_LOG_READ);
    gate_enter(&gate, GATE_LOG_READ);
    gate_leave(&gate, GATE_LOG_READ);
    cr_assert_not(gate_is_idle(&gate), "one of two reads is still running");
    gate_leave(&gate, GATE_LOG_READ);
    cr_assert(gate_is_idle(&gate));
}

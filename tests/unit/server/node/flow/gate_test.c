#include "server/node/flow/gate.h"

#include <criterion/criterion.h>

static struct gate gate_with(enum gate_activity activity)
{
    struct gate gate = { 0 };
    gate_enter(&gate, activity);
    return gate;
}

Test(gate, shuts_out_what_must_not_run_beside)
{
    static const struct {
        const char *rule;
        enum gate_activity running, wanted;
        bool is_admitted;
    } rows[] = {
        { "one journal write at a time", GATE_JOURNAL, GATE_JOURNAL, false },
        { "one flush at a time", GATE_FLUSH, GATE_FLUSH, false },
        { "entries are applied beside a flush", GATE_FLUSH, GATE_APPLY, true },
        { "the journal is written beside a flush", GATE_FLUSH, GATE_JOURNAL, true },
        { "several members are read for", GATE_LOG_READ, GATE_LOG_READ, true },
        { "nothing is applied to a state that goes", GATE_INSTALL_WAITS, GATE_APPLY, false },
        { "nor flushed from it", GATE_INSTALL_WAITS, GATE_FLUSH, false },
        { "the journal goes on until its reset", GATE_INSTALL_WAITS, GATE_JOURNAL, true },
        { "and stands still from then on", GATE_INSTALL, GATE_JOURNAL, false },
        { "a snapshot waits for the journal", GATE_JOURNAL, GATE_INSTALL, false },
        { "for a flush", GATE_FLUSH, GATE_INSTALL, false },
        { "for reads of the log", GATE_LOG_READ, GATE_INSTALL, false },
        { "for reads of a snapshot", GATE_SNAPSHOT_READ, GATE_INSTALL, false },
        { "for the last readers of the store before", GATE_OLD_STORE, GATE_INSTALL, false },
        { "other jobs are in nobody's way", GATE_JOB, GATE_INSTALL, true },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gate gate = gate_with(rows[i].running);
        cr_assert_eq(gate_admits(&gate, rows[i].wanted), rows[i].is_admitted, "%s", rows[i].rule);
        gate_leave(&gate, rows[i].running);
        cr_assert(gate_admits(&gate, rows[i].wanted), "%s: for ever", rows[i].rule);
    }
}

Test(gate, is_quiet_without_jobs)
{
    struct gate gate = gate_with(GATE_JOURNAL);
    gate_enter(&gate, GATE_INSTALL);
    cr_assert(gate_is_quiet(&gate), "neither is a job");
    gate_enter(&gate, GATE_LOG_READ);
    gate_enter(&gate, GATE_LOG_READ);
    gate_leave(&gate, GATE_LOG_READ);
    cr_assert_not(gate_is_quiet(&gate), "one of two is left");
    gate_leave(&gate, GATE_LOG_READ);
    cr_assert(gate_is_quiet(&gate));
}

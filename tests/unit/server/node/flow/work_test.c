#include "server/node/flow/work.h"

#include <criterion/criterion.h>

static struct work_tracker work_with(enum work_kind kind)
{
    struct work_tracker work = { 0 };
    work_begin(&work, kind);
    return work;
}

Test(work, excludes_conflicting_activities)
{
    static const struct {
        const char *rule;
        enum work_kind running, wanted;
        bool is_admitted;
    } rows[] = {
        { "one journal write at a time", WORK_JOURNAL, WORK_JOURNAL, false },
        { "one flush at a time", WORK_FLUSH, WORK_FLUSH, false },
        { "entries are applied during a flush", WORK_FLUSH, WORK_APPLY, true },
        { "the journal is written during a flush", WORK_FLUSH, WORK_JOURNAL, true },
        { "log reads for several members run concurrently", WORK_LOG_READ, WORK_LOG_READ, true },
        { "a state about to be replaced is not applied to", WORK_INSTALL_WAITS, WORK_APPLY, false },
        { "nor is it flushed", WORK_INSTALL_WAITS, WORK_FLUSH, false },
        { "the journal is written until its reset", WORK_INSTALL_WAITS, WORK_JOURNAL, true },
        { "but not during the install", WORK_INSTALL, WORK_JOURNAL, false },
        { "an install waits for the journal", WORK_JOURNAL, WORK_INSTALL, false },
        { "an install waits for a flush", WORK_FLUSH, WORK_INSTALL, false },
        { "an install waits for log reads", WORK_LOG_READ, WORK_INSTALL, false },
        { "an install waits for snapshot reads", WORK_SNAPSHOT_READ, WORK_INSTALL, false },
        { "an install waits for readers of the old store", WORK_OLD_STORE, WORK_INSTALL, false },
        { "other jobs block nothing", WORK_JOB, WORK_INSTALL, true },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct work_tracker work = work_with(rows[i].running);
        cr_assert_eq(work_may_start(&work, rows[i].wanted), rows[i].is_admitted, "%s",
                     rows[i].rule);
        work_end(&work, rows[i].running);
        cr_assert(work_may_start(&work, rows[i].wanted), "%s: still blocked afterwards",
                  rows[i].rule);
    }
}

Test(work, is_idle_without_jobs)
{
    struct work_tracker work = work_with(WORK_JOURNAL);
    work_begin(&work, WORK_INSTALL);
    cr_assert(work_is_idle(&work), "neither activity is a job");
    work_begin(&work, WORK_LOG_READ);
    work_begin(&work, WORK_LOG_READ);
    work_end(&work, WORK_LOG_READ);
    cr_assert_not(work_is_idle(&work), "one of two reads is still running");
    work_end(&work, WORK_LOG_READ);
    cr_assert(work_is_idle(&work));
}

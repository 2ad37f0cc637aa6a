#include "server/node/flow/read_ahead_window.h"

#include <criterion/criterion.h>

static struct read_ahead_window cold(void)
{
    struct read_ahead_window t = { .cold = { .is_cold = true } };
    return t;
}

/* Starts all jobs that are due, and returns their number. */
static uint32_t begin_all(struct read_ahead_window *t, uint64_t applied, uint64_t last)
{
    uint32_t started = 0;
    for (; read_ahead_window_is_due(t, applied, last); started++)
        read_ahead_window_begin(t, last);
    return started;
}

Test(read_ahead_window, warm_entries_are_applied_immediately)
{
    struct read_ahead_window t = { 0 };
    cr_assert_not(read_ahead_window_is_due(&t, 10, 500));
    cr_assert_eq(read_ahead_window_limit(&t, 500), 500);
}

Test(read_ahead_window, cold_entries_wait_for_their_job_in_order)
{
    struct read_ahead_window t = cold();
    cr_assert_eq(begin_all(&t, 10, 13), 3, "one entry for each idle job");
    cr_assert_eq(read_ahead_window_limit(&t, 13), 10);
    read_ahead_window_end(&t, 1, true);
    cr_assert_eq(read_ahead_window_limit(&t, 13), 10, "the first entry is not ready yet");
    read_ahead_window_end(&t, 0, true);
    cr_assert_eq(read_ahead_window_limit(&t, 13), 12);
    read_ahead_window_end(&t, 2, true);
    cr_assert_eq(read_ahead_window_limit(&t, 13), 13);
    cr_assert_eq(read_ahead_window_limit(&t, 14), 13, "the next entry has no job yet");
}

Test(read_ahead_window, the_number_of_jobs_is_capped)
{
    enum { ENTRIES = 1000, MOST = READ_AHEAD_WINDOW_JOBS_MAX * READ_AHEAD_WINDOW_ENTRIES_MAX };
    struct read_ahead_window t = cold();
    cr_assert_eq(begin_all(&t, 0, ENTRIES), READ_AHEAD_WINDOW_JOBS_MAX);
    cr_assert_eq(t.assigned, MOST);
    read_ahead_window_end(&t, 0, true);
    cr_assert_eq(read_ahead_window_limit(&t, ENTRIES), READ_AHEAD_WINDOW_ENTRIES_MAX);
    cr_assert_eq(begin_all(&t, READ_AHEAD_WINDOW_ENTRIES_MAX, ENTRIES), 1);
    cr_assert_eq(t.jobs[0].first, MOST + 1);
}

Test(read_ahead_window, turns_warm_after_enough_entries)
{
    struct read_ahead_window t = cold();
    uint64_t at = 0;
    for (; t.cold.is_cold; at++) {
        cr_assert_leq(at, COLD_WARMUP_READS);
        cr_assert(read_ahead_window_is_due(&t, at, at + 1));
        read_ahead_window_end(&t, read_ahead_window_begin(&t, at + 1), false);
    }
    cr_assert_eq(at, COLD_WARMUP_READS);
    cr_assert_eq(read_ahead_window_limit(&t, at + 7), at + 7);
}

Test(read_ahead_window, entries_that_overwrite_others_get_new_jobs)
{
    struct read_ahead_window t = cold();
    begin_all(&t, 10, 20);
    for (int i = 0; i < 10; i++)
        read_ahead_window_end(&t, i, true);
    cr_assert_not(read_ahead_window_is_due(&t, 10, 12), "the log now ends at 12");
    cr_assert(read_ahead_window_is_due(&t, 10, 13));
    read_ahead_window_begin(&t, 13);
    cr_assert_eq(read_ahead_window_limit(&t, 13), 12);
}

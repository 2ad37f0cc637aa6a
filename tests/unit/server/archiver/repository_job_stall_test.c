/* Tests that the deadline of a repository job measures a lack of progress. */
#include <criterion/criterion.h>

#include "backup/repository/kind.h"
#include "server/archiver/repository_job.h"

TestSuite(repository_job_stall, .timeout = 600);

static uint64_t now_ms, wake_ms;

static uint64_t on_now(struct io *io)
{
    (void)io;
    return now_ms;
}

static void on_wake_at(struct io *io, uint64_t deadline_ms)
{
    (void)io;
    wake_ms = deadline_ms;
}

Test(repository_job_stall, every_call_restarts_the_deadline)
{
    struct io io = { .ops = &(struct io_ops){ .now_ms = on_now, .wake_at = on_wake_at } };
    struct repository repository = { 0 };
    struct repository_job job = { .options.io = &io, .repository = &repository };
    while (now_ms < 9000) {
        now_ms += 900;
        cr_assert_eq(repository_check_cancelled(&repository), REPOSITORY_OK);
        cr_assert_not(repository_job_has_stalled(&job, 1000));
    }
    while (!repository_job_has_stalled(&job, 1000))
        now_ms = wake_ms;
    cr_assert_eq(now_ms, 10000);
}

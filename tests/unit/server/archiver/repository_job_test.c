#include "server/archiver/repository_job.h"

#include <criterion/criterion.h>

#include "server/archiver/repository_job.h"
#include "tests/support/fake_io.h"

static bool on_run(struct repository_job *e)
{
    (void)e;
    return true;
}

static void on_done(struct repository_job *e, bool ok)
{
    (void)e, (void)ok;
    cr_assert_fail("the node may already be freed");
}

/* At shutdown, the node does not wait for an unresponsive repository. */
Test(repository_job, a_job_that_outlives_the_node_skips_its_callback)
{
    struct fake_io *io = fake_io_new(1);
    struct repository_job job;
    repository_job_init(&job, &(struct repository_job_options){ .io = fake_io_io(io),
                                                                .url = "file:///tmp",
                                                                .open = repository_open });
    repository_job_begin(&job, on_run, on_done);
    repository_job_stop(&job);
    cr_assert(job.is_running);
    fake_io_run(io);
    cr_assert_not(job.is_running);
    repository_job_close(&job);
    fake_io_free(io);
}

struct tally {
    bool is_trusted;
    uint32_t checks, runs, successes;
};
static struct tally tally;

static bool count_check(struct repository *repository, struct error *error)
{
    (void)repository;
    tally.checks++;
    return tally.is_trusted || error_set(error, "untrusted");
}

static bool count_run(struct repository_job *job)
{
    tally.runs++;
    return job->repository != NULL;
}

static void count_done(struct repository_job *job, bool ok)
{
    cr_assert_str_eq(job->error.message, ok ? "" : "untrusted");
    tally.successes += ok;
}

Test(repository_job, nothing_runs_until_the_check_has_passed_once)
{
    struct fake_io *io = fake_io_new(1);
    struct repository_job job;
    repository_job_init(&job, &(struct repository_job_options){ .io = fake_io_io(io),
                                                                .url = "file:///tmp",
                                                                .open = repository_open,
                                                                .check = count_check });
    for (int i = 0; i < 4; i++) {
        tally.is_trusted = i == 2;
        repository_job_begin(&job, count_run, count_done);
        fake_io_run(io);
    }
    cr_assert_eq(tally.checks, 3);
    cr_assert_eq(tally.runs, 2);
    cr_assert_eq(tally.successes, 2);
    repository_job_close(&job);
    fake_io_free(io);
}

Test(repository_job, a_failure_delays_the_next_job_and_is_reported_once)
{
    struct fake_io *io = fake_io_new(1);
    struct repository_job job;
    uint64_t now_ms = io_now_ms(fake_io_io(io)), wake_ms = UINT64_MAX;
    repository_job_init(&job, &(struct repository_job_options){ .io = fake_io_io(io) });
    cr_assert(repository_job_defer(&job, 100, "unreachable"));
    cr_assert_not(repository_job_defer(&job, 200, "unreachable"));
    cr_assert(repository_job_defer(&job, 400, "access denied"));
    cr_assert_not(repository_job_may_begin(&job, now_ms + 399, &wake_ms));
    cr_assert_eq(wake_ms, now_ms + 400);
    cr_assert(repository_job_may_begin(&job, now_ms + 400, &wake_ms));
    fake_io_free(io);
}

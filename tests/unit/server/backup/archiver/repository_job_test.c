#include "server/backup/archiver/repository_job.h"

#include <criterion/criterion.h>

#include "server/backup/archiver/internal.h"
#include "tests/support/fake_io.h"

static bool on_run(struct repository_job *e)
{
    (void)e;
    return true;
}

static void on_done(struct repository_job *e, bool ok)
{
    (void)e, (void)ok;
    cr_assert_fail("the node may be gone");
}

/* At a shutdown the node does not wait for a repository that does not answer. */
Test(repository_job, a_job_that_outlives_the_node_tells_nobody)
{
    struct fake_io *io = fake_io_new(1);
    const struct archive_options options = { .io = fake_io_io(io),
                                             .url = "file:///tmp",
                                             .open = repository_open };
    struct archive *a = archive_open(&options);
    cr_assert_not_null(a);
    repository_job_begin(&a->ship.repository_job, on_run, on_done);
    archive_stop(a);
    cr_assert_not(archive_is_idle(a));
    fake_io_run(io);
    cr_assert(archive_is_idle(a));
    archive_free(a);
    fake_io_free(io);
}

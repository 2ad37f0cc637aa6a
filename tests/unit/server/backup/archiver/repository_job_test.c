#include "server/backup/archiver/repository_job.h"

#include <criterion/criterion.h>

#include "rpc/loop/loop.h"
#include "server/backup/archiver/internal.h"
#include "server/backup/restore/wait.h"
#include "tests/support/loop_fixture.h"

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
    struct loop *loop = loop_fixture_open(NULL);
    const struct archive_options options = { .io = loop_io(loop),
                                             .url = "file:///tmp",
                                             .open = repository_open };
    struct wait wait = { .loop = loop };
    struct archive *a = archive_open(&options);
    cr_assert_not_null(a);
    repository_job_begin(&a->ship.repository_job, on_run, on_done);
    archive_stop(a);
    archive_close(a, wait_end, &wait);
    cr_assert(wait_for(&wait));
    loop_close(loop);
}

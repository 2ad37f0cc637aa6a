#include "backup/restore/unfinished.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/directory.h"
#include "rpc/loop/plain_files.h"
#include "state/lifecycle/record.h"

static char root[] = "/tmp/holdfast-unfinished-XXXXXX";
static struct error error;

static void setup(void)
{
    cr_assert(mkdtemp(root) && chdir(root) == 0);
}

static void teardown(void)
{
    directory_remove(root);
}

TestSuite(unfinished, .init = setup, .fini = teardown);

static struct unfinished begin(void)
{
    struct unfinished u = { 0 };
    cr_assert(unfinished_begin(&u, "data/member", &error), "%s", error.message);
    return u;
}

static void record_make(const char *dir, enum node_state state, enum node_staging staging)
{
    static struct node_record r;
    r = (struct node_record){ .state = state, .staging = staging, .cluster_id = 1, .member_id = 1 };
    cr_assert_eq(mkdir(dir, 0700), 0);
    cr_assert_eq(record_save_in(plain_files_io(), AT_FDCWD, dir, &r), 0);
}

Test(unfinished, a_reported_failure_leaves_things_as_they_were)
{
    struct unfinished u = begin();
    unfinished_end(&u, false);
    cr_assert_neq(access("data", F_OK), 0);
    begin();
    u = begin();
    unfinished_end(&u, false);
    cr_assert_not(unfinished_check("data/member", true, &error));
    unfinished_end(&u, true);
    cr_assert(unfinished_check("data/member", false, &error));
}

Test(unfinished, a_restore_that_was_interrupted_after_its_rename_is_complete)
{
    begin();
    record_make("data/member", STATE_RESTORED, STAGING_BUILT);
    cr_assert(unfinished_check("data/member", false, &error), "%s", error.message);
    cr_assert_neq(access("data/member.restoring", F_OK), 0);
}

Test(unfinished, an_automatic_restore_needs_its_repository_to_start_over)
{
    record_make("member", STATE_EMPTY, STAGING_DONE);
    cr_assert(mkdir("member.next", 0700) == 0 && mkdir("member.next/store.new", 0700) == 0);
    cr_assert(unfinished_check("member", true, &error));
    cr_assert_not(unfinished_check("member", false, &error));
    directory_remove("member.next");
    record_make("member.next", STATE_RESTORED, STAGING_BUILT);
    cr_assert_not(unfinished_check("member", false, &error));
    directory_remove("member.next");
    record_make("member.next", STATE_RESTORED, STAGING_COMMITTED);
    cr_assert(unfinished_check("member", false, &error), "the start installs it");
}

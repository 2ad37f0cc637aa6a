#include "storage/disk/layout.h"
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "tests/support/fake_io.h"
#include "tests/support/loop_fixture.h"

Test(layout, creates_its_directory)
{
    char base[] = "/tmp/holdfast-identity-XXXXXX";
    char path[64];
    char nested[64];
    struct loop *loop = loop_fixture_open(NULL);
    struct io *io = loop_io(loop);
    cr_assert_not_null(mkdtemp(base));
    cr_assert_gt(snprintf(path, sizeof path, "%s/data", base), 0);
    cr_assert_gt(snprintf(nested, sizeof nested, "%s/no/data", base), 0);
    int deep = layout_dir_create(io, nested);
    cr_assert_geq(deep, 0, "missing parents are created");
    io->ops->file_close(io, deep);
    cr_assert_eq(rmdir(nested), 0);
    cr_assert_eq(rmdir(dirname(nested)), 0);
    cr_assert_eq(layout_dir_create(io, "/dev/null/data"), -ENOTDIR);
    uid_t user = geteuid();
    cr_assert(user != 0 || seteuid(65534) == 0);
    int denied = layout_dir_create(io, "/not-ours/data/member");
    cr_assert(denied == -EACCES || denied == -EROFS, "the ancestor's error is reported");
    cr_assert_eq(seteuid(user), 0);
    int first = layout_dir_create(io, path);
    int second = layout_dir_create(io, path);
    cr_assert_geq(first, 0);
    cr_assert_geq(second, 0, "an existing directory is accepted");
    io->ops->file_close(io, first);
    io->ops->file_close(io, second);
    loop_close(loop);
    rmdir(path);
    rmdir(base);
}

Test(layout, only_one_process_holds_the_lock)
{
    struct fake_io *fake = fake_io_new(1);
    struct io *io = fake_io_io(fake);
    struct layout_lock first, second;
    cr_assert_eq(layout_lock(io, ".", &first), 0);
    cr_assert_eq(layout_lock(io, ".", &second), -EWOULDBLOCK);
    layout_unlock(io, &first);
    cr_assert_eq(layout_lock(io, ".", &second), 0);
    /* The lock is released when its process dies. */
    fake_io_crash(fake, FAKE_CRASH_PROCESS);
    fake_io_reboot(fake);
    cr_assert_eq(layout_lock(io, ".", &first), 0);
    fake_io_free(fake);
}

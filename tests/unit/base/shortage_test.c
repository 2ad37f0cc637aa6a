/* Opening files while descriptors are exhausted. */
#include "base/shortage.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "storage/disk/whole_file.h"
#include "storage/snapshot/switch.h"
#include "storage/store/access.h"
#include "tests/support/loop_fixture.h"
#include "tests/support/store_rig.h"

static struct rlimit plenty;
static struct rlimit few;

/* Overrides the C library's function, so that each sleep frees up one more descriptor. */
int(nanosleep)(const struct timespec *wanted, struct timespec *left)
{
    if (few.rlim_max == 0) /* another suite of this program is running */
        return (int)syscall(SYS_nanosleep, wanted, left);
    few.rlim_cur++;
    return setrlimit(RLIMIT_NOFILE, &few);
}

static void exhaust_descriptors(void)
{
    few = (struct rlimit){ 0, plenty.rlim_max };
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &few), 0);
}

Test(shortage, the_store_and_small_files_wait_for_descriptors)
{
    struct store_rig rig;
    struct loop *loop = loop_fixture_open(NULL);
    struct io *io = loop_io(loop);
    store_rig_init(&rig);
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &plenty), 0);
    exhaust_descriptors();
    cr_assert_eq(store_rig_open(&rig), STORE_OK, "%s", rig.error.message);
    exhaust_descriptors();
    int dir_fd = io->ops->dir_open(io, AT_FDCWD, rig.path, 0);
    int new_fd = io->ops->dir_open(io, dir_fd, STORE_DIR_NEW, IO_OPEN_CREATE);
    cr_assert_eq(whole_file_replace(io, new_fd, "file", "next", slice_of_text("text")), 0);
    exhaust_descriptors();
    cr_assert_eq(store_switch(rig.path), STORE_OK);
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &plenty), 0);
    cr_assert_eq(store_dir_remove(rig.path, STORE_DIR), STORE_OK);
    io->ops->file_close(io, new_fd);
    io->ops->file_close(io, dir_fd);
    store_rig_done(&rig);
    loop_close(loop);
}

Test(shortage, slow_wait_is_bounded_and_ignores_other_errors)
{
    struct shortage shortage = { 0 };
    cr_assert_not(shortage_wait(&shortage, EIO));
    cr_assert(shortage_wait(&shortage, ENFILE));
    while (shortage_wait(&shortage, ENOMEM))
        cr_assert_leq(shortage.waited_ms, SHORTAGE_WAIT_MS);
    cr_assert_eq(shortage.waited_ms, SHORTAGE_WAIT_MS);
}

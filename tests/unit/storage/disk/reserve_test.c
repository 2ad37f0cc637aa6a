#include <criterion/criterion.h>

#include "storage/disk/reserve.h"
#include "tests/support/fake_io.h"

Test(reserve, is_created_once_and_released)
{
    struct fake_io *fake = fake_io_new(1);
    struct fake_disk *disk = fake_io_disk(fake);
    int dir_fd = fake_io_root(fake);
    cr_assert_eq(reserve_ensure(fake_io_io(fake), dir_fd), 0);
    cr_assert_eq(fake_disk_path_size(disk, "reserve"), RESERVE_BYTES);
    cr_assert_eq(reserve_ensure(fake_io_io(fake), dir_fd), 0);
    cr_assert_eq(reserve_release(fake_io_io(fake), dir_fd), 0);
    cr_assert_lt(fake_disk_path_size(disk, "reserve"), 0);
    cr_assert_eq(reserve_release(fake_io_io(fake), dir_fd), 0,
                 "releasing a missing reserve succeeds");
    fake_io_free(fake);
}

Test(reserve, leaves_no_file_if_the_disk_is_too_small)
{
    struct fake_io *fake = fake_io_new(1);
    struct fake_disk *disk = fake_io_disk(fake);
    fake_disk_set_capacity(disk, RESERVE_BYTES / 2);
    cr_assert_lt(reserve_ensure(fake_io_io(fake), fake_io_root(fake)), 0);
    cr_assert_lt(fake_disk_path_size(disk, "reserve"), 0);
    fake_io_free(fake);
}

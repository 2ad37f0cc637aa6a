#include "server/daemon/old_data.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/node/auth_state.h"

static char dir[] = "/tmp/old-data-XXXXXX";

static void file_write(const char *subdir, const char *name)
{
    char path[128];
    const char text[4096] = "";
    snprintf(path, sizeof path, "%s/%s", dir, subdir);
    cr_assert(mkdir(path, 0700) == 0 || errno == EEXIST);
    snprintf(path, sizeof path, "%s/%s/%s", dir, subdir, name);
    FILE *file = fopen(path, "we");
    cr_assert(file && fwrite(text, 1, sizeof text, file) == sizeof text && fclose(file) == 0);
}

Test(old_data, counts_the_directories_that_were_set_aside)
{
    char data_dir[128];
    cr_assert_not_null(mkdtemp(dir));
    snprintf(data_dir, sizeof data_dir, "%s/data[1]", dir);
    file_write("data[1]", "identity");
    file_write("data1.diverged-1", "identity");
    cr_assert_eq(old_data_bytes(data_dir), 0, "the directory belongs to another member");
    file_write("data[1].diverged-1700000000", "identity");
    cr_assert_eq(old_data_bytes(data_dir), 4096);
    file_write("data[1].removed-1700000001", "identity");
    cr_assert_eq(old_data_bytes(data_dir), 8192);
}

static bool exists(const char *subdir)
{
    char path[128];
    struct stat status;
    snprintf(path, sizeof path, "%s/%s", dir, subdir);
    return stat(path, &status) == 0;
}

Test(old_data, keeps_unarchived_copies_and_the_newest_that_had_caught_up)
{
    char data_dir[128], inherited[128];
    cr_assert_not_null(mkdtemp(dir));
    snprintf(data_dir, sizeof data_dir, "%s/data", dir);
    file_write("data.removed-1700000000", "identity");
    file_write("data.diverged-1700000001", "caught-up");
    file_write("data.diverged-1700000002", "caught-up");
    file_write("data.diverged-1700000003", "caught-up");
    file_write("data.diverged-1700000004", "caught-up");
    snprintf(inherited, sizeof inherited, "%s/data.diverged-1700000004/caught-up", dir);
    cr_assert_eq(truncate(inherited, CAUGHT_UP_INHERITED_BYTES), 0);
    file_write("data.diverged-1700000005", "identity");
    file_write("data.diverged-1700000005", OLD_DATA_ARCHIVED_FILE);
    file_write("data.diverged-1700000001", OLD_DATA_ARCHIVED_FILE);
    file_write("data.diverged-1700000002", OLD_DATA_ARCHIVED_FILE);
    file_write("data.diverged-1700000003", OLD_DATA_ARCHIVED_FILE);
    file_write("data.diverged-1700000004", OLD_DATA_ARCHIVED_FILE);
    file_write("data.diverged-1700000000", "identity");
    old_data_prune(data_dir);
    cr_assert(exists("data.diverged-1700000000"), "it may have the only copy of some writes");
    cr_assert(!exists("data.diverged-1700000001") && !exists("data.diverged-1700000004"));
    cr_assert(!exists("data.diverged-1700000005"));
    cr_assert(exists("data.diverged-1700000002") && exists("data.diverged-1700000003"));
    cr_assert(exists("data.removed-1700000000"));
}

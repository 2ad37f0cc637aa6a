#include "server/daemon/old_data.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rpc/loop/plain_files.h"
#include "state/lifecycle/record.h"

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
    file_write("data1.old-1", "identity");
    cr_assert_eq(old_data_bytes(data_dir), 0, "the directory belongs to another member");
    file_write("data[1].old-1700000000", "identity");
    cr_assert_eq(old_data_bytes(data_dir), 4096);
    file_write("data[1].old-1700000001", "identity");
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
    static const struct {
        const char *name;
        enum node_caught_up caught_up;
        bool is_archived, is_kept;
    } copies[] = {
        { "data.old-1700000000", CAUGHT_UP_NEVER, false, true },
        { "data.old-1700000001", CAUGHT_UP_AS_STANDBY, true, false },
        { "data.old-1700000002", CAUGHT_UP_AS_MEMBER, true, true },
        { "data.old-1700000003", CAUGHT_UP_AS_STANDBY, true, true },
        { "data.old-1700000004", CAUGHT_UP_INHERITED, true, false },
        { "data.old-1700000005", CAUGHT_UP_NEVER, true, false },
    };
    static struct node_record r;
    cr_assert(mkdtemp(dir) && chdir(dir) == 0);
    file_write("data.old-1700000006", "identity");
    for (size_t i = 0; i < sizeof copies / sizeof copies[0]; i++) {
        file_write(copies[i].name, "reserve");
        r.caught_up = copies[i].caught_up;
        r.is_archived = copies[i].is_archived;
        cr_assert_eq(record_save_in(plain_files_io(), AT_FDCWD, copies[i].name, &r), 0);
    }
    old_data_prune(plain_files_io(), "data");
    for (size_t i = 0; i < sizeof copies / sizeof copies[0]; i++)
        cr_assert_eq(exists(copies[i].name), copies[i].is_kept, "%s", copies[i].name);
    cr_assert(exists("data.old-1700000006"), "its record is damaged");
}

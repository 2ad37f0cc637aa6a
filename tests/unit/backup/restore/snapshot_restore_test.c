/* Uses a real file system, because a restore is mostly directory operations. */
#include "backup/restore/snapshot_restore.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "rpc/loop/loop.h"

static int entry_remove(const char *path, const struct stat *st, int kind, struct FTW *where)
{
    (void)st, (void)kind, (void)where;
    return remove(path);
}

/* Shell completion adds the slash. */
Test(snapshot_restore, slow_accepts_a_data_directory_with_a_trailing_slash)
{
    char parent[] = "/tmp/holdfast-restore-XXXXXX";
    char data_dir[64];
    struct error error = { 0 };
    cr_assert_not_null(mkdtemp(parent));
    snprintf(data_dir, sizeof data_dir, "%s/data//", parent);
    const struct loop_options loop_options = {
        .op_count_max = 64,
        .recv_buffer_count = 1,
        .recv_buffer_bytes = 4096,
        .thread_counts = { 1, 1, 1, 1, 1, 1, 1, 1, 1 },
    };
    struct loop *loop = NULL;
    cr_assert_eq(loop_open(&loop, &loop_options, &error), LOOP_OK, "%s", error.message);
    const struct restore_options options = {
        .directory = { .loop = loop,
                       .member_dir = data_dir,
                       .name = "a",
                       .initial_cluster = "a=http://127.0.0.1:2380",
                       .initial_cluster_token = "t",
                       .initial_advertise_peer_urls = "http://127.0.0.1:2380" },
        .source = "tests/fixtures/etcd-3.7.db",
    };
    struct restore_result result;
    bool ok = restore_run(&options, &result, &error);
    loop_close(loop);
    snprintf(data_dir, sizeof data_dir, "%s/data/identity", parent);
    bool exists = access(data_dir, F_OK) == 0;
    nftw(parent, entry_remove, 8, FTW_DEPTH | FTW_PHYS);
    cr_assert(ok, "%s", error.message);
    cr_assert(exists);
    cr_assert_eq(result.revision, 12);
}

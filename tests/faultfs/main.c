/* faultfs DIRECTORY MOUNTPOINT [OPTION]: a passthrough FUSE filesystem for fault injection.
 * Commands written to its file ".faults" make it block calls, fail them, or discard unsynced data.
 * It runs in the foreground, prints "mounted" when it is ready, and exits on unmount or SIGTERM.
 *
 *   echo 'hold write n1*.seg' >MOUNTPOINT/.faults
 *   echo 'fail read n1/snap/db EIO 3s' >MOUNTPOINT/.faults
 *   echo 'fail grow n1* ENOSPC' >MOUNTPOINT/.faults       (a full disk)
 *   echo 'cut n1*' >MOUNTPOINT/.faults                    (a power cut; kill the process first)
 *
 * With --only-fsync it ignores O_DSYNC and RWF_DSYNC, as virtiofs and fuse-overlayfs do.
 * With --hide-open, an unlinked file stays in its directory until it is closed, as on NFS.
 *
 * rules.h and passthrough.h list the commands. O_DIRECT, io_uring, mmap and flock work as on other
 * filesystems. In particular, a held write stays in flight after its process is killed. */
#include "tests/faultfs/passthrough.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

enum { THREADS = 256 }; /* each held call occupies a thread */

static int serve(struct fuse *fuse)
{
    struct fuse_loop_config *config = fuse_loop_cfg_create();
    if (!config)
        return 1;
    fuse_loop_cfg_set_max_threads(config, THREADS);
    fuse_loop_cfg_set_idle_threads(config, THREADS);
    int rc = fuse_set_signal_handlers(fuse_get_session(fuse));
    if (rc == 0)
        rc = fuse_loop_mt(fuse, config);
    fuse_loop_cfg_destroy(config);
    fuse_remove_signal_handlers(fuse_get_session(fuse));
    return rc < 0 ? 1 : 0;
}

int main(int argc, char **argv)
{
    bool is_only_fsync = argc == 4 && strcmp(argv[3], "--only-fsync") == 0;
    bool hides_open = argc == 4 && strcmp(argv[3], "--hide-open") == 0;
    if (argc != 3 && !is_only_fsync && !hides_open) {
        fprintf(stderr, "usage: faultfs DIRECTORY MOUNTPOINT [--only-fsync | --hide-open]\n");
        return 2;
    }
    int backing = open(argv[1], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (backing < 0) {
        perror(argv[1]);
        return 1;
    }
    char *fuse_argv[] = { argv[0], NULL };
    struct fuse_args args = FUSE_ARGS_INIT(1, fuse_argv);
    struct fuse *fuse =
        fuse_new(&args, &passthrough_operations, sizeof passthrough_operations, NULL);
    fuse_opt_free_args(&args);
    if (!fuse)
        return 1;
    passthrough_setup(fuse, backing, !is_only_fsync, hides_open);
    int rc = fuse_mount(fuse, argv[2]) == 0 ? serve(fuse) : 1;
    fuse_unmount(fuse);
    fuse_destroy(fuse);
    return rc;
}

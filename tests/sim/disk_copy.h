/* disk_copy.h: a copy of a host's data directory, like a snapshot of its virtual machine.
 *
 * Owner:  the caller; a host has at most one copy at a time.
 * Thread: the simulator's. Hosts must have no process. */
#ifndef TESTS_SIM_DISK_COPY_H
#define TESTS_SIM_DISK_COPY_H

#include "tests/sim/host.h"

struct disk_copy {
    struct fake_disk *disk;
    char store_dir[SIM_PATH_BYTES];
};

struct disk_copy disk_copy_take(const struct sim_host *h);

/* Each of these ends the copy. It can be given to another host. */
void disk_copy_install(struct disk_copy *copy, struct sim_host *h);
void disk_copy_drop(struct disk_copy *copy);

#endif

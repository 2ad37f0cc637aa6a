/* standby_copy.h: bootstraps a standby's data directory from the newest base backup in the archive,
 * as holdfastd does before it starts its event loop (server/backup/restore/initial_copy.h).
 *
 * Thread: the simulator's, but not from within an event, because it advances virtual time. */
#ifndef TESTS_SIM_STANDBY_COPY_H
#define TESTS_SIM_STANDBY_COPY_H

#include "tests/sim/host.h"

/* Wipes the host's disk and creates the copy. The host must have no process. Returns false if the
 * archive is still empty or is unreachable. */
bool standby_copy_create(struct sim_host *h) MUST_USE;

#endif

/* copy.h: makes the data directory of a standby, with the newest complete state in the archive, as
 * holdfastd does before its loop runs (server/backup/restore/bootstrap.h).
 *
 * Thread: the world's, outside of its events: virtual time passes. */
#ifndef TESTS_SIM_COPY_H
#define TESTS_SIM_COPY_H

#include "tests/sim/host.h"

/* The host has no process, and what is on its disk goes. False: the archive has nothing yet, or
 * does not answer. */
bool copy_make(struct sim_host *h) MUST_USE;

#endif

/* lockers.h: clients that acquire one lock, hold it for a while and release it. Some time out.
 *
 * Mutual exclusion is checked against the applied changes (sim_check_changes): a client that is
 * granted the lock must own the oldest key in the queue at the revision of the response. */
#ifndef TESTS_SIM_LOCKERS_H
#define TESTS_SIM_LOCKERS_H

#include "tests/sim/host.h"

struct lockers;

struct lockers *lockers_open(struct sim *sim, uint32_t count);

/* Returns the lowest number of acquisitions of any client. */
uint64_t lockers_min_acquisitions(const struct lockers *all);

/* Closes the clients, then calls fn. */
void lockers_close(struct lockers *all, void (*fn)(void *owner), void *owner);

#endif

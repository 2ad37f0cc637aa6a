/* release.h: which release each simulated host runs (tests/support/next_release.h). */
#ifndef TESTS_SIM_RELEASE_H
#define TESTS_SIM_RELEASE_H

#include "tests/sim/sim.h"

/* Selects the release of all hosts, and of the tools and checkers that run outside any host. Call
 * it before the first process starts. A host's `runs_next_release` may change while it is down. */
void sim_release_set(struct sim *sim, bool is_next);

#endif

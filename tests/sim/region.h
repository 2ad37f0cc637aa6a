/* region.h: a second region, whose standbys follow the first one through its archive or from its
 * members, and the faults that strike it meanwhile.
 *
 * Standbys are killed, lose power, pause, and are cut off from the archive or the members for a
 * while. None of them loses its disk, but one that cannot go on with its data begins again with a
 * copy.
 *
 * Owner:  the caller. Thread: the world's, outside of its events. */
#ifndef TESTS_SIM_REGION_H
#define TESTS_SIM_REGION_H

#include "tests/sim/sim.h"

struct region;

/* NULL: the world has no standbys. */
struct region *region_new(struct sim *sim);
void region_free(struct region *region);

/* Call it every now and then: does what operators and supervisors do, and begins and ends faults.
 * Lets virtual time pass while it makes a copy. */
void region_turn(struct region *region);

/* Ends all faults, or lets others begin. */
void region_heal(struct region *region);
void region_strike(struct region *region);

/* All that follow the newest cluster have its data. Its archive has to have it, too. */
bool region_is_level(const struct sim *sim);

#endif

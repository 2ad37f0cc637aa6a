/* region.h: a second region, whose standbys replicate from the first region's archive or members,
 * and the faults injected into it.
 *
 * Standbys are killed, paused, lose power, and are temporarily cut off from the archive or the
 * members. None loses its disk, but a standby that has diverged is bootstrapped again.
 *
 * Owner: the caller. Thread: the simulator's, but not from within an event. */
#ifndef TESTS_SIM_REGION_H
#define TESTS_SIM_REGION_H

#include "tests/sim/sim.h"

struct region;

/* Returns NULL if the simulation has no standbys. */
struct region *region_new(struct sim *sim);
void region_free(struct region *region);

/* Acts as operator and supervisor, and starts and ends faults. Call it periodically. It advances
 * virtual time while it bootstraps a standby. */
void region_turn(struct region *region);

/* Clear all faults, or enable new ones. */
void region_heal(struct region *region);
void region_enable_faults(struct region *region);

/* Returns true if all standbys of the newest cluster have caught up with it. */
bool region_is_caught_up(const struct sim *sim);

#endif

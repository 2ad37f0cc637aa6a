/* failover.h: the second region takes over from the first, which then follows it.
 *
 *   TAKEOVER_SWITCH  on purpose: nothing that was written is lost
 *   TAKEOVER_LOSS    all members of the first region have lost their power
 *   TAKEOVER_SPLIT   they go on, but cannot reach the archive, and nobody knows that they live
 * After a loss, only what the archive did not have may be missing. Faults go on meanwhile.
 *
 * Thread: the world's, outside of its events. */
#ifndef TESTS_SIM_FAILOVER_H
#define TESTS_SIM_FAILOVER_H

#include "tests/sim/region.h"

enum takeover { TAKEOVER_NONE, TAKEOVER_SWITCH, TAKEOVER_LOSS, TAKEOVER_SPLIT };

/* What this seed has. */
enum takeover takeover_of(const struct sim *sim);

/* The first region is lost to the second one. Its clients may go on, as far as they can. */
void takeover_begin(struct sim *sim, enum takeover how);

/* The rest, until all hosts follow the new cluster. No clients are left. */
void takeover_play(struct sim *sim, struct region *region, enum takeover how);

#endif

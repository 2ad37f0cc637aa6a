/* failover.h: promotes the second region, after which the first region becomes its standby.
 *
 *   FAILOVER_SWITCH  planned switchover: no write is lost
 *   FAILOVER_LOSS    all members of the first region have lost power
 *   FAILOVER_SPLIT   they keep running, presumed dead, but cannot reach the archive
 *
 * An unplanned failover may lose only entries that were not archived, or that follow a gap that no
 * standby can cross. Faults continue throughout.
 *
 * Thread: the simulator's, but not from within an event. */
#ifndef TESTS_SIM_FAILOVER_H
#define TESTS_SIM_FAILOVER_H

#include "tests/sim/region.h"

enum failover_kind { FAILOVER_NONE, FAILOVER_SWITCH, FAILOVER_LOSS, FAILOVER_SPLIT };

/* Returns the kind of failover for this seed. */
enum failover_kind failover_kind_of(const struct sim *sim);

/* Whether a standby has data or can restore some. A short run may end before its first backup. */
bool failover_has_data(const struct sim *sim);

/* Takes the first region down or cuts it off. Its clients keep running as far as they can. */
void failover_begin(struct sim *sim, enum failover_kind how);

/* Completes the failover, until all hosts follow the new cluster. The clients must be closed. */
void failover_run(struct sim *sim, struct region *region, enum failover_kind how);

#endif

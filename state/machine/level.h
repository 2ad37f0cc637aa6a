/* level.h: the feature levels that this release supports.
 *
 * The replicated feature level determines which commands may be in the log and what they mean, so
 * that members of two releases compute the same state during a rolling upgrade. It starts at 1 and
 * only rises; server/cluster/feature_level.c decides when. A release that adds a command, or
 * changes what an entry does, increases the maximum and ties the change to the new level.
 *
 * Tests replace both functions at link time (tests/support/next_release.h), so they must not be
 * inlined or called from level.c itself.
 *
 * Thread:   any; no state. */
#ifndef STATE_MACHINE_LEVEL_H
#define STATE_MACHINE_LEVEL_H

#include "command.pb-c.h"

constexpr uint32_t MACHINE_LEVEL_FIRST = 1; /* the only one of 1.0.0-rc.2 */
constexpr uint32_t MACHINE_LEVEL_1_0 = 2;   /* adds repairs, quotas and scoped NOSPACE */

uint32_t machine_level_max(void);

/* Returns the lowest level at which a known command may be proposed and applied. */
uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command);

#endif

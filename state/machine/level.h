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

/* From this level on, the state hash covers only the first keys that a lease revocation deletes, so
 * that it can become a background delete (state/keyspace/background_delete.h). */
enum { MACHINE_LEVEL_BACKGROUND_REVOKE = 2 };

/* From this level on, a leader makes commit offers (raft/offer.c). */
enum { MACHINE_LEVEL_OFFERS = 3 };

/* From this level on, the log may hold compressed values (state/keyspace/compressed.h). */
enum { MACHINE_LEVEL_COMPRESSED = 4 };

/* From this level on, the leader reports incidents (incident.h). */
enum { MACHINE_LEVEL_INCIDENTS = 5 };

uint32_t machine_level_max(void);

/* Returns the lowest level at which a known command may be proposed and applied. */
uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command);

#endif

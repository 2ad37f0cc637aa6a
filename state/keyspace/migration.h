/* migration.h: the replicated state of a migration into this cluster (`holdfastctl migrate`).
 *
 * Each run of the command picks a random ID, makes it the current one with a compare-and-swap, and
 * sends it with every change as a fencing token. A run is fenced once another has begun, and all
 * runs are fenced by the cutover. Since the check is part of apply, it also stops a command that
 * was paused or partitioned, and a request that was already in flight.
 *
 * Lifetime: the returned pointer is valid as long as the keyspace.
 * Thread:   the event loop. */
#ifndef STATE_KEYSPACE_MIGRATION_H
#define STATE_KEYSPACE_MIGRATION_H

#include "state/keyspace/keyspace.h"

struct keyspace_migration {
    int64_t id;               /* 0: no migration has begun */
    int64_t cutover_revision; /* 0: it has not cut over */
    int64_t revision;         /* after its last step */
};

const struct keyspace_migration *keyspace_migration(const struct keyspace *ks);

/* Whether no client has changed a key since the last step of a migration. */
bool keyspace_is_migrating(const struct keyspace *ks);

#endif

/* rejoin.h: a member with --standby-of that has lost its disk returns to its cluster. So does
 * one that was restored too late, and has given up that data (server/cluster/conflict.c).
 *
 * Such a member starts as a standby, because an empty directory does not tell it whether its
 * cluster has been superseded or lost. It gives up its copy only if a member that has a leader
 * dials it, expects another disk at this address, and is in the epoch that a fresh scan of the
 * repository shows as current. A superseded cluster fails the last test even if it does not know
 * yet, and a promotion expects no particular disk of the standbys that it still waits for.
 *
 * It then restarts as a blank member under the ID that was dialled. That member cannot vote (I7a),
 * and is replaced like any other (server/cluster/blank.h). If its cluster goes away first, it
 * restarts, which makes it a standby again (server/daemon/startup.c). Each round trip thus takes a
 * leader that appears and then stays away.
 *
 * The copy is deleted to make room for the leader's snapshot, if its last entry is of the cluster's
 * epoch: a standby gets only committed entries, so the cluster has them all. Any other copy is set
 * aside.
 *
 * Owner:    the role manager has a rejoin_wait in place. The standby needs no state of its own.
 * Thread:   the loop's. */
#ifndef SERVER_STANDBY_REJOIN_H
#define SERVER_STANDBY_REJOIN_H

#include "server/standby/role.h"

struct standby;

/* Call while no job of the standby is running. Returns true if it has started a scan of the
 * repository, or is about to rejoin. */
bool rejoin_turn(struct standby *s, uint64_t now_ms);

struct rejoin_wait {
    uint64_t leader_ms; /* when the blank member was opened, or last knew of a leader */
};

/* Returns true once the member is no longer blank. */
bool rejoin_wait_turn_end(struct rejoin_wait *w, const struct role_config *config, uint64_t now_ms);

#endif

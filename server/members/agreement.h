/* agreement.h: determines which member has diverged, from the leader's comparisons of state hashes.
 *
 * A hash covers all earlier changes. A member that agrees at one index therefore agreed at all
 * earlier ones, and a member that has diverged never agrees again.
 *
 * Pure functions.
 *
 * Owner:    the leader, for a term or longer; zero-initialised.
 * Bounds:   RAFT_MEMBERS_MAX members; when full, the oldest record is dropped.
 * Thread:   any. */
#ifndef SERVER_MEMBERS_AGREEMENT_H
#define SERVER_MEMBERS_AGREEMENT_H

#include "server/members/membership.h"

struct agreement {
    struct {
        uint64_t member;
        uint64_t index; /* index at which the member last agreed, or first differed */
        bool differs;
    } items[RAFT_MEMBERS_MAX];
    uint32_t count;
};

/* Records whether another member's hash at this index differs from the leader's. */
void agreement_record(struct agreement *a, uint64_t member, uint64_t index, bool differs);

/* Returns a member that a majority of the voters contradicts, which may be `self`, the leader.
 * Returns 0 if there is none or it cannot be determined yet. */
uint64_t agreement_diverged_member(const struct agreement *a, const struct membership *m,
                                   uint64_t self);

#endif

/* agreement.h: what one member has learnt by comparing its state hash with the others'.
 *
 * A hash covers all earlier changes. A member that agrees at one index therefore agreed at all
 * earlier ones, and a member that has diverged agrees again only if its state was replaced.
 *
 * Pure functions. Those that count a majority assume that the owner is a voter.
 *
 * Owner:    a member, across terms; zero-initialised.
 * Bounds:   RAFT_MEMBERS_MAX members; when full, the oldest record is dropped.
 * Thread:   any. */
#ifndef STATE_MEMBERS_AGREEMENT_H
#define STATE_MEMBERS_AGREEMENT_H

#include "state/members/membership.h"

struct agreement_item {
    uint64_t member;
    uint64_t index; /* index at which the member last agreed, or first differed */
    bool differs;
};

struct agreement {
    struct agreement_item items[RAFT_MEMBERS_MAX];
    uint32_t count;
};

/* Records whether another member's hash at this index differs from ours. */
void agreement_record(struct agreement *a, uint64_t member, uint64_t index, bool differs);

/* Returns a member's record. Its index is 0 if there is none. */
struct agreement_item agreement_of(const struct agreement *a, uint64_t member);

/* Drops a member's record. */
void agreement_forget(struct agreement *a, uint64_t member);

/* Drops the records of the members that first differed at or before this index. */
void agreement_settle(struct agreement *a, uint64_t index);

/* Returns the highest index at which a majority of the voters has our hash, or 0. A sole voter's
 * own hash proves nothing, so at least one other voter must have it. */
uint64_t agreement_index(const struct agreement *a, const struct membership *m);

/* Returns a member that a majority of the voters contradicts, which may be `self`. Returns 0 if
 * there is none or it cannot be determined yet. */
uint64_t agreement_diverged_member(const struct agreement *a, const struct membership *m,
                                   uint64_t self);

#endif

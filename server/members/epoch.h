/* epoch.h: ensures that a new history never reuses the terms of the one that it forks from.
 *
 * Terms are unique only among members that vote together. A cluster that starts without the old
 * members (force.c) does not need their votes, and they may still be running, so both could use the
 * next term:
 *   1. The old cluster is partitioned at term 5; a standby is promoted at its last entry, 100.
 *   2. Both elect a leader in term 6, and each appends a different entry 101 in term 6.
 *   3. Compared by index and term (Raft §5.3), the two logs appear identical.
 *
 * A new or restored cluster therefore starts a new epoch: it jumps to a term that the old members
 * will not reach. The entries then show where the history forks.
 *
 * Two restores or forced restarts from the same point can still share an epoch. A standby
 * distinguishes those by their timelines (server/backup/standby/lineage.h). */
#ifndef SERVER_MEMBERS_EPOCH_H
#define SERVER_MEMBERS_EPOCH_H

#include <stdbool.h>
#include <stdint.h>

/* More elections than a cluster holds in years. */
#define EPOCH_TERMS ((uint64_t)1000000)

static inline uint64_t epoch_of(uint64_t term)
{
    return term / EPOCH_TERMS;
}

/* Returns the first term of the epoch after that of `term`. */
static inline uint64_t epoch_next(uint64_t term)
{
    return (epoch_of(term) + 1) * EPOCH_TERMS;
}

/* Two clusters may fork from the same parent without knowing of each other, e.g. a standby promoted
 * without the archive and a member started with --force-new-cluster. Their epochs therefore depend
 * on their initial member. */
#define EPOCH_STRIDE ((uint64_t)1000000)

/* Multiples of EPOCH_STRIDE are reserved for clusters that won a promotion claim before they
 * started (server/backup/archiver/claim.h). Every entry of such a cluster thus records the claim,
 * and write access to the repository is not enough to undo it. */
static inline bool epoch_is_claimed(uint64_t term)
{
    return epoch_of(term) > 0 && epoch_of(term) % EPOCH_STRIDE == 0;
}

static inline uint64_t epoch_next_claimed(uint64_t term)
{
    return (epoch_of(term) / EPOCH_STRIDE + 1) * EPOCH_STRIDE * EPOCH_TERMS;
}

/* Whether the promotion at `term` prevails over the one at `other`, regardless of the repository's
 * contents. */
static inline bool epoch_supersedes(uint64_t term, uint64_t other)
{
    return epoch_is_claimed(term) && epoch_of(term) > epoch_of(other);
}

static inline uint64_t epoch_unilateral(uint64_t term, uint64_t initial_member)
{
    uint64_t first = (epoch_of(term) + 1 + initial_member % EPOCH_STRIDE) * EPOCH_TERMS;
    return epoch_is_claimed(first) ? epoch_next(first) : first;
}

/* Returns a term above any epoch_unilateral, for a cluster that others know about. */
static inline uint64_t epoch_coordinated(uint64_t term)
{
    return epoch_next_claimed(epoch_next_claimed(term));
}

#endif

/* era.h: ensures that a new history never reuses the terms of the one that it forks from.
 *
 * Terms are unique only among members that vote together. A cluster that starts without the old
 * members (force.c) does not need their votes, and they may still be running, so both could use the
 * next term:
 *   1. The old cluster is partitioned at term 5; a standby is promoted at its last entry, 100.
 *   2. Both elect a leader in term 6, and each appends a different entry 101 in term 6.
 *   3. Compared by index and term (Raft §5.3), the two logs appear identical.
 *
 * A new or restored cluster therefore starts a new era: it jumps to a term that the old members
 * will not reach. The entries then show where the history forks.
 *
 * Two restores or forced restarts from the same point can still share an era. A standby
 * distinguishes those by their timelines (server/backup/standby/lineage.h). */
#ifndef SERVER_MEMBERS_ERA_H
#define SERVER_MEMBERS_ERA_H

#include <stdbool.h>
#include <stdint.h>

/* More elections than a cluster holds in years. */
#define ERA_TERMS ((uint64_t)1000000)

static inline uint64_t era_of(uint64_t term)
{
    return term / ERA_TERMS;
}

/* Returns the first term of the era after that of `term`. */
static inline uint64_t era_next(uint64_t term)
{
    return (era_of(term) + 1) * ERA_TERMS;
}

/* Two clusters may fork from the same parent without knowing of each other, e.g. a standby promoted
 * without the archive and a member started with --force-new-cluster. Their eras therefore depend on
 * their initial member. */
#define ERA_STRIDE ((uint64_t)1000000)

/* Multiples of ERA_STRIDE are reserved for clusters that won a promotion claim before they started
 * (server/backup/archiver/claim.h). Every entry of such a cluster thus records the claim, and write
 * access to the repository is not enough to undo it. */
static inline bool era_is_claimed(uint64_t term)
{
    return era_of(term) > 0 && era_of(term) % ERA_STRIDE == 0;
}

static inline uint64_t era_next_claimed(uint64_t term)
{
    return (era_of(term) / ERA_STRIDE + 1) * ERA_STRIDE * ERA_TERMS;
}

/* Whether the promotion at `term` prevails over the one at `other`, regardless of the repository's
 * contents. */
static inline bool era_supersedes(uint64_t term, uint64_t other)
{
    return era_is_claimed(term) && era_of(term) > era_of(other);
}

static inline uint64_t era_unilateral(uint64_t term, uint64_t initial_member)
{
    uint64_t first = (era_of(term) + 1 + initial_member % ERA_STRIDE) * ERA_TERMS;
    return era_is_claimed(first) ? era_next(first) : first;
}

/* Returns a term above any era_unilateral, for a cluster that others know about. */
static inline uint64_t era_coordinated(uint64_t term)
{
    return era_next_claimed(era_next_claimed(term));
}

#endif

/* era.h: a new history never reuses the terms of the one that it forks from.
 *
 * Terms are unique among members that vote with each other. A cluster that begins without the old
 * members (force.c) has no vote of theirs, and they may still run. So both could use the next term:
 *   1. the old cluster is at term 5, and is cut off; a standby takes over from its last entry, 100
 *   2. both elect a leader in term 6, and each has its own entry 101 of term 6
 *   3. whoever compares the two logs by index and term (Raft §5.3) takes them for the same.
 * So a new cluster begins an era, and so does a restored one: it jumps to a term that the old
 * members do not reach. The entries then show where a history forks off.
 *
 * Two restores or forced restarts from the same point can still share an era. A standby tells those
 * apart by their timelines (server/backup/standby/lineage.h). */
#ifndef SERVER_REPLICA_ERA_H
#define SERVER_REPLICA_ERA_H

#include <stdbool.h>
#include <stdint.h>

/* More elections than a cluster holds in years. */
#define ERA_TERMS ((uint64_t)1000000)

static inline uint64_t era_of(uint64_t term)
{
    return term / ERA_TERMS;
}

/* The first term of the era behind that of `term`. */
static inline uint64_t era_next(uint64_t term)
{
    return (era_of(term) + 1) * ERA_TERMS;
}

/* Two clusters may go on from the same one, and not hear of each other until later: a standby that
 * is promoted without the archive, and a member with --force-new-cluster. So their eras depend on
 * who founds them. */
#define ERAS_APART ((uint64_t)1000000)

/* Multiples of ERAS_APART are reserved for clusters that won a claim before they began
 * (server/backup/archiver/claim.h). Every entry of such a cluster thus records that, and nobody who
 * can write to the repository can take it back. */
static inline bool era_is_claimed(uint64_t term)
{
    return era_of(term) > 0 && era_of(term) % ERAS_APART == 0;
}

static inline uint64_t era_next_claimed(uint64_t term)
{
    return (era_of(term) / ERAS_APART + 1) * ERAS_APART * ERA_TERMS;
}

/* Whether the promotion with the first term prevails over the one with the second, whatever the
 * repository says. */
static inline bool era_overrules(uint64_t term, uint64_t other)
{
    return era_is_claimed(term) && era_of(term) > era_of(other);
}

static inline uint64_t era_alone(uint64_t term, uint64_t initial_member)
{
    uint64_t first = (era_of(term) + 1 + initial_member % ERAS_APART) * ERA_TERMS;
    return era_is_claimed(first) ? era_next(first) : first;
}

/* After all of those: for a cluster that others know of. */
static inline uint64_t era_agreed(uint64_t term)
{
    return era_next_claimed(era_next_claimed(term));
}

#endif

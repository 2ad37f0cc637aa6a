/* epoch.h: ensures that a new cluster never reuses the terms of the one that it forks from.
 *
 * Terms are unique only among members that vote together. A cluster that starts without the old
 * members (force.c) does not need their votes, and they may still be running, so both could use the
 * next term:
 *   1. The old cluster is partitioned at term 5; a standby is promoted at its last entry, 100.
 *   2. Both elect a leader in term 6, and each appends a different entry 101 in term 6.
 *   3. Compared by index and term (Raft §5.3), the two logs appear identical.
 *
 * A restored, promoted or forced cluster therefore starts a new epoch: it jumps to a term that the
 * old members will not reach. The jump is random, so that two clusters that fork from the same
 * point get different epochs, except with a probability of one in a million. Within a history
 * (state/machine/lineage.h), a term and an index thus identify an entry.
 *
 * Old copies of a cluster's data directories stay in its epoch, and would reuse its terms too. A
 * cluster that has restarted, and cannot check the archive for that, therefore skips some terms
 * before it serves clients (server/archiver/chain.c). That jump is random too, because both
 * copies may make it. */
#ifndef STATE_MEMBERS_EPOCH_H
#define STATE_MEMBERS_EPOCH_H

#include "raft/types.h"

/* More elections than a cluster holds in years. */
#define EPOCH_TERMS ((uint64_t)1000000)

/* The number of epochs among which a new cluster chooses. */
#define EPOCH_STRIDE ((uint64_t)1000000)

/* The shortest skip: more elections than a cluster holds between two of its backups. */
#define EPOCH_SKIP_MIN ((uint64_t)128)

static inline uint64_t epoch_of(uint64_t term)
{
    return term / EPOCH_TERMS;
}

static inline uint64_t epoch_first_term(uint64_t epoch)
{
    return epoch * EPOCH_TERMS;
}

/* Returns the first term of one of the EPOCH_STRIDE epochs after that of `term`. */
static inline uint64_t epoch_after(uint64_t term, uint64_t random)
{
    return epoch_first_term(epoch_of(term) + 1 + random % EPOCH_STRIDE);
}

/* Likewise, but later than any result of epoch_after. */
static inline uint64_t epoch_far_after(uint64_t term, uint64_t random)
{
    return epoch_after(term + epoch_first_term(EPOCH_STRIDE), random);
}

/* Returns how many terms are left for skips. The second half of an epoch is left for elections. */
static inline uint64_t epoch_skippable(uint64_t term)
{
    return term % EPOCH_TERMS < EPOCH_TERMS / 2 ? EPOCH_TERMS / 2 - term % EPOCH_TERMS : 0;
}

/* Returns the term to skip to, which is in the same epoch if epoch_skippable(term) > 0. The range
 * is a fraction of what is left, so that the first skips of two copies coincide only once in about
 * 8,000 times, and an epoch still lasts for some 400 skips. */
static inline uint64_t epoch_skip(uint64_t term, uint64_t random)
{
    return term + EPOCH_SKIP_MIN + random % (EPOCH_SKIP_MIN + epoch_skippable(term) / 64);
}

/* Whether a log has diverged from an archive of the same epoch that ends at `end`. `term` is that
 * of the log's entry at that index, or of its last one if it ends earlier; 0: unknown. An entry
 * with a lower term may merely have been replaced, unless `is_committed` says that the log is
 * committed up to that index. */
static inline bool epoch_log_contradicts(struct raft_pos end, uint64_t term, bool is_committed)
{
    return term != 0 && end.term != 0 && epoch_of(term) == epoch_of(end.term) &&
           (term > end.term || (term < end.term && is_committed));
}

#endif

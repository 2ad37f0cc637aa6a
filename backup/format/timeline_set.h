/* timeline_set.h: all timelines of a cluster, including those with number 0, and which of their
 * entries the current timeline lacks.
 *
 * An epoch has a single committed log, even if several timelines hold parts of it, so the questions
 * here are about epochs.
 *
 * Owner:    the caller; call timeline_set_done even after a failure.
 * Thread:   that of the repository handle; blocking.
 * Bounds:   TIMELINE_SET_MAX records; more are an error, so that none is ignored silently.
 * Errors:   false, with a message in `error`. */
#ifndef BACKUP_FORMAT_TIMELINE_SET_H
#define BACKUP_FORMAT_TIMELINE_SET_H

#include "backup/format/fetch.h"
#include "base/error.h"

enum { TIMELINE_SET_MAX = 4096 };

struct timeline_set {
    struct timeline_record *items; /* by begin_index; each with the number of its last record */
    size_t count;
    struct timeline_record current; /* the highest valid record; number 0: none */
    struct error damaged;           /* why a timeline was skipped; unset: none was */
    uint32_t missing_number;        /* the highest that the chain skips; 0: it is complete */
};

bool timeline_set_read(struct timeline_set *set, struct repository *r, uint64_t cluster_id,
                       struct error *error) MUST_USE;
/* Omits the numbered timelines that are much older than `number`, so that the cost does not grow
 * with the cluster's age (A1). The result is good for questions about that timeline's epoch. */
bool timeline_set_read_since(struct timeline_set *set, struct repository *r, uint64_t cluster_id,
                             uint32_t number, struct error *error) MUST_USE;
void timeline_set_done(struct timeline_set *set);

/* Returns NULL if the set does not have it. */
const struct timeline_record *timeline_set_parent(const struct timeline_set *set,
                                                  const struct timeline_record *timeline);

/* Sets *ret_term to that of an entry in a timeline's own log, or to 0 if that is missing or
 * damaged. Needs the keys that decrypt it. */
bool timeline_term_find(struct repository *r, const struct timeline_id *id, uint64_t index,
                        uint64_t *ret_term, struct error *error) MUST_USE;

/* Moves the fork of each timeline that began with a divergence to the last entry that it really
 * shares with its parent. Reads both logs, so it needs the keys that decrypt them. */
void timeline_set_locate_divergences(struct timeline_set *set, struct repository *r);

static inline bool timeline_has_same_epoch(const struct timeline_record *a,
                                           const struct timeline_record *b)
{
    return a->history == b->history && a->epoch == b->epoch;
}

/* Where an epoch's log leaves the current timeline. */
struct timeline_fork {
    struct raft_pos pos; /* its entries after this one are lost; term 0: unknown */
    /* The ancestor of the current timeline that superseded it there, borrowed from the set. NULL:
     * the epoch is no ancestor, and `pos` is where it began. */
    const struct timeline_record *successor;
};

/* Finds that place for the epoch of `timeline`, which is not the current epoch. */
struct timeline_fork timeline_set_fork(const struct timeline_set *set,
                                       const struct timeline_record *timeline);

/* Whether the repository has every committed entry up to `last`, or a base backup that includes
 * them. False if that cannot be established. */
bool timeline_set_holds(const struct timeline_set *set, struct repository *r, uint64_t history,
                        struct raft_pos last);

#endif

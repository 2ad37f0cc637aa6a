/* prune_ended.h: applies the retention policy to the timelines that a switchover has ended.
 *
 * The policy covers the current timeline and its ancestors as one history. An ancestor is left
 * alone until the window has passed it. It then keeps its restore points, its share of the daily,
 * weekly and monthly base backups, and the way to its fork. That goes last, once nothing else is
 * kept and no child needs it. Records and log tails are never removed.
 *
 * Only a timeline that provably holds no lost writes expires: it has one child, which is a
 * promotion, and a replay shows that a switchover had fenced it before the fork. That is checked
 * before each removal, since a note in the repository would not be signed.
 *
 * 1.0.0-rc.2 promised to keep all timelines, so its archives need the operator's consent.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   reads every timeline record (timeline_set.h), and the manifests of those that may
 * expire. Errors:   false, with a message in `error`. Anything already removed was not needed. */
#ifndef BACKUP_RESTORE_PRUNE_ENDED_H
#define BACKUP_RESTORE_PRUNE_ENDED_H

#include "backup/restore/prune.h"

enum ending { ENDING_SWITCHOVER, ENDING_OTHER, ENDING_UNKNOWN };

/* Whether ended timelines expire. An explicit choice is recorded for later runs. */
enum expiry { EXPIRY_AS_RECORDED, EXPIRY_ON, EXPIRY_OFF };

struct prune_ended_options {
    const struct prune_options *current; /* of the run on the current timeline */
    enum expiry expiry;
    /* Replays a timeline to tell how it ended. Sets `why` for ENDING_UNKNOWN. It may replace the
     * content of current->catalog. */
    enum ending (*ending_find)(void *owner, const struct timeline_record *timeline,
                               uint64_t fork_index, struct error *why);
    void *owner;
};

struct prune_ended_result {
    size_t timelines_pruned;  /* of which anything was removed */
    size_t timelines_waiting; /* ended by a promotion, in an archive without the consent */
    struct error skipped;     /* why a timeline that may have expired was kept; unset: none was */
};

/* Call after prune_run on the current timeline. Adds what it removes to that run's result. */
bool prune_ended_run(const struct prune_ended_options *options, struct prune_result *total,
                     struct prune_ended_result *ret_result, struct error *error) MUST_USE;

/* Whether a timeline's data up to its fork has been removed in this way, so that it had no lost
 * writes. Its fenced cluster may have noticed the removal, and stored a later base backup. */
bool prune_ended_has_expired(struct repository *r, const struct timeline_id *timeline,
                             uint64_t fork_index);

#endif

/* prune.h: removes the objects of a timeline that the retention policy does not keep
 * (backup/format/retention.h).
 *
 * Nothing is removed because of another object unless that object's whole content was verified,
 * signature and body, and shown to replace it. Here, that is a base backup (verify_base).
 * The signature of an encrypted body is inside the encryption, so the
 * repository's keys must be able to decrypt.
 *
 * The manifest of a base backup is removed before its files, so a concurrent restore finds either
 * all of it or nothing. An interrupted run leaves orphaned files, which the next run removes.
 *
 * Any node may prune, without a lock. The policy is recorded before anything is removed, and binds
 * other pruners and later timelines. A base backup must be old enough by the clocks of the cluster,
 * of the pruner and of the store. The window of a superseded timeline ends where it was superseded.
 * The last base backup before that fork and the log up to it always stay, since the child's log
 * continues them. Only prune_ended.h removes those.
 *
 * Each run records how far it has got, and the next one lists the log and the heartbeats only from
 * there (A1). It starts over if what keeps older log has changed, such as the restore points.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Errors:   false, with a message in `error`. Anything already removed was not needed. */
#ifndef BACKUP_RESTORE_PRUNE_H
#define BACKUP_RESTORE_PRUNE_H

#include "backup/format/catalog.h"
#include "backup/format/restore_point.h"
#include "backup/format/retention.h"
#include "backup/restore/worker_pool.h"
#include "base/error.h"

struct prune_options {
    struct catalog *catalog;        /* is extended as needed */
    struct worker_pool worker_pool; /* of the catalog's repository */
    struct retention_rules rules;
    /* For each of these rules, a recorded one that keeps more takes precedence. The record is not
     * signed, so it never causes more to be removed. */
    struct {
        bool window, days, weeks, months;
    } is_default;
    struct retention_rules first_rules; /* the policy to assume if none is recorded */
    uint64_t now_ms; /* local time, so that a future timestamp cannot make everything look old */
    bool is_dry;     /* only count */
    bool only_counts; /* with is_dry: verify nothing either */
    bool is_forced;   /* accept rules that keep less; ignore the store's clock and earlier runs */
    void (*progress)(void *owner, const char *what, uint64_t bytes, uint64_t total); /* or NULL */
    void *owner;
};

/* The policy as a run has applied it. */
struct prune_applied {
    struct retention_rules rules; /* with any extension for an incident */
    uint64_t end_ms;              /* of the window */
    uint64_t stored_end_ms;       /* by the store's clock; 0: unknown or ignored */
};

struct prune_result {
    struct prune_applied applied;
    size_t bases_kept;
    size_t bases_removed;
    size_t objects_removed;
    uint64_t bytes_removed;
    size_t objects_locked;   /* expired, but still protected by object lock */
    uint64_t since_ms;       /* start of the recovery window */
    bool is_held;            /* the window was extended for an open incident */
    bool has_clock_conflict; /* more was kept, because the store's clock differs by over a day */
};

/* Whether the repository refuses removals. Finds out by removing an object that does not exist. */
bool prune_is_denied(const struct catalog *catalog);

bool prune_run(const struct prune_options *options, struct prune_result *ret_result,
               struct error *error) MUST_USE;

#endif

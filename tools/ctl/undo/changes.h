/* changes.h: reads the history for a plan, from the cluster itself or from the archive.
 *
 * The cluster is quicker and needs no backup keys, but only the archive records users, exact times,
 * requests and compacted revisions. Either way, all keys are read, because a transaction may reach
 * beyond the prefix.
 *
 * No revision has to outlast a step. Whenever the cluster has compacted the next one, the history
 * continues from the archive, until the rest is in the cluster.
 *
 * Thread: main; blocking. Errors: false, rather than an incomplete history. */
#ifndef TOOLS_CTL_UNDO_CHANGES_H
#define TOOLS_CTL_UNDO_CHANGES_H

#include "state/machine/repair.h"
#include "tools/ctl/cli/run.h"
#include "tools/ctl/undo/plan.h"

/* Unix times that stand in for the first and last revision of a plan's only scope; 0: that revision
 * is set. */
struct undo_period {
    uint64_t since_ms;
    uint64_t until_ms;
};

/* Receives each change in the archive, from undo_history.observed_ms on at least. */
typedef void undo_observe_fn(void *owner, const struct undo_event *event, uint64_t wall_ms);

/* The caller sets the fields up to `owner`, which are borrowed, and zeroes the rest. */
struct undo_history {
    struct ctl *ctl;
    struct client *client;
    struct undo_plan *plan;
    undo_observe_fn *observe; /* may be NULL */
    uint64_t observed_ms;
    void *owner;
    bool may_lack_marks;    /* the cluster has forgotten some repairs within the selection */
    struct repairs repairs; /* that it knows */
};

bool undo_has_archive(const struct ctl *ctl);

/* Adds the changes up to now, and sets both revisions of each scope. A scope with a user needs the
 * archive. */
bool undo_changes_read(struct undo_history *h, struct undo_period period,
                       struct ctl_error *ret_error) MUST_USE;

/* Replaces the plan's history with that of the archive. */
bool undo_changes_read_archive(struct undo_history *h, struct ctl_error *ret_error) MUST_USE;

/* Adds the changes that have been made since. Without an archive, it stops at those that are
 * compacted: the plan has the only copy of the old values by then, and its compares still protect
 * the keys that have changed. */
bool undo_changes_update(struct undo_history *h, struct ctl_error *ret_error) MUST_USE;

/* Returns whether it is UNDO_OK. Otherwise sets the error, unless a callback has done so. */
bool undo_succeeded(enum undo_err err, struct ctl_error *ret_error);

#endif

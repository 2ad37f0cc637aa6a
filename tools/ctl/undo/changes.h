/* changes.h: reads the history for a plan, from the cluster itself or from the archive.
 *
 * The cluster is quicker and needs no backup keys, but only the archive records users, exact times,
 * requests and compacted revisions. Either way, all keys are read, because a transaction may reach
 * beyond the prefix.
 *
 * Thread: main; blocking. Errors: false, rather than an incomplete history. */
#ifndef TOOLS_CTL_UNDO_CHANGES_H
#define TOOLS_CTL_UNDO_CHANGES_H

#include "tools/ctl/cli/run.h"
#include "tools/ctl/undo/plan.h"

/* Unix times that stand in for the first and last revision of a plan's only scope; 0: that revision
 * is set. */
struct undo_period {
    uint64_t since_ms;
    uint64_t until_ms;
};

bool undo_has_archive(const struct ctl *ctl);

/* Adds the changes up to now, and sets both revisions of each scope. A scope with a user needs the
 * archive. */
bool undo_changes_read(struct ctl *ctl, struct client *client, struct undo_period period,
                       struct undo_plan *p, struct ctl_error *ret_error) MUST_USE;

/* Replaces the plan's history with that of the archive. */
bool undo_changes_read_archive(struct ctl *ctl, struct client *client, struct undo_plan *p,
                               struct ctl_error *ret_error) MUST_USE;

/* Adds the changes that have been made since. */
bool undo_changes_update(struct client *client, struct undo_plan *p, struct ctl_error *ret_error)
    MUST_USE;

/* Returns whether it is UNDO_OK. Otherwise sets the error, unless a callback has done so. */
bool undo_succeeded(enum undo_err err, struct ctl_error *ret_error);

#endif

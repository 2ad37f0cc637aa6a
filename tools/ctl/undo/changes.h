/* changes.h: reads the changes for a plan, from the cluster's own history or from the archive.
 *
 * The cluster is quicker and needs no keys, but only the archive records users, exact times and
 * compacted revisions.
 *
 * Thread: main; blocking. Errors: false, rather than an incomplete list. */
#ifndef TOOLS_CTL_UNDO_CHANGES_H
#define TOOLS_CTL_UNDO_CHANGES_H

#include "tools/ctl/undo/plan.h"

/* Unix times that stand in for the scope's first and last revision; 0: that revision is set. */
struct undo_period {
    uint64_t since_ms;
    uint64_t until_ms;
};

bool undo_has_archive(const struct ctl *ctl);

/* Adds the changes up to now, and sets both revisions of the scope. A scope with a user needs the
 * archive. */
bool undo_changes_read(struct ctl *ctl, struct client *client, struct undo_period period,
                       struct undo_plan *p, struct ctl_error *ret_error) MUST_USE;

/* Adds the changes that have been made since. */
bool undo_changes_update(struct client *client, struct undo_plan *p, struct ctl_error *ret_error)
    MUST_USE;

/* Sets the error for a plan that does not fit. Returns false. */
bool undo_too_large(struct ctl_error *ret_error);

#endif

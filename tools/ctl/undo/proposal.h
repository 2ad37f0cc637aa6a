/* proposal.h: turns incidents into a selection, and compares its plan with what they counted.
 *
 * An incident only proposes a prefix, a range of revisions and a user. The plan for those is exact,
 * whereas the incident's count is the detector's estimate, and leaves out some kinds of change.
 *
 * The detector may also miss the edges of a job, such as the leased keys that it deleted last. If
 * the archive shows that the user did nothing but this job, the proposal is widened to all of it.
 *
 * Owner:    the caller (embedded); the incidents are borrowed.
 * Thread:   main; no I/O but printing. */
#ifndef TOOLS_CTL_UNDO_PROPOSAL_H
#define TOOLS_CTL_UNDO_PROPOSAL_H

#include "incident.pb-c.h"
#include "tools/ctl/undo/changes.h"

struct undo_proposal {
    size_t count;
    const Holdfastpb__Incident *incidents[CTL_ARGUMENT_COUNT_MAX];
    struct undo_scope scopes[CTL_ARGUMENT_COUNT_MAX];
    struct undo_job {
        struct undo_scope extent; /* of the user's writes around the incident */
        bool is_shared;           /* the user has other work too */
    } jobs[CTL_ARGUMENT_COUNT_MAX];
};

/* Sets the scopes from the incidents. `by` replaces their users, unless it is empty. */
void undo_proposal_init(struct undo_proposal *p, struct slice by, bool has_archive);

/* Has the history show it what the users did around their incidents, if that may widen a scope. */
void undo_proposal_attach(struct undo_proposal *p, struct undo_history *h);

/* Applies what has been observed. Returns whether a scope has changed. */
bool undo_proposal_widen(struct undo_proposal *p);

/* Explains any difference between the plan and the counts. Returns whether the plan may include
 * other clients' writes: a scope has no user, and requests are pending that were not counted. */
bool undo_proposal_compare(const struct undo_proposal *p, const struct undo_plan *plan, FILE *out);

#endif

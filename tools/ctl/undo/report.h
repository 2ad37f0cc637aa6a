/* report.h: prints the plan and the result of `undo`, as text and as fields of ctl.result.
 *
 * Thread: main. Bounds: the text has 20 lines of each kind, unless it `is_full`. */
#ifndef TOOLS_CTL_UNDO_REPORT_H
#define TOOLS_CTL_UNDO_REPORT_H

#include "tools/ctl/cli/run.h"
#include "tools/ctl/undo/plan.h"

/* Each key counts once, under the last of these that applies to any of its changes. Keys that were
 * only created, and are meant to stay, do not count. */
struct undo_tally {
    size_t same;
    size_t restored;
    size_t pending;
    size_t left;
    size_t total;
    size_t revisions[UNDO_VERDICTS]; /* that have a unit with this verdict */
};

struct undo_tally undo_tally(const struct undo_plan *p);

void undo_report_scopes(const struct ctl *ctl, const struct undo_plan *p);
void undo_report_pending(const struct ctl *ctl, const struct undo_plan *p, bool is_full);

/* Lists the units with this verdict, which is one that leaves them alone, and the remedy. */
void undo_report_left(const struct ctl *ctl, const struct undo_plan *p, enum undo_verdict verdict,
                      bool is_full);

void undo_report_result(const struct ctl *ctl, const struct undo_plan *p, bool is_dry);

#endif

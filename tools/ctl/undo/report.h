/* report.h: prints the plan and the result of `undo`, as text and as fields of ctl.result.
 *
 * Thread: main. Bounds: the text has 20 lines of each kind, unless it `is_full`. */
#ifndef TOOLS_CTL_UNDO_REPORT_H
#define TOOLS_CTL_UNDO_REPORT_H

#include "tools/ctl/cli/run.h"
#include "tools/ctl/undo/plan.h"

/* Each key counts once, under the last of these that applies to any of its changes. A key with a
 * pending change counts as pending as well, even if an older change is left. */
enum undo_fate : uint8_t {
    UNDO_FATE_NONE, /* it was only created, and is meant to stay */
    UNDO_FATE_EXPIRED,
    UNDO_FATE_LOCK,
    UNDO_FATE_SHORT_LIVED, /* the operator has chosen to leave it deleted */
    UNDO_FATE_SAME,
    UNDO_FATE_RESTORED,
    UNDO_FATE_PENDING,
    UNDO_FATE_PENDING_DELETION,
    UNDO_FATE_LEFT,
    UNDO_FATES,
};

struct undo_tally {
    size_t keys[UNDO_FATES];
    size_t pending;                  /* both kinds, with nothing left */
    size_t total;                    /* the keys that should come back: from UNDO_FATE_SAME on */
    size_t revisions[UNDO_VERDICTS]; /* that have a unit with this verdict */
};

struct undo_tally undo_tally(const struct undo_plan *p);

/* Prints each scope as the command that selects exactly that. */
void undo_report_scopes(const struct ctl *ctl, const struct undo_plan *p);

void undo_report_plan(const struct ctl *ctl, const struct undo_plan *p, bool is_full);

/* Lists the units with this verdict, which is one that leaves them alone, and the remedy. */
void undo_report_left(const struct ctl *ctl, const struct undo_plan *p, enum undo_verdict verdict,
                      bool is_full);

void undo_report_result(const struct ctl *ctl, const struct undo_plan *p, bool is_dry);

#endif

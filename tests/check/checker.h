/* checker.h: runs all checks on a recorded history.
 *
 * The revision check (revision.h) runs first, and is complete if every outcome is known. Otherwise
 * a per-key linearizability check (keys.h) follows, which also places the writes of unknown
 * outcome. Checks of watch events and lease expiry times would also belong here.
 *
 * Thread: any. Owner: the caller; no arguments are retained. */
#ifndef TESTS_CHECK_CHECKER_H
#define TESTS_CHECK_CHECKER_H

#include "tests/check/calls.h"

/* Returns CHECK_UNKNOWN if no violation was found but the search for a key exceeded its budget. */
enum check_verdict check_all(const struct check_history *h, int64_t base_revision,
                             const struct check_wgl_budget *budget,
                             struct check_report *ret_report);

#endif

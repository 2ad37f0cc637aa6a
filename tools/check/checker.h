/* checker.h: runs all checks on a recorded history, in one call.
 *
 * It first checks by revisions (revision.h). When every outcome is known, that check is
 * complete. When some outcomes are unknown, it then checks key by key (keys.h), which places
 * unknown writes as well. Checkers of the events that watchers got and of the times when leases
 * ended belong here, too.
 *
 * Thread: any. Owner: nothing is kept. */
#ifndef TOOLS_CHECK_CHECKER_H
#define TOOLS_CHECK_CHECKER_H

#include "tools/check/calls.h"

/* CHECK_UNKNOWN: no violation was found, but the search of a key ran out of its budget. */
enum check_verdict check_judge(const struct check_history *h, int64_t base_revision,
                               const struct check_wgl_budget *budget,
                               struct check_report *ret_report);

#endif

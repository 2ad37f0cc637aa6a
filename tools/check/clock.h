/* clock.h: whether the revisions of all answers come from one clock: it never goes back, and no two
 * writes get the same one. The models judge groups of keys apart, so they cannot see that.
 *
 * Thread: any. Owner: nothing is kept. */
#ifndef TOOLS_CHECK_CLOCK_H
#define TOOLS_CHECK_CLOCK_H

#include "tools/check/calls.h"

/* Whether the call certainly made its revision. A delete may have found nothing. */
bool check_clock_is_moved(const struct check_calls *calls, const struct check_call *c);

/* Fills the report when the verdict is not CHECK_VALID. */
enum check_verdict check_clock(const struct check_calls *calls, struct check_report *report);

#endif

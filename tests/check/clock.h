/* clock.h: checks that all response revisions come from one logical clock, which never goes
 * backwards and gives each write its own revision. The models check groups of keys separately, so
 * they cannot verify this.
 *
 * Thread: any. Owner: the caller; no arguments are retained. */
#ifndef TESTS_CHECK_CLOCK_H
#define TESTS_CHECK_CLOCK_H

#include "tests/check/calls.h"

/* Returns whether the call definitely created its revision. A delete may have been a no-op. */
bool check_clock_advances(const struct check_calls *calls, const struct check_call *c);

/* Fills the report when the verdict is not CHECK_VALID. */
enum check_verdict check_clock(const struct check_calls *calls, struct check_report *report);

#endif

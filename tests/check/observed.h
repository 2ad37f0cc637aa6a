/* observed.h: the set of values that some operation has observed.
 *
 * A write of unknown outcome can be dropped if none of its values was ever observed. In any valid
 * order they were overwritten before being read, so the order remains valid without the write.
 * Otherwise the search would try it at every position, and a few dozen such writes would exhaust
 * the budget.
 *
 * Owner: open .. close. List elements are interned into the calls' values. */
#ifndef TESTS_CHECK_OBSERVED_H
#define TESTS_CHECK_OBSERVED_H

#include "tests/check/calls.h"

struct check_observed {
    bool *values; /* indexed by value ID */
    size_t capacity;
};

/* Returns false if out of memory. */
bool check_observed_open(struct check_observed *s, struct check_calls *c);
void check_observed_close(struct check_observed *s);

/* Returns whether the call can be dropped: its outcome is unknown and it has no observed effect. */
bool check_observed_can_drop(const struct check_observed *s, const struct check_calls *c,
                             const struct check_call *call);

#endif

/* groups.h: partitions transactions into groups that share keys, directly or transitively
 * (union-find). Checking each group separately is far cheaper than checking the whole history.
 *
 * Owner: open .. close; the calls are only read in open. */
#ifndef TESTS_CHECK_GROUPS_H
#define TESTS_CHECK_GROUPS_H

#include "tests/check/calls.h"

struct check_groups {
    uint32_t *parents; /* by key: another key of its group, or itself */
    uint32_t *indexes; /* by key: its index within its group */
    uint32_t key_count_max;
};

/* Returns false if out of memory. */
bool check_groups_open(struct check_groups *g, const struct check_calls *c);
void check_groups_close(struct check_groups *g);

/* Returns the ID of the transaction's group. */
uint32_t check_groups_of(const struct check_groups *g, const struct check_calls *c,
                         const struct check_call *txn);

#endif

/* groups.h: which transactions have to be judged together: those that share a key, directly or by
 * way of others. The groups of a history are judged one by one, which is far less work than all at
 * once.
 *
 * Owner: open .. close; the calls are only read in open. */
#ifndef TOOLS_CHECK_GROUPS_H
#define TOOLS_CHECK_GROUPS_H

#include "tools/check/calls.h"

struct check_groups {
    uint32_t *parents; /* by key: another key of its group, or itself */
    uint32_t *places;  /* by key: its position among those of its group */
    uint32_t key_count_max;
};

/* False: out of memory. */
bool check_groups_open(struct check_groups *g, const struct check_calls *c);
void check_groups_close(struct check_groups *g);

/* The same number for two transactions of one group only. */
uint32_t check_groups_of(const struct check_groups *g, const struct check_calls *c,
                         const struct check_call *txn);

#endif

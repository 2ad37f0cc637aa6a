/* finds.h: which values some operation has found.
 *
 * A write of unknown outcome whose values nobody has found may be left out: in any valid order each
 * of them was replaced before somebody looked, so the order is valid without it. The search would
 * try it at every place, and a history with some tens of them would not be decided.
 *
 * Owner: open .. close; the calls' values gain the elements of lists. */
#ifndef TOOLS_CHECK_FINDS_H
#define TOOLS_CHECK_FINDS_H

#include "tools/check/calls.h"

struct check_finds {
    bool *values; /* by number */
    size_t capacity;
};

/* False: out of memory. */
bool check_finds_open(struct check_finds *s, struct check_calls *c);
void check_finds_close(struct check_finds *s);

/* Whether the call can be left out: it has no known outcome, and changes nothing that matters. */
bool check_finds_is_idle(const struct check_finds *s, const struct check_calls *c,
                         const struct check_call *call);

#endif

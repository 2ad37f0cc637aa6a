/* guests.h: clients of a user whose permission is repeatedly granted and revoked.
 *
 * They read and write keys under GUESTS_PREFIX. The owner marks the periods without permission,
 * from the response to a revocation until it sends the next grant. A read that starts and finishes
 * within such a period must fail. Writes are checked against the changes that the members
 * applied. */
#ifndef TESTS_SIM_GUESTS_H
#define TESTS_SIM_GUESTS_H

#include "tests/sim/host.h"

#define GUESTS_PREFIX "guest/"
#define GUESTS_END    "guest0"
#define GUESTS_USER   "guest"

struct guests;

/* The guests only read unless `may_write` is set. */
struct guests *guests_open(struct sim *sim, uint32_t count, bool may_write);

/* Records that the permission has been revoked, at `revision` or earlier. */
void guests_forbid(struct guests *all, int64_t revision);
/* Records that the permission is about to be granted. It was still revoked at `revision`. */
void guests_allow(struct guests *all, int64_t revision);

/* Returns the lowest number of successful calls of any guest. */
uint64_t guests_min_successes(const struct guests *all);

/* Closes the clients, then calls fn. */
void guests_close(struct guests *all, void (*fn)(void *owner), void *owner);

#endif

/* alert.h: compares incidents with the keys that remain, and decides which are alerts.
 *
 * A scope is all keys, or a marked prefix. When the unresolved incidents of the last two hours have
 * deleted or destroyed more than a quarter of its long-lived keys, the main ones become alerts. The
 * losses are part of the replicated list, so they add up across changes of leader. The keys that
 * remain are counted only after losses, and only until there are clearly enough of them.
 *
 * Owner:    the detector; zeroed at first.
 * Thread:   one at a time; alerts_update reads the store, so not the event loop.
 * Bounds:   a call visits a fixed number of keys, and the next one continues.
 * Errors:   a count that fails starts over. */
#ifndef SERVER_INCIDENT_ALERT_H
#define SERVER_INCIDENT_ALERT_H

#include "base/buffer.h"
#include "server/incident/list.h"
#include "state/keyspace/keyspace.h"

struct alert_scope {
    struct slice prefix;
    uint64_t population; /* long-lived keys before the losses: at least so many */
    uint64_t valid_until_ms;
    bool is_alerting;
    uint64_t counted;     /* by the count in progress, */
    struct buffer resume; /* which continues at this key; empty: there is none */
};

struct alerts {
    size_t count;
    struct alert_scope scopes[INCIDENT_SCOPES];
};

/* Borrows the comma-separated prefixes. Returns false if there are too many, or one is too long. */
bool alerts_init(struct alerts *a, const char *prefixes) MUST_USE;
void alerts_done(struct alerts *a);

/* Makes the next update count again. */
void alerts_invalidate(struct alerts *a);

/* Keys without a lease that were created before the returned revision are long-lived at that time:
 * they are ten minutes old, or a quarter as old as the member's first tick if that is less. */
int64_t alerts_horizon(const struct trail_clock *clock, uint64_t wall_ms);

/* Returns whether a count is still in progress. */
bool alerts_update(struct alerts *a, struct incidents *list, const struct keyspace_read *read,
                   const struct trail_clock *clock, uint64_t wall_ms);

/* Sets the Jaccard similarity of the incidents that lack it, as far as a fixed budget allows. */
void alerts_score(struct incidents *list, const struct keyspace_read *read);

#endif

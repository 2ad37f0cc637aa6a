/* watchers.h: clients that watch keys and check the events that they receive.
 *
 * Each watches a range, from the current or a past revision, and resumes on another member when its
 * stream ends. Events are compared with the applied changes (sim_check_changes): each must arrive
 * exactly once and in order, those of one revision together, and none from before the requested
 * revision. Progress notifications must be accurate, and a stream may end only in a way that etcd's
 * Go client retries (L2). */
#ifndef TESTS_SIM_WATCHERS_H
#define TESTS_SIM_WATCHERS_H

#include "tests/sim/host.h"

#define WATCHERS_QUIET_KEY "quiet"

struct watchers;

struct watchers *watchers_open(struct sim *sim, uint32_t count);

/* Opens one watcher for all keys on this member only, from `revision` (0: the current one). */
struct watchers *watchers_open_at(struct sim *sim, uint32_t node, int64_t revision);

/* Opens two watchers on each of `nodes`, which has one bit per host. They log in themselves and
 * never end their streams (go_stream.h). One watches all keys, and keeps requesting progress and
 * creating and cancelling a second watch. The other watches WATCHERS_QUIET_KEY in silence. */
struct watchers *watchers_open_long_lived(struct sim *sim, uint32_t nodes);

/* Returns true if every watch is established, and has received its events up to this revision. */
bool watchers_have_reached(const struct watchers *all, int64_t revision);

/* Returns true once the watch of watchers_open_at has been created. */
bool watchers_have_begun(const struct watchers *all);

/* Returns true if every watcher has received all of its events. Traces the first that has not. */
bool watchers_are_caught_up(const struct watchers *all);

uint64_t watchers_events(const struct watchers *all); /* total events received */

/* Closes the watchers, then calls fn. */
void watchers_close(struct watchers *all, void (*fn)(void *owner), void *owner);

#endif

/* canary.h: clients that measure how well particular members serve.
 *
 * Each of these members gets one client that writes and one that reads linearizably. Neither moves
 * to another member. The write deletes a key that does not exist, so it passes through the log, but
 * creates no revision that the recorded history would have to explain.
 *
 * Owner: the caller, until canaries_close runs its callback. Thread: the simulator's. */
#ifndef TESTS_SIM_CANARY_H
#define TESTS_SIM_CANARY_H

#include "tests/sim/sim.h"

enum { CANARY_WINDOW = 9 };

enum canary_kind { CANARY_WRITE, CANARY_READ, CANARY_KINDS };

struct canary_status {
    uint64_t ok_us; /* when a request last succeeded, or the canary started */
    uint64_t
        median_us; /* of the last CANARY_WINDOW latencies, retries included; UINT64_MAX: fewer */
    const char *error; /* of the last attempt, or ""; valid until the simulation continues */
};

struct canaries;

/* `nodes` has one bit per host. Each client pauses for up to `pause_ms` between requests. */
struct canaries *canaries_open(struct sim *sim, uint32_t nodes, uint32_t pause_ms,
                               uint32_t timeout_ms);
struct canary_status canaries_status(const struct canaries *all, uint32_t node,
                                     enum canary_kind kind);
void canaries_close(struct canaries *all, void (*fn)(void *owner), void *owner);

#endif

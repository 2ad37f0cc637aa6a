/* auth_workload.h: a simulated operator that enables authentication during a randomized run, then
 * repeatedly grants and revokes the guest user's permission. rbac_clients.h detects any read or
 * write that succeeds without it.
 *
 * All other clients then need a token, which this workload keeps in sim->token.
 *
 * Owner: the caller. Thread: the simulator's. */
#ifndef TESTS_SIM_AUTH_WORKLOAD_H
#define TESTS_SIM_AUTH_WORKLOAD_H

#include "tests/sim/sim.h"

struct auth_workload;

struct auth_workload *auth_workload_open(struct sim *sim);

/* Stops the clients, but keeps the token valid. */
void auth_workload_stop(struct auth_workload *w);
bool auth_workload_is_drained(const struct auth_workload *w);

void auth_workload_close(struct auth_workload *w, void (*fn)(void *owner), void *owner);

#endif

/* auth_workload.h: an operator who turns users on in a random run, and then gives a guest's
 * permission and takes it away, again and again. guests.h finds whoever reads or writes without it.
 *
 * All other clients then need a token, which the warden keeps in sim->token.
 *
 * Owner: the caller. Thread: the world's. */
#ifndef TESTS_SIM_AUTH_WORKLOAD_H
#define TESTS_SIM_AUTH_WORKLOAD_H

#include "tests/sim/sim.h"

struct auth_workload;

/* `may_write`: the guests may. Then some revisions are not explained by any client's history. */
struct auth_workload *auth_workload_open(struct sim *sim, bool may_write);

/* The guests end. The token stays good. */
void auth_workload_stop(struct auth_workload *w);
bool auth_workload_is_drained(const struct auth_workload *w);

void auth_workload_close(struct auth_workload *w, void (*fn)(void *owner), void *owner);

#endif

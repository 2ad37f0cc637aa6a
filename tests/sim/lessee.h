/* lessee.h: clients that hold leases. Each grants a lease, optionally attaches a key, renews the
 * lease for a while, and then stops. Some revoke their lease just as it expires, and grant the same
 * ID again. Two properties are checked: a lease never expires before the last deadline that was
 * promised, and eventually all leases and their keys are gone.
 *
 * Each request goes to a random member, through its internal interface (server/lease/rpc.h). */
#ifndef TESTS_SIM_LESSEE_H
#define TESTS_SIM_LESSEE_H

#include "tests/sim/sim.h"

struct sim_lessees;

struct sim_lessees *sim_lessees_new(struct sim *sim);
void sim_lessees_free(struct sim_lessees *all); /* accepts NULL; no request may be in flight */

struct node_window;

/* Called with a command's payload when the first member has applied it. */
void sim_lessees_on_command(struct sim_lessees *all, const struct node_window *node, uint64_t index,
                            struct slice payload);

/* Called when a new cluster continues the log after `index`. A grant that is lost in the fork
 * promises nothing there: a lease with the same ID is an earlier one. */
void sim_lessees_on_fork(struct sim_lessees *all, uint64_t index);

/* Returns true if the clients attach keys, as they do in one run in four. This creates revisions
 * that no recorded history explains. */
bool sim_lessees_have_keys(const struct sim_lessees *all);

/* Stops granting and renewing leases. */
void sim_lessees_stop(struct sim_lessees *all);

/* Returns true if no serving member has any lease left. */
bool sim_lessees_are_gone(const struct sim_lessees *all);

#endif

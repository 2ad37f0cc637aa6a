/* lease_clients.h: clients that hold leases. Each grants a lease, optionally attaches a key, renews
 * the lease for a while, and then stops. Some revoke their lease just as it expires, and grant the
 * same ID again. Two properties are checked: a lease never expires before the last deadline that
 * was promised, and eventually all leases and their keys are gone.
 *
 * Each request goes to a random member, through its internal interface (server/lease/rpc.h). */
#ifndef TESTS_SIM_LEASE_CLIENTS_H
#define TESTS_SIM_LEASE_CLIENTS_H

#include "tests/sim/sim.h"

#define LEASE_KEY_PREFIX "~lease/"

struct lease_clients;

struct lease_clients *lease_clients_new(struct sim *sim);
void lease_clients_free(struct lease_clients *all); /* accepts NULL; no request may be in flight */

struct node_debug_state;

/* Called with a command's log entry when the first member has applied it and all entries before it.
 * If the entry overtakes a background delete, that is after its response (lease_promise.h). */
void lease_clients_on_command(struct lease_clients *all, const struct node_debug_state *node,
                              struct slice entry);

/* Called when a new cluster continues the log after `index`. A grant that is lost in the fork
 * promises nothing there: a lease with the same ID is an earlier one. */
void lease_clients_on_fork(struct lease_clients *all, uint64_t index);

/* Makes the clients attach keys, as they otherwise do in one run in four. */
void lease_clients_attach_keys(struct lease_clients *all);

/* Stops granting and renewing leases. */
void lease_clients_stop(struct lease_clients *all);

/* Returns true if no serving member has any lease left. */
bool lease_clients_have_no_leases(const struct lease_clients *all);

#endif

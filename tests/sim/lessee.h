/* lessee.h: clients that hold leases. They grant a lease, some attach a key, they renew it for a
 * while, and then stop. Some end their lease in the moment when it expires, and grant its ID again.
 * Two things are checked: a lease never ends before the time that was promised last; and in the end
 * all leases are gone, with their keys.
 *
 * They use the members' own interface (server/lease/rpc.h), a random member each time. */
#ifndef TESTS_SIM_LESSEE_H
#define TESTS_SIM_LESSEE_H

#include "tests/sim/sim.h"

struct sim_lessees;

struct sim_lessees *sim_lessees_new(struct sim *sim);
void sim_lessees_free(struct sim_lessees *all); /* NULL is fine; nothing may be under way */

struct node_window;

/* Gets the payload of a command when the first member has just applied it. */
void sim_lessees_on_command(struct sim_lessees *all, const struct node_window *node, uint64_t index,
                            struct slice payload);

/* Another cluster goes on behind this index. A grant that is lost so promises nothing there: a
 * lease with its id is an earlier one. */
void sim_lessees_on_fork(struct sim_lessees *all, uint64_t index);

/* They attach keys in one run of four. Then some revisions are not explained by any client's
 * history. */
bool sim_lessees_have_keys(const struct sim_lessees *all);

/* Stops granting and renewing leases. */
void sim_lessees_stop(struct sim_lessees *all);

/* Whether all leases have ended, on all members that serve. */
bool sim_lessees_are_gone(const struct sim_lessees *all);

#endif

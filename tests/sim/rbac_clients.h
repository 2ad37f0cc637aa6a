/* rbac_clients.h: clients of a user whose permission is repeatedly granted and revoked.
 *
 * They read and write keys under GUEST_PREFIX. The owner marks the periods without permission,
 * from the response to a revocation until it sends the next grant. A read that starts and finishes
 * within such a period must fail. Writes are checked against the changes that the members
 * applied. */
#ifndef TESTS_SIM_RBAC_CLIENTS_H
#define TESTS_SIM_RBAC_CLIENTS_H

#include "tests/sim/host.h"

#define GUEST_PREFIX "guest/"
#define GUEST_END    "guest0"
#define GUEST_USER   "guest"

struct rbac_clients;

struct rbac_clients *rbac_clients_open(struct sim *sim, uint32_t count);

/* Records that the permission has been revoked, at `revision` or earlier. */
void rbac_clients_on_revoke(struct rbac_clients *all, int64_t revision);
/* Records that the permission is about to be granted. It was still revoked at `revision`. */
void rbac_clients_on_grant(struct rbac_clients *all, int64_t revision);

/* Returns the lowest number of successful calls of any client. */
uint64_t rbac_clients_min_successes(const struct rbac_clients *all);

/* Closes the clients, then calls fn. */
void rbac_clients_close(struct rbac_clients *all, void (*fn)(void *owner), void *owner);

#endif

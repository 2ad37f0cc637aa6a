/* lease_holders.h: clients that keep leases alive as etcd's Go client does, and must not lose them
 * (L2).
 *
 * Each renews a few leases over one stream to one member. A renewal is due a third of the TTL after
 * the last response, and is repeated every 500 ms. A stream that ends is reopened, whatever its
 * status. The run fails if a lease has expired, or if the Go client would give it up, which it does
 * after a whole TTL without a response. */
#ifndef TESTS_SIM_LEASE_HOLDERS_H
#define TESTS_SIM_LEASE_HOLDERS_H

#include "tests/sim/sim.h"

struct lease_holders;

/* Opens a client on each of `nodes`, which has one bit per host. */
struct lease_holders *lease_holders_open(struct sim *sim, uint32_t nodes, uint32_t ttl_s);

/* Returns the shortest TTL that outlasts an outage of this length. */
uint32_t lease_holders_ttl_s(uint64_t outage_us);

/* Returns true if every lease has been renewed since then. */
bool lease_holders_have_renewed(const struct lease_holders *all, uint64_t since_us);

/* Closes the clients, then calls fn. The leases are left to expire. */
void lease_holders_close(struct lease_holders *all, void (*fn)(void *owner), void *owner);

#endif

/* expiry.h: the lease clock, with which the leader decides when leases expire (expiry.c). */
#ifndef SERVER_LEASE_EXPIRY_H
#define SERVER_LEASE_EXPIRY_H

#include "server/lease/table.h"
#include "server/node/replica/module.h"

enum lease_clock_state { LEASE_CLOCK_STOPPED, LEASE_CLOCK_LOADING, LEASE_CLOCK_RUNNING };

enum lease_clock_state node_lease_clock_state(const struct node *node);

/* Returns NULL if there is no such lease or the clock is not running. The entry is valid until the
 * next turn. */
struct lease_entry *node_lease_find(const struct node *node, int64_t id);
/* Returns 0 if the lease has expired and is about to be revoked, but never while a renewal is
 * pending (e->renewal). */
uint64_t node_lease_left_ms(const struct node *node, const struct lease_entry *e);
/* Resets the lease to its full TTL. */
void node_lease_renew(struct node *node, struct lease_entry *e);
/* Proposes to clear the lease's checkpoint, even while the clock is loading. This can fail, so
 * check the lease again when node_lease_clock_generation changes. */
void node_lease_clear_checkpoint(struct node *node, int64_t id);
/* Returns a counter that increases when a batch of revocations or checkpoints completes, or the
 * clock changes state. A turn follows every increase. */
uint64_t node_lease_clock_generation(const struct node *node);

extern const struct node_module node_lease_expiry_module;

#endif

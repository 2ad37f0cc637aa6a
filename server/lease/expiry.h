/* expiry.h: decides when leases end, on the leader (expiry.c). */
#ifndef SERVER_LEASE_EXPIRY_H
#define SERVER_LEASE_EXPIRY_H

#include "server/lease/table.h"
#include "server/node/replica/module.h"

enum lease_clock_state { LEASE_CLOCK_STOPPED, LEASE_CLOCK_LOADING, LEASE_CLOCK_RUNNING };

enum lease_clock_state node_lease_clock_state(const struct node *node);

/* NULL: there is no such lease, or the clock does not run. Valid until the next turn. */
struct lease_entry *node_lease_find(const struct node *node, int64_t id);
/* 0: the lease is over, and about to be ended. Never 0 while a renewal waits (e->renewal). */
uint64_t node_lease_left_ms(const struct node *node, const struct lease_entry *e);
/* Gives the lease its full time again. */
void node_lease_renew(struct node *node, struct lease_entry *e);
/* Clears the lease's checkpoint in the log, also while the clock is loading. That may fail, so look
 * at the lease again when there is news. */
void node_lease_clear_checkpoint(struct node *node, int64_t id);
/* A counter that goes up when leases have ended, checkpoints are through, or the clock has changed
 * its state; a turn follows. */
uint64_t node_lease_clock_news(const struct node *node);

extern const struct node_module node_lease_expiry_module;

#endif

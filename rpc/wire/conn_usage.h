/* conn_usage.h: one connection's use of the resources that all connections share.
 *
 * Owner: the connection, which opens and closes the account and zeroes the rest. Thread: the
 * loop's. */
#ifndef RPC_WIRE_CONN_USAGE_H
#define RPC_WIRE_CONN_USAGE_H

#include "rpc/wire/budget.h"

struct conn_usage {
    struct budget_account account;
    /* Short reads (server/api/short_reads.h). The lists are valid while some wait. */
    uint32_t waiting_count;
    struct list waiting;
    struct list skipped_link;
    uint64_t round; /* in which the steps were taken */
    uint64_t steps;
    /* Renewals that wait for a permission check (server/services/keep_alive.c); valid likewise. */
    uint32_t renewal_count;
    struct list renewals;
};

/* Counts time on the loop like input, for a request's work that runs in a later turn. */
void conn_usage_charge_time(struct conn_usage *usage, uint64_t spent_us);

#endif

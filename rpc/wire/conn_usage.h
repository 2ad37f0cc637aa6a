/* conn_usage.h: one connection's use of the resources that all connections share.
 *
 * Owner: the connection, which opens and closes the account. Thread: the loop's. */
#ifndef RPC_WIRE_CONN_USAGE_H
#define RPC_WIRE_CONN_USAGE_H

#include "rpc/wire/budget.h"

struct conn_usage {
    struct budget_account account;
    void *data; /* conn_options.data_bytes for the layers above, zeroed at first */
};

/* Counts time on the loop like input, for a request's work that runs in a later turn. */
void conn_usage_charge_time(struct conn_usage *usage, uint64_t spent_us);

#endif

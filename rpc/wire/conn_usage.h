/* conn_usage.h: one connection's use of shared resources.
 *
 * Owner:  the connection, which opens and closes the account.
 * Thread: the event loop. */
#ifndef RPC_WIRE_CONN_USAGE_H
#define RPC_WIRE_CONN_USAGE_H

#include "rpc/wire/budget.h"

struct conn_usage {
    struct budget_account account;
    void *data; /* conn_options.data_bytes for higher layers, initially zeroed */
};

/* Charges event loop time, as for input, for request work that runs in a later turn. */
void conn_usage_charge_time(struct conn_usage *usage, uint64_t spent_us);

#endif

/* cost.h: counts the operations of a request whose apply cost depends on the stored data rather
 * than on the request's size. The leader limits how many of them are waiting in the log
 * (server/node/flow/backlog.h). Both branches of every transaction count, at any depth.
 *
 * Pure functions; any thread. */
#ifndef STATE_KEYSPACE_COST_H
#define STATE_KEYSPACE_COST_H

#include "command.pb-c.h"

struct keyspace_cost {
    uint32_t copies;      /* puts that rewrite a stored value (ignore_value) */
    uint32_t values;      /* operations that load a stored value, or a short range */
    uint32_t ranges;      /* range compares and range deletes, which also visit tombstones */
    uint32_t operations;  /* in transactions, which cost far more than their size suggests */
    uint32_t leases;      /* leases whose keys may need a permission check */
    uint32_t saved_bytes; /* by compression (compressed.h); not set by the functions below */
};

struct keyspace_cost keyspace_request_cost(const ProtobufCMessage *request);
struct keyspace_cost keyspace_command_cost(const Holdfastpb__Command *command);

#endif

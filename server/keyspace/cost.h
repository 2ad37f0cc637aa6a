/* cost.h: the operations of a request whose cost in apply depends on the stored data, and not on
 * the size of the request. The leader limits how many of them wait in the log
 * (server/node/flow/backlog.h). Both branches of every transaction count, at any depth.
 *
 * Pure. Thread: any. */
#ifndef SERVER_KEYSPACE_COST_H
#define SERVER_KEYSPACE_COST_H

#include "command.pb-c.h"

struct keyspace_cost {
    uint32_t copies;     /* puts that write a stored value again: ignore_value */
    uint32_t values;     /* operations that load a stored value, or a short range */
    uint32_t ranges;     /* range compares and range deletes, which visit deleted keys, too */
    uint32_t operations; /* of transactions, which take far longer than their bytes */
    uint32_t leases;     /* whose keys the user's permissions may have to be checked for */
};

struct keyspace_cost keyspace_request_cost(const ProtobufCMessage *request);
struct keyspace_cost keyspace_command_cost(const Holdfastpb__Command *command);

#endif

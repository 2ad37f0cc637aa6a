/* timers.h: how many timers the loop of a member needs. Pure. */
#ifndef SERVER_DAEMON_TIMERS_H
#define SERVER_DAEMON_TIMERS_H

#include "rpc/http/grpc.h"
#include "server/daemon/daemon.h"

enum { TIMERS_OF_NODE = 8192 };

/* The timers that clients can make the server set, plus those that the node and its peers need. So
 * no client can take theirs. */
static inline uint32_t timers_needed(const struct daemon_sizes *sizes)
{
    /* A call has a deadline, and a watch stream also its progress notifications. */
    uint32_t of_calls = 2 * (sizes->calls_max + GRPC_ANONYMOUS_CALLS_MAX);
    /* A connection has a time-out, and a health probe on it another. */
    return 2 * sizes->connections_max + of_calls + 2 * sizes->requests_max + TIMERS_OF_NODE;
}

#endif

/* counters.h: statistics for a server's accepted connections. */
#ifndef RPC_WIRE_COUNTERS_H
#define RPC_WIRE_COUNTERS_H

#include <stdint.h>

struct conn_counters {
    uint64_t accepted;
    uint64_t open;
    uint64_t refused;         /* over the connection limit */
    uint64_t evicted;         /* to reclaim the anonymous pool, or for too large a backlog */
    uint64_t protocol_errors; /* protocol error, or not HTTP/2 */
    uint64_t stalled;         /* the client did not read for write_stall_ms */
    uint64_t timed_out;       /* no handshake within 10 s, or no response to a ping */
    uint64_t too_many_pings;
    uint64_t throttled; /* times that reading was paused by conn_throttle */
    uint64_t deferred;  /* times that input had to wait for event loop time */
    uint64_t received_bytes;
    uint64_t sent_bytes;
};

#endif

/* counters.h: counts what happened to the accepted connections of a server. Plain: a value. */
#ifndef RPC_WIRE_COUNTERS_H
#define RPC_WIRE_COUNTERS_H

#include <stdint.h>

struct conn_counters {
    uint64_t accepted;
    uint64_t open;
    uint64_t refused;  /* above the cap */
    uint64_t evicted;  /* to reclaim the anonymous pool, or for too large a backlog */
    uint64_t broken;   /* bad bytes, or not HTTP/2 */
    uint64_t stalled;  /* the client did not read for write_stall_ms */
    uint64_t silent;   /* no handshake in 10 s, or no answer to a ping */
    uint64_t pinging;  /* too_many_pings */
    uint64_t held;     /* how often reading from a connection was paused (conn_hold) */
    uint64_t deferred; /* how often input had to wait for time on the loop */
    uint64_t received_bytes;
    uint64_t sent_bytes;
};

#endif

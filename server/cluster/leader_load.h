/* leader_load.h: how much of the leader's delay its own workload explains.
 *
 * A busy leader is slower than its followers, and so would its successor be. Requests lengthen its
 * turns, and appends fill the queues of its links. That part of the delay is no reason to move.
 *
 * Owner: the caller, which zeroes it for each term. Thread: the event loop. */
#ifndef SERVER_CLUSTER_LEADER_LOAD_H
#define SERVER_CLUSTER_LEADER_LOAD_H

#include "server/cluster/rtt_probe.h"
#include "state/members/placement.h"

/* A moving average over about two seconds. */
struct leader_rate {
    uint64_t total;
    uint64_t per_s;
};

struct leader_load {
    uint64_t explained_us;
    bool needs_probe; /* explained_us may lack queueing, until the caller has run `probe` */
    /* Writes pile up although the links have no queue. TCP does that on a lossy link, at a rate of
     * loss that only the slowest pings show. */
    bool is_throttled;
    struct rtt_probe probe;
    struct leader_rate bytes;  /* to and from peers */
    uint64_t flooded_until_ms; /* set by the caller: until then, clients explain any long turn */
    /* Internal. */
    struct leader_rate requests;
    uint64_t carried_per_s; /* bytes, when the links last kept up */
    bool has_collapsed;     /* they have carried less than half of that since */
};

/* Call every MEASURE_INTERVAL_MS, with a verdict on this `leader` that ignores the load. */
void leader_load_update(struct leader_load *load, const struct node *node,
                        const struct placement_matrix *m, uint32_t leader,
                        const struct placement_verdict *verdict);

#endif

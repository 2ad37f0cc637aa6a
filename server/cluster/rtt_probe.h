/* rtt_probe.h: measures the leader's round trip to a majority without its own traffic in the way.
 *
 * Pings queue behind appends, so they cannot tell a slow link from a full one. Like BBR's ProbeRTT
 * (Cardwell et al., 2016), a probe holds back proposals until the followers have the whole log, and
 * then pings them. Full links stay busy while they drain, so it costs little throughput.
 *
 * Owner: the caller, which zeroes it first. Thread: the event loop. */
#ifndef SERVER_CLUSTER_RTT_PROBE_H
#define SERVER_CLUSTER_RTT_PROBE_H

#include "server/node/replica/module.h"

struct rtt_probe {
    bool is_running;
    uint64_t ended_ms; /* 0: no probe has ended */
    uint64_t rtt_us;   /* a lower bound; 0 if the links did not drain in time */
    /* Internal. */
    uint64_t limit_us;
    uint64_t bytes_per_s;
    uint64_t step_us;    /* when the log was committed, or the pings were sent; 0: neither yet */
    uint64_t sent_bytes; /* to all peers, when the log was committed */
    uint64_t seq;        /* of the pings; 0: not sent yet */
};

/* Starts a probe, which holds back proposals until the log is committed: they would have to wait
 * for that anyway. The remaining followers and the ping then get `limit_us` each. `bytes_per_s` is
 * the traffic of the links so far. */
void rtt_probe_begin(struct rtt_probe *probe, struct node *node, uint64_t limit_us,
                     uint64_t bytes_per_s);

/* Call in every turn while the probe is running. */
void rtt_probe_advance(struct rtt_probe *probe, struct node *node);

/* Ends the probe early, if it is running. */
void rtt_probe_end(struct rtt_probe *probe, struct node *node);

#endif

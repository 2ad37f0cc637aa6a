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
    uint64_t began_us;
    uint64_t deadline_us; /* 0: the log is not committed yet */
    uint64_t seq;         /* of the pings; 0: not sent yet */
    uint64_t sent_us;
};

/* Starts a probe, which holds back proposals until the log is committed: they would have to wait
 * for that anyway. The remaining followers get as long again plus `limit_us`, and the ping gets
 * `limit_us`. */
void rtt_probe_begin(struct rtt_probe *probe, struct node *node, uint64_t limit_us);

/* Call in every turn while the probe is running. */
void rtt_probe_advance(struct rtt_probe *probe, struct node *node);

/* Ends the probe early, if it is running. */
void rtt_probe_end(struct rtt_probe *probe, struct node *node);

#endif

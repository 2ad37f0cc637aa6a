/* correlation.h: detects pairs of members that slow down at the same times, which suggests a shared
 * disk, host or link regardless of their configured zones.
 *
 * Client load slows all members together, so this computes the partial Pearson correlation,
 * controlling for the other members. What remains is specific to the pair.
 *
 * Thread: any; no state. */
#ifndef TOOLS_CTL_CLUSTER_CORRELATION_H
#define TOOLS_CTL_CLUSTER_CORRELATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "operations.pb-c.h"

enum {
    CORRELATION_MEMBERS_MAX = 32,
    CORRELATION_STEPS = 360,    /* one hour */
    CORRELATION_STEPS_MIN = 60, /* needed for a meaningful result */
    CORRELATION_EVENTS_MIN = 3, /* shared pauses or leader losses; fewer may be chance */
};

enum correlation_signal {
    CORRELATION_DISK,  /* journal fsync latency */
    CORRELATION_RTT,   /* peer round-trip time */
    CORRELATION_PAUSE, /* event loop stalls */
    CORRELATION_LOSS,  /* loss of the leader */
    CORRELATION_SIGNALS,
};

/* Each member's latency in each time step; 0: unknown. */
struct correlation {
    uint32_t us[CORRELATION_MEMBERS_MAX][CORRELATION_STEPS];
    size_t member_count;
    enum correlation_signal signal;
};

/* Adds the next member's series for t->signal from its statistics. */
void correlation_add(struct correlation *t, const Holdfastpb__MemberStatsResponse *stats);

/* Returns the correlation of two members, from -1 to 1, or 0 if there is too little data. */
double correlation_of(const struct correlation *t, size_t a, size_t b);

#endif

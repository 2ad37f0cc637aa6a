/* correlation.h: whether two members slow down at the same times, as if they shared a disk, a host
 * or a link, whatever their zones say.
 *
 * All members are slower while clients write more. So what the other members do at that time is
 * taken out (the partial correlation after Pearson): the rest is what only these two have in
 * common.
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
    CORRELATION_STEPS = 360,    /* of the last hour */
    CORRELATION_STEPS_MIN = 60, /* fewer say nothing */
    CORRELATION_EVENTS_MIN = 3, /* pauses or losses that only the two had; fewer may be chance */
};

enum correlation_sign {
    CORRELATION_DISK,  /* how long a write of the journal took */
    CORRELATION_TRIP,  /* to other members and back */
    CORRELATION_PAUSE, /* of the event loop */
    CORRELATION_LOSS,  /* of the leader */
    CORRELATION_SIGNS,
};

/* How long the members took in each step; 0: not known. */
struct correlation {
    uint32_t us[CORRELATION_MEMBERS_MAX][CORRELATION_STEPS];
    size_t member_count;
    enum correlation_sign sign;
};

/* Adds the next member, with what its figures show of t->sign. */
void correlation_add(struct correlation *t, const Holdfastpb__MemberStatsResponse *stats);

/* From -1 to 1: 1 when they always slow down together. 0 also when too little is known. */
double correlation_of(const struct correlation *t, size_t a, size_t b);

#endif

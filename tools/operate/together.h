/* together.h: whether two members slow down at the same times, as if they shared a disk, a host or
 * a link, whatever their zones say.
 *
 * All members are slower while clients write more. So what the other members do at that time is
 * taken out (the partial correlation after Pearson): the rest is what only these two have in
 * common.
 *
 * Thread: any; no state. */
#ifndef TOOLS_OPERATE_TOGETHER_H
#define TOOLS_OPERATE_TOGETHER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "operations.pb-c.h"

enum {
    TOGETHER_MEMBERS_MAX = 32,
    TOGETHER_STEPS = 360,    /* of the last hour */
    TOGETHER_STEPS_MIN = 60, /* fewer say nothing */
    TOGETHER_EVENTS_MIN = 3, /* pauses or losses that only the two had; fewer may be chance */
};

enum together_sign {
    TOGETHER_DISK,  /* how long a write of the journal took */
    TOGETHER_TRIP,  /* to other members and back */
    TOGETHER_PAUSE, /* of the event loop */
    TOGETHER_LOSS,  /* of the leader */
    TOGETHER_SIGNS,
};

/* How long the members took in each step; 0: not known. */
struct together {
    uint32_t us[TOGETHER_MEMBERS_MAX][TOGETHER_STEPS];
    size_t member_count;
    enum together_sign sign;
};

/* Adds the next member, with what its figures show of t->sign. */
void together_add(struct together *t, const Holdfastpb__MemberFiguresResponse *figures);

/* From -1 to 1: 1 when they always slow down together. 0 also when too little is known. */
double together_of(const struct together *t, size_t a, size_t b);

#endif

/* time_share.h: limits one user's writes to half of a member's time.
 *
 * Every member has to repeat that work, and followers acknowledge entries before they apply them.
 * If a user could keep the leader permanently busy, a follower with any other work would fall
 * behind without limit. Time is charged after it is spent, so a large entry never starves.
 *
 * Pure. Owner: the node; initially zeroed. Thread: the event loop. */
#ifndef SERVER_NODE_FLOW_TIME_SHARE_H
#define SERVER_NODE_FLOW_TIME_SHARE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    TIME_SHARE_BURST_US = 250 * 1000,
    TIME_SHARE_DEBT_US_MAX = 3 * 1000 * 1000, /* well below the request timeout */
};

struct time_share {
    uint64_t paid_us; /* when the user will have been idle as long as it was busy */
};

/* Charges for work that has just finished. */
static inline void time_share_spend(struct time_share *s, uint64_t now_us, uint64_t spent_us)
{
    uint64_t paid_us = s->paid_us + spent_us > now_us ? s->paid_us + spent_us : now_us;
    uint64_t latest_us = now_us + TIME_SHARE_DEBT_US_MAX;
    s->paid_us = paid_us + spent_us < latest_us ? paid_us + spent_us : latest_us;
}

static inline bool time_share_admits(const struct time_share *s, uint64_t now_us)
{
    return s->paid_us <= now_us + TIME_SHARE_BURST_US;
}

#endif

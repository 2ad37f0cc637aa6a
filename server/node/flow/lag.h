/* lag.h: decides whether a follower is too far behind to serve soon, while its leader serves.
 *
 * Each heartbeat has the leader's applied index. The leader is known to serve once that covers the
 * log that it had at its first heartbeat, which includes an entry of its term. After a restart of
 * all members, no follower is therefore behind until the leader has replayed its own log.
 *
 * The follower takes one such index as its target. It is behind once it has spent `patience_ms` on
 * that, and would need as long again at the same speed. It stays so until it reaches the leader's
 * newest index, or a later target in time. Only time between heartbeats counts, so a pause or a
 * partition does not.
 *
 * A follower with a slow disk may keep pace at a distance of some seconds. It will never do better,
 * so it has more time for as long as that lasts.
 *
 * Pure. A value type, initially zeroed except for patience_ms.
 * Thread:   the event loop. */
#ifndef SERVER_NODE_FLOW_LAG_H
#define SERVER_NODE_FLOW_LAG_H

#include <stdint.h>

/* A verdict outlasts an election, or heartbeats that are stuck behind a snapshot, but not this many
 * times patience_ms without a leader that serves. */
constexpr uint64_t LAG_SILENCE_FACTOR = 5;

struct lag {
    uint64_t patience_ms;
    bool was_behind; /* at the last heartbeat */
    bool is_steady;  /* it kept pace on the way to its last target */
    uint64_t term;
    uint64_t serving_index;  /* the leader of that term serves once it has applied this */
    uint64_t leader_applied; /* as of heard_ms */
    uint64_t heard_ms;       /* the last heartbeat of a leader that serves */
    uint64_t start_index;    /* applied when the target was set */
    uint64_t target_index;
    uint64_t spent_ms;
};

struct lag_leader {
    uint64_t term;
    uint64_t applied_index;
    uint64_t last_index;
};

struct lag_follower {
    uint64_t now_ms;
    uint64_t applied_index;
    bool is_usable; /* nothing but its lag keeps it from serving */
};

void lag_on_heartbeat(struct lag *lag, struct lag_leader leader, struct lag_follower own);
bool lag_is_behind(const struct lag *lag, struct lag_follower own);

#endif

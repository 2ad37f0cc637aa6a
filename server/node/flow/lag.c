#include "server/node/flow/lag.h"

#include "base/assert.h"
#include "base/number.h"

/* A steady lag of up to this many times patience_ms leaves a request time to be served. */
constexpr uint64_t STEADY_FACTOR = 5;

static bool is_silent(const struct lag *lag, uint64_t now_ms)
{
    return lag->heard_ms == 0 || now_ms - lag->heard_ms >= LAG_SILENCE_FACTOR * lag->patience_ms;
}

bool lag_is_behind(const struct lag *lag, struct lag_follower own)
{
    return lag->was_behind && !is_silent(lag, own.now_ms) &&
           !(own.is_usable && own.applied_index >= lag->leader_applied);
}

/* Also holds for a follower that makes no progress, such as one that awaits a snapshot. */
static bool is_slow(const struct lag *lag, uint64_t applied_index)
{
    ASSERT(lag->patience_ms > 0);
    uint64_t done = applied_index - min_u64(lag->start_index, applied_index);
    uint64_t left = lag->target_index - min_u64(applied_index, lag->target_index);
    if (lag->is_steady && lag->spent_ms < STEADY_FACTOR * lag->patience_ms)
        return false;
    return lag->spent_ms >= lag->patience_ms && left >= done * lag->patience_ms / lag->spent_ms;
}

/* Call when the target has been reached. The next one must be at least half as far away. */
static bool is_steady(const struct lag *lag, uint64_t applied_index)
{
    uint64_t done = applied_index - min_u64(lag->start_index, applied_index);
    uint64_t left = lag->leader_applied - min_u64(applied_index, lag->leader_applied);
    return lag->spent_ms >= lag->patience_ms && lag->spent_ms < STEADY_FACTOR * lag->patience_ms &&
           left >= done / 2;
}

void lag_on_heartbeat(struct lag *lag, struct lag_leader leader, struct lag_follower own)
{
    if (leader.term != lag->term) {
        lag->term = leader.term;
        lag->serving_index = leader.last_index;
    }
    /* A leader's log can be empty only before it has appended the first entry of its term. */
    if (leader.applied_index < lag->serving_index || leader.applied_index == 0)
        return;
    lag->was_behind = lag_is_behind(lag, own);
    if (is_silent(lag, own.now_ms))
        lag->spent_ms = 0;
    else
        lag->spent_ms += min_u64(own.now_ms - lag->heard_ms, lag->patience_ms / 2);
    lag->heard_ms = own.now_ms;
    lag->leader_applied = leader.applied_index;
    lag->target_index = min_u64(lag->target_index, leader.applied_index);
    if (own.applied_index >= lag->target_index) {
        lag->is_steady = own.is_usable && is_steady(lag, own.applied_index);
        if (own.is_usable) {
            lag->was_behind &= lag->spent_ms >= lag->patience_ms && !lag->is_steady;
            lag->spent_ms = 0;
        }
        lag->start_index = own.applied_index;
        lag->target_index = leader.applied_index;
    }
    lag->was_behind = lag->was_behind || is_slow(lag, own.applied_index);
}

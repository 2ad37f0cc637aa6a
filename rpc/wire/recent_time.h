/* recent_time.h: a client's exponentially decaying time usage, for multilevel feedback queues.
 *
 * The time halves every epoch; the owner chooses the epoch length. The level is the logarithm of
 * the time, so each new epoch moves every client down one level. */
#ifndef RPC_WIRE_RECENT_TIME_H
#define RPC_WIRE_RECENT_TIME_H

#include <stdint.h>

enum { RECENT_TIME_LEVEL_COUNT = 16 };

/* A zeroed struct means no usage. */
struct recent_time {
    uint64_t us; /* as of `epoch` */
    uint64_t epoch;
};

static inline uint64_t recent_time_us(struct recent_time t, uint64_t epoch)
{
    return epoch - t.epoch < 64 ? t.us >> (epoch - t.epoch) : 0;
}

static inline void recent_time_add(struct recent_time *t, uint64_t epoch, uint64_t us)
{
    *t = (struct recent_time){ recent_time_us(*t, epoch) + us, epoch };
}

/* Returns 0 if the time is below `light_us`. */
static inline unsigned recent_time_level(struct recent_time t, uint64_t epoch, uint64_t light_us)
{
    unsigned level = 0;
    for (uint64_t n = recent_time_us(t, epoch) / light_us; n > 0; n /= 2)
        level++;
    return level < RECENT_TIME_LEVEL_COUNT ? level : RECENT_TIME_LEVEL_COUNT - 1;
}

#endif

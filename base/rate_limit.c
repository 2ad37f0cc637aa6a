#include "base/rate_limit.h"

#include "base/number.h"

uint64_t rate_limit_available(const struct rate_limit *limit, uint64_t bucket, uint64_t now)
{
    uint64_t level = bucket - min_u64(bucket, now * limit->units);
    uint64_t capacity = limit->burst * limit->period;
    return level < capacity ? (capacity - level) / limit->period : 0;
}

void rate_limit_charge(const struct rate_limit *limit, uint64_t *bucket, uint64_t now,
                       uint64_t units)
{
    *bucket = max_u64(*bucket, now * limit->units) + units * limit->period;
}

/* rate_limit.h: a leaky bucket (the generic cell rate algorithm).
 *
 * A bucket is one number, initially zero: the time at which it will have drained, multiplied by the
 * limit's `units`. All times are in the unit of the caller's monotonic clock.
 *
 * Pure. Owner: the caller, which may apply one limit to any number of buckets. */
#ifndef BASE_RATE_LIMIT_H
#define BASE_RATE_LIMIT_H

#include <stdint.h>

/* Allows `burst` units at once, and then `units` per `period`. */
struct rate_limit {
    uint64_t burst;
    uint64_t units;
    uint64_t period;
};

/* Returns how many units the bucket allows now. */
uint64_t rate_limit_available(const struct rate_limit *limit, uint64_t bucket, uint64_t now);

/* The charge may exceed what is available. The bucket then allows nothing until it is paid off. */
void rate_limit_charge(const struct rate_limit *limit, uint64_t *bucket, uint64_t now,
                       uint64_t units);

#endif

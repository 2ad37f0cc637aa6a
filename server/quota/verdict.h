/* verdict.h: the leader's policy: when a prefix is full, and how fast it may be cleaned up.
 *
 * Cleaning up takes space before it frees any, so every limit has a margin above it. The first half
 * of the margin is available quickly. After that, cleaning up slows to a trickle until space has
 * been freed, so that a writer that only looks as if it were cleaning up cannot take the rest.
 *
 * Apply knows nothing of this policy, so a release may change it without a new feature level.
 *
 * Thread: any; no I/O. */
#ifndef SERVER_QUOTA_VERDICT_H
#define SERVER_QUOTA_VERDICT_H

#include "state/keyspace/quota.h"

static inline uint64_t verdict_margin_bytes(uint64_t limit_bytes)
{
    return limit_bytes / 10;
}

enum verdict_fill { VERDICT_BELOW_LIMIT, VERDICT_IN_MARGIN, VERDICT_PAST_HALF_MARGIN };

/* For an operator's quota. Updates q->meter.low_bytes. */
struct quota_verdict verdict_on_limit(struct quota *q);

/* For a scope of the NOSPACE alarm, given the quota of the store. */
struct quota_verdict verdict_on_scope(uint64_t quota_bytes, enum verdict_fill fill);

#endif

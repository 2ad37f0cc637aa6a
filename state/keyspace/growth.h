/* growth.h: a sample of the newest data in the store, from which the leader learns what is filling
 * it.
 *
 * Apply samples about one put for every thousandth of the space quota that is written, so a
 * prefix's share of the samples is its share of the bytes, history included. A sample is dropped
 * once a compaction has removed its version. Steady churn therefore weighs only as much as the
 * history that it keeps, and a slow leak stands out against it.
 *
 * The samples are local, and start over after a restart or a snapshot. Apply never reads them.
 *
 * Owner:    the keyspace.
 * Thread:   the event loop, except for growth_sweep_run.
 * Bounds:   GROWTH_SAMPLES, which cover half of the quota. A put that is not sampled costs a
 *           subtraction. */
#ifndef STATE_KEYSPACE_GROWTH_H
#define STATE_KEYSPACE_GROWTH_H

#include "state/keyspace/quota.h"

constexpr size_t GROWTH_SAMPLES = 512;
constexpr size_t GROWTH_SAMPLES_MIN = 8;       /* with fewer, no prefix stands out */
constexpr uint64_t GROWTH_OVERHEAD_BYTES = 64; /* of a version, besides its key and value */

struct growth_sample {
    int64_t revision;
    uint64_t weight; /* the bytes that it stands for */
    uint32_t key_bytes;
    uint8_t key[QUOTA_PREFIX_BYTES_MAX]; /* or the start of a longer one */
};

struct growth {
    uint64_t quota_bytes; /* set by the node; 0: nothing is sampled */
    uint64_t bytes_left;  /* until the next sample */
    uint64_t first, end;  /* sequence numbers; a sample is at its number % GROWTH_SAMPLES */
    struct growth_sample samples[GROWTH_SAMPLES];
};

struct growth *keyspace_growth(const struct keyspace *ks); /* valid until a snapshot is installed */

void growth_add(struct growth *g, const struct kv_record *put);

struct growth_summary {
    size_t samples;
    uint64_t bytes;
    struct slice prefix; /* empty: none stands out. Valid until the next entry is applied */
};

/* Finds the longest prefix that explains most of the recent growth. If the NOSPACE alarm has scopes
 * already, considers only what has been written since, and outside of them. */
struct growth_summary growth_summarise(const struct growth *g, struct quotas *quotas);

/* Drops the samples whose versions have been compacted away. The lookups block, so a job runs them
 * on a copy. There may be one sweep at a time. */
struct growth_sweep {
    struct growth copy;
    bool is_gone[GROWTH_SAMPLES];
};
void growth_sweep_begin(struct growth_sweep *s, const struct growth *g);
enum kv_err growth_sweep_run(struct growth_sweep *s, const struct keyspace_read *read) MUST_USE;
void growth_sweep_end(const struct growth_sweep *s, struct growth *g);

#endif

/* histogram.h: a latency histogram with exponential buckets, for export to Prometheus.
 *
 * The upper bounds double from 62.5 µs to 8.192 s. They include all the bounds of etcd's disk and
 * request histograms.
 * Owner: the caller. Thread: one at a time. */
#ifndef BASE_HISTOGRAM_H
#define BASE_HISTOGRAM_H

#include <stdint.h>

enum {
    HISTOGRAM_BOUNDS = 18,
    HISTOGRAM_FIRST_NS = 62500, /* the first bound */
};

struct histogram {
    uint64_t counts[HISTOGRAM_BOUNDS + 1]; /* per bucket, not cumulative; the last is +Inf */
    uint64_t sum_us;
};

static inline void histogram_add(struct histogram *h, uint64_t us)
{
    unsigned i = 0;
    if (us >= 63) {
        /* Convert to units of the first bound (16 per millisecond), then take ceil(log2). */
        uint64_t units = (us * 16 + 999) / 1000;
        i = units <= 1 ? 0 : 64 - (unsigned)__builtin_clzll(units - 1);
    }
    h->counts[i < HISTOGRAM_BOUNDS ? i : HISTOGRAM_BOUNDS]++;
    h->sum_us += us;
}

/* Estimates a quantile (0.5 is the median) of the samples added since `before`, interpolating
 * linearly within a bucket. Returns 0 if there are no samples. */
uint64_t histogram_quantile_us(const struct histogram *now, const struct histogram *before,
                               double quantile);

#endif

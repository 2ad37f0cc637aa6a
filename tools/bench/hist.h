/* hist.h: a log-linear latency histogram, from 1 ns to 137 s. Values are accurate to one part in
 * 1024, or three significant digits. Longer times fall into the last bucket; min, max and sum are
 * exact.
 *
 * A fixed-size plain value; a zeroed histogram is empty. Thread: the owner's. */
#ifndef TOOLS_BENCH_HIST_H
#define TOOLS_BENCH_HIST_H

#include <stdint.h>

enum {
    BENCH_HIST_LINEAR_BITS = 11, /* each value below 2^11 has its own bucket */
    BENCH_HIST_VALUE_BITS = 37,
    BENCH_HIST_BUCKETS = (BENCH_HIST_VALUE_BITS - BENCH_HIST_LINEAR_BITS + 2)
                         << (BENCH_HIST_LINEAR_BITS - 1),
};

struct bench_hist {
    uint64_t count;
    uint64_t min_ns;
    uint64_t max_ns;
    double sum_ns;
    uint64_t buckets[BENCH_HIST_BUCKETS];
};

void bench_hist_add(struct bench_hist *h, uint64_t ns);

/* Returns the quantile at `fraction`, rounded up to the end of its bucket but capped at the
 * maximum. Returns 0 if the histogram is empty. */
uint64_t bench_quantile(const struct bench_hist *h, double fraction);

double bench_hist_mean(const struct bench_hist *h); /* 0 when empty */

#endif

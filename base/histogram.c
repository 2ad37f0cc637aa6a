#include "base/histogram.h"

uint64_t histogram_quantile_us(const struct histogram *now, const struct histogram *before,
                               double quantile)
{
    uint64_t counts[HISTOGRAM_BOUNDS + 1];
    uint64_t total = 0;
    for (unsigned i = 0; i <= HISTOGRAM_BOUNDS; i++) {
        counts[i] = now->counts[i] - before->counts[i];
        total += counts[i];
    }
    double rank = quantile * (double)total;
    double low_us = 0;
    double high_us = HISTOGRAM_FIRST_NS / 1000.0;
    for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
        if (counts[i] > 0 && rank <= (double)counts[i])
            return (uint64_t)(low_us + (high_us - low_us) * rank / (double)counts[i]);
        rank -= (double)counts[i];
        low_us = high_us;
        high_us *= 2;
    }
    return total > 0 ? (uint64_t)low_us : 0; /* in the +Inf bucket */
}

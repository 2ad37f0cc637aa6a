#include "tools/ctl/cluster/correlation.h"

#include <math.h>

enum {
    STEP_MS = 10000,
    BASELINE_US = 50000, /* baseline for a step without a pause or leader loss */
    LOSS_US = 1000000,
};

/* Counts any leader change as a loss. All members see an election, so it does not correlate a
 * pair. */
static bool has_lost_leader(const Holdfastpb__MemberStatsResponse *stats, uint64_t step)
{
    for (size_t i = 0; i < stats->n_leader_changes; i++)
        if (stats->leader_changes[i]->unix_ms / STEP_MS == step)
            return true;
    return false;
}

void correlation_add(struct correlation *t, const Holdfastpb__MemberStatsResponse *stats)
{
    for (size_t i = 0; i < stats->n_samples; i++) {
        const Holdfastpb__Sample *s = stats->samples[i];
        uint64_t step = s->unix_ms / STEP_MS;
        const uint32_t us[CORRELATION_SIGNALS] = {
            [CORRELATION_DISK] = s->sync_p99_us,
            [CORRELATION_RTT] = s->rtt_p99_us,
            [CORRELATION_PAUSE] =
                s->pause_us == 0 || s->pause_us > BASELINE_US ? s->pause_us : BASELINE_US,
            [CORRELATION_LOSS] = has_lost_leader(stats, step) ? LOSS_US : BASELINE_US,
        };
        t->us[t->member_count][step % CORRELATION_STEPS] = us[t->signal];
    }
    t->member_count++;
}

/* Counts the steps in which both members had a pause or leader loss and some other member did
 * not. */
static size_t events_count(const struct correlation *t, size_t a, size_t b)
{
    size_t count = 0;
    for (size_t step = 0; step < CORRELATION_STEPS; step++) {
        bool has_baseline = false;
        for (size_t i = 0; i < t->member_count; i++)
            has_baseline |= t->us[i][step] == BASELINE_US;
        count += has_baseline && t->us[a][step] > BASELINE_US && t->us[b][step] > BASELINE_US;
    }
    return count;
}

/* Latencies vary by orders of magnitude, so their logarithms are compared. */
static double log_of(uint32_t us)
{
    return log((double)us);
}

/* Computes the mean log latency of the other members. Returns false if any member's sample is
 * missing. */
static bool others_mean(const struct correlation *t, size_t a, size_t b, size_t step,
                        double *ret_mean)
{
    double sum = 0;
    for (size_t i = 0; i < t->member_count; i++) {
        if (t->us[i][step] == 0)
            return false;
        if (i != a && i != b)
            sum += log_of(t->us[i][step]);
    }
    *ret_mean = t->member_count > 2 ? sum / (double)(t->member_count - 2) : 0;
    return true;
}

/* Running sums for the correlation of two series. */
struct sums {
    double n, x, y, xx, yy, xy;
};

static void sums_add(struct sums *s, double x, double y)
{
    s->n++;
    s->x += x;
    s->y += y;
    s->xx += x * x;
    s->yy += y * y;
    s->xy += x * y;
}

static double pearson(const struct sums *s)
{
    double x = s->n * s->xx - s->x * s->x;
    double y = s->n * s->yy - s->y * s->y;
    return x > 1e-9 && y > 1e-9 ? (s->n * s->xy - s->x * s->y) / sqrt(x * y) : 0;
}

double correlation_of(const struct correlation *t, size_t a, size_t b)
{
    struct sums ab = { 0 }, a_others = { 0 }, b_others = { 0 };
    for (size_t step = 0; step < CORRELATION_STEPS; step++) {
        double others;
        if (!others_mean(t, a, b, step, &others))
            continue;
        double x = log_of(t->us[a][step]), y = log_of(t->us[b][step]);
        sums_add(&ab, x, y);
        sums_add(&a_others, x, others);
        sums_add(&b_others, y, others);
    }
    bool is_rare = t->signal == CORRELATION_PAUSE || t->signal == CORRELATION_LOSS;
    if (ab.n < CORRELATION_STEPS_MIN || (is_rare && events_count(t, a, b) < CORRELATION_EVENTS_MIN))
        return 0;
    double with_a = pearson(&a_others), with_b = pearson(&b_others);
    double left = (1 - with_a * with_a) * (1 - with_b * with_b);
    return left > 1e-9 ? (pearson(&ab) - with_a * with_b) / sqrt(left) : 0;
}

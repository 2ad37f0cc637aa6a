#include "tests/sim/timing.h"

#include "base/number.h"
#include "tests/sim/host.h"

enum {
    US_MIN = 100,
    SSD_US_MAX = 10000, /* half of the seeds have disks that leave the links as the bottleneck */
    SPREAD = 32,        /* between the fastest and the slowest, where they are unequal */
    JITTER_PARTS = 20   /* of a link's latency */
};

enum shape { SHAPE_EQUAL, SHAPE_ONE_DISTANT, SHAPE_UNEQUAL, SHAPES };

/* Uses only integers, so that every build draws the same. */
uint32_t timing_log_uniform(struct prng *rng, uint32_t low, uint32_t high)
{
    uint32_t doublings = 1;
    while (((uint64_t)low << doublings) <= high)
        doublings++;
    for (;;) {
        uint64_t from = (uint64_t)low << prng_below(rng, doublings);
        uint64_t value = from + prng_below(rng, from);
        if (value <= high || low == high)
            return (uint32_t)min_u64(value, high);
    }
}

/* A third of the draws are uniform, because the slow end is where timeouts matter. */
static uint32_t slowest_draw(struct prng *rng, uint32_t high)
{
    return prng_below(rng, 3) == 0 ? US_MIN + (uint32_t)prng_below(rng, high - US_MIN + 1)
                                   : timing_log_uniform(rng, US_MIN, high);
}

static uint32_t faster_draw(struct prng *rng, uint32_t slowest_us)
{
    return timing_log_uniform(rng, (uint32_t)max_u64(US_MIN, slowest_us / SPREAD), slowest_us);
}

struct timing timing_of(const struct sim *sim)
{
    struct prng rng = sim_rng(sim, SIM_RNG_TIMING, 0, 0);
    struct timing t = { 0 };
    t.rtt_us_max = slowest_draw(&rng, TIMING_RTT_US_MAX);
    t.fsync_us_max = prng_below(&rng, 2) == 0 ? slowest_draw(&rng, TIMING_FSYNC_US_MAX)
                                              : timing_log_uniform(&rng, US_MIN, SSD_US_MAX);
    enum shape shape = (enum shape)prng_below(&rng, SHAPES);
    bool are_disks_equal = prng_below(&rng, 2) == 0;
    uint64_t distant = prng_below(&rng, sim->options.node_count - sim->options.spare_count);
    for (uint32_t a = 0; a < sim->options.node_count; a++) {
        t.fsync_us[a] = are_disks_equal ? t.fsync_us_max : faster_draw(&rng, t.fsync_us_max);
        for (uint32_t b = 0; b < a; b++) {
            bool is_slowest = shape == SHAPE_EQUAL ||
                              (shape == SHAPE_ONE_DISTANT && (a == distant || b == distant));
            t.rtt_us[a][b] = is_slowest ? t.rtt_us_max : faster_draw(&rng, t.rtt_us_max);
            t.rtt_us[b][a] = t.rtt_us[a][b];
        }
    }
    return t;
}

bool timing_has_slow_disks(const struct timing *t)
{
    return t->fsync_us_max > SSD_US_MAX;
}

struct timing timing_slowest(void)
{
    struct timing t = { .rtt_us_max = TIMING_RTT_US_MAX, .fsync_us_max = TIMING_FSYNC_US_MAX };
    for (uint32_t a = 0; a < SIM_NODES_MAX; a++) {
        t.fsync_us[a] = t.fsync_us_max;
        for (uint32_t b = 0; b < a; b++)
            t.rtt_us[a][b] = t.rtt_us[b][a] = t.rtt_us_max;
    }
    return t;
}

void timing_apply(struct sim *sim, const struct timing *t)
{
    sim_trace_line(sim, "round trips take up to %u us, and fsyncs up to %u us", t->rtt_us_max,
                   t->fsync_us_max);
    for (uint32_t a = 0; a < sim->options.node_count; a++) {
        sim->hosts[a].fsync_us = t->fsync_us[a];
        for (uint32_t b = 0; b < sim->options.node_count; b++) {
            struct sim_link *l = sim_net_link(&sim->net, a, b);
            if (a == b)
                continue;
            l->jitter_us = t->rtt_us[a][b] / 2 / JITTER_PARTS;
            l->base_us = t->rtt_us[a][b] / 2 - l->jitter_us / 2;
        }
    }
}

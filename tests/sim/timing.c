#include "tests/sim/timing.h"

#include "base/number.h"
#include "server/node/replica/snapshot_receive.h"
#include "server/node/replica/state.h"
#include "storage/store/write.h"
#include "tests/sim/host.h"

enum {
    US_MIN = 100,
    MEMTABLE_BYTES = 4 << 20,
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

void timing_raise_chunks(struct sim_host *h)
{
    h->snapshot_chunk_bytes = daemon_sizes_default().snapshot_chunk_bytes;
    if (sim_host_inspect(h))
        sim_host_node(h)->options.snapshot_chunk_bytes = h->snapshot_chunk_bytes;
}

void timing_raise_snapshot_rate(struct sim_host *h)
{
    h->snapshot_bytes_per_s = daemon_sizes_default().snapshot_bytes_per_s;
    if (sim_host_inspect(h))
        sim_host_node(h)->options.snapshot_bytes_per_s = h->snapshot_bytes_per_s;
}

/* An incoming snapshot keeps the limits that it began with, and would take a hundred fsyncs. */
static void snapshot_restart(struct sim_host *h)
{
    struct node *node = sim_host_node(h);
    struct sim_proc *before = sim_proc_enter(h->proc);
    if (node->options.memtable_bytes_max != MEMTABLE_BYTES &&
        node_snapshot_receive_chunks(node) > 0)
        node_snapshot_receive_end(node, false);
    sim_proc_enter(before);
}

void timing_raise_limits(struct sim_host *h)
{
    const struct daemon_sizes real = daemon_sizes_default();
    h->slices = (struct keyspace_slices)KEYSPACE_SLICES_DEFAULT;
    h->memtable_bytes_max = MEMTABLE_BYTES;
    timing_raise_snapshot_rate(h);
    timing_raise_chunks(h);
    h->dirty_bytes_max = real.store_dirty_bytes_max;
    if (!sim_host_inspect(h))
        return;
    snapshot_restart(h);
    sim_host_node(h)->options.memtable_bytes_max = MEMTABLE_BYTES;
    sim_host_node(h)->options.store_dirty_bytes_max = h->dirty_bytes_max;
    if (sim_host_node(h)->store)
        sim_host_node(h)->store->dirty_bytes_max = h->dirty_bytes_max;
    sim_host_node(h)->options.slices = h->slices;
    keyspace_set_slices(sim_host_node(h)->keyspace, &h->slices);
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
        if (t->fsync_us[a] > SSD_US_MAX)
            timing_raise_limits(&sim->hosts[a]);
        for (uint32_t b = 0; b < sim->options.node_count; b++) {
            struct sim_link *l = sim_net_link(&sim->net, a, b);
            if (a == b)
                continue;
            l->jitter_us = t->rtt_us[a][b] / 2 / JITTER_PARTS;
            l->base_us = t->rtt_us[a][b] / 2 - l->jitter_us / 2;
        }
    }
}

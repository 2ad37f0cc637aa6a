#include "tests/sim/region.h"

#include <stdlib.h>

#include "base/assert.h"
#include "tests/sim/check.h"
#include "tests/sim/directory.h"
#include "tests/sim/fake_repository.h"

enum {
    GAP_US = 4000000,   /* longest gap between two faults */
    FAULT_US = 5000000, /* longest duration of a fault */
    COPY_US = 500000,   /* between bootstrap attempts */
    CALLS_MAX = 400,    /* a standby dies within this many blocking calls */
    LAG_US = 5000000,
};

enum fault {
    FAULT_OF_KILL,
    FAULT_OF_KILL_WITHIN,
    FAULT_OF_POWER,
    FAULT_OF_SIGTERM,
    FAULT_OF_PAUSE,
    FAULT_OF_ARCHIVE, /* the archive is unreachable */
    FAULT_OF_LINK,    /* the first region is unreachable */
    FAULTS_OF_REGION
};

struct region {
    struct sim *sim;
    struct prng rng;
    bool is_healthy;
    uint64_t next_fault_us;               /* when the next fault starts */
    uint64_t copy_us;                     /* earliest time of the next bootstrap */
    uint64_t back_us[SIM_DAEMONS_MAX];    /* when the host's fault ends; 0: no fault */
    bool is_partitioned[SIM_DAEMONS_MAX]; /* partitioned from the first region */
};

static uint32_t first_standby(const struct sim *sim)
{
    return sim->options.node_count + sim->options.client_host_count;
}

/* ---- faults ---- */

static void link_cut(struct region *r, const struct sim_host *h, bool is_cut)
{
    if (r->is_partitioned[h->index] == is_cut)
        return;
    r->is_partitioned[h->index] = is_cut;
    sim_trace_line(r->sim, "%s %s the first region", h->name, is_cut ? "loses" : "reaches");
    for (uint32_t i = 0; i < r->sim->options.node_count; i++) {
        struct sim_link *links[] = { sim_net_link(&r->sim->net, h->index, i),
                                     sim_net_link(&r->sim->net, i, h->index) };
        for (size_t k = 0; k < 2; k++)
            links[k]->blocked = is_cut ? links[k]->blocked + 1 : links[k]->blocked - 1;
    }
}

static void inject(struct region *r, struct sim_host *h)
{
    enum fault fault = (enum fault)prng_below(&r->rng, FAULTS_OF_REGION);
    r->back_us[h->index] = r->sim->now_us + prng_below(&r->rng, FAULT_US);
    switch (fault) {
    case FAULT_OF_KILL:
        sim_host_kill(h);
        break;
    case FAULT_OF_KILL_WITHIN:
        sim_host_kill_within(h, 1 + prng_below(&r->rng, CALLS_MAX), prng_below(&r->rng, 2) == 0);
        break;
    case FAULT_OF_POWER:
        sim_host_cut_power(h);
        break;
    case FAULT_OF_SIGTERM:
        sim_host_terminate(h);
        break;
    case FAULT_OF_PAUSE:
        sim_host_pause(h);
        break;
    case FAULT_OF_ARCHIVE:
        sim_trace_line(r->sim, "%s is cut off from the archive", h->name);
        h->is_cut_off = true;
        break;
    case FAULT_OF_LINK:
        link_cut(r, h, true);
        break;
    case FAULTS_OF_REGION:
        break;
    }
}

static void host_back(struct region *r, struct sim_host *h)
{
    r->back_us[h->index] = 0;
    h->is_cut_off = false;
    link_cut(r, h, false);
    sim_host_cancel_kill(h);
    sim_host_resume(h);
    sim_host_power_on(h);
}

/* ---- turns ---- */

static void copy_try(struct region *r, struct sim_host *h)
{
    if (r->sim->now_us < r->copy_us)
        return;
    r->copy_us = r->sim->now_us + COPY_US;
    if (fake_repository_timelines(r->sim->fake_repository) > 0 && standby_copy_create(h))
        sim_host_start_later(h, 0);
}

/* Supervises one host. This includes members of the first region once they have been demoted. */
static void host_turn(struct region *r, struct sim_host *h)
{
    uint64_t back_us = r->back_us[h->index];
    if (back_us > 0 && r->sim->now_us >= back_us)
        host_back(r, h);
    if (h->proc || !h->has_power || !h->is_used || r->back_us[h->index] > 0)
        return;
    bool must_start = h->changes_role && !event_is_set(&h->restart);
    h->lacks_copy = h->lacks_copy || (must_start && standby_copy_is_due(h));
    if (h->lacks_copy)
        copy_try(r, h);
    else if (must_start)
        sim_host_start_later(h, 0);
}

void region_turn(struct region *r)
{
    if (!r)
        return;
    struct sim *sim = r->sim;
    if (!r->is_healthy && sim->now_us >= r->next_fault_us) {
        uint32_t i = (uint32_t)prng_below(&r->rng, sim->options.standby_count);
        r->next_fault_us = sim->now_us + prng_below(&r->rng, GAP_US);
        inject(r, &sim->hosts[first_standby(sim) + i]);
    }
    for (uint32_t i = 0; i < sim->host_count && !sim->has_failed; i++)
        if (sim->hosts[i].is_node)
            host_turn(r, &sim->hosts[i]);
}

void region_enable_faults(struct region *r)
{
    r->is_healthy = false;
}

void region_heal(struct region *r)
{
    if (!r)
        return;
    r->is_healthy = true;
    for (uint32_t i = first_standby(r->sim); i < r->sim->host_count; i++)
        host_back(r, &r->sim->hosts[i]);
}

/* ---- replication lag ---- */

static bool is_caught_up(const struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    return node && node->is_serving &&
           sim_check_lag_us(h->sim, node) < LAG_US + 3ull * h->fsync_us &&
           (start_is_read_only(&node->options->start) ||
            sim_check_is_member(h->sim, node->member_id));
}

/* Tolerates some lag: leases change the state every second, and the archive lags by about as
 * much. A standby also syncs each batch before it applies it. */
bool region_is_caught_up(const struct sim *sim)
{
    for (uint32_t i = 0; i < sim->host_count; i++) {
        const struct sim_host *h = &sim->hosts[i];
        if (h->is_used && h->changes_role && !is_caught_up(h))
            return false;
    }
    return true;
}

/* ---- lifecycle ---- */

struct region *region_new(struct sim *sim)
{
    if (sim->options.standby_count == 0)
        return NULL;
    struct region *r = calloc(1, sizeof *r);
    ASSERT(r);
    r->sim = sim;
    r->rng = sim_rng(sim, SIM_RNG_REGION, 0, 1);
    return r;
}

void region_free(struct region *r)
{
    free(r);
}

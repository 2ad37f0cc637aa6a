#include "tests/sim/majority.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/number.h"
#include "tests/sim/canary.h"
#include "tests/sim/check.h"
#include "tests/sim/exempt.h"
#include "tests/sim/lease_holders.h"
#include "tests/sim/majority_internal.h"
#include "tests/sim/watchers.h"

enum {
    STEP_US = 50000,
    ELECTION_US = 1000000,
    /* A member that was down or cut off must also outlast TCP's backoff, and may need a snapshot.
     */
    RECOVERY_US = 10000000,
    RECOVERY_FSYNCS = 30,
    PLACEMENT_US = 10000000,
    TRANSFER_WAIT_US = 30000000,
    LATENCY_SLACK_US = 50000,
    WATCH_US = 60000000, /* beyond the longest gap that is allowed */
    CANARY_PAUSE_MS = 200,
};

struct checker {
    struct majority m;
    struct canaries *canaries;
    struct watchers *watchers;
    struct lease_holders *holders;
    uint64_t fast_us;    /* when all members were last fast enough, or the phase began */
    uint64_t gap_us_max; /* between two successes of a canary */
};

/* ---- the bounds ---- */

/* Allows for detecting the fault, an election with one split vote, and the request itself. */
static uint64_t gap_us_max(const struct majority *m)
{
    const struct timing *t = m->o.timing;
    uint64_t us = 5 * ELECTION_US + 10 * (uint64_t)t->rtt_us_max + 10 * (uint64_t)t->fsync_us_max;
    if (m->o.nemesis || m->damaged)
        us += RECOVERY_US + RECOVERY_FSYNCS * (uint64_t)t->fsync_us_max;
    return us;
}

/* Returns the median time in which this leader commits with the majority alone. A write finds the
 * disk halfway through an earlier fsync. */
static uint64_t commit_us(const struct majority *m, uint32_t leader)
{
    const struct timing *t = m->o.timing;
    uint64_t us = 0;
    for (uint32_t i = 0; i < m->o.sim->options.node_count; i++) {
        if (majority_has(m, i))
            us = max_u64(us, t->rtt_us[leader][i] + (uint64_t)t->fsync_us[i] * 3 / 2);
    }
    return us;
}

static uint32_t reached_by(struct sim *sim, uint32_t node)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < sim->options.node_count; i++)
        if (sim_host_is_up(&sim->hosts[i]) && !sim_net_link(&sim->net, node, i)->blocked &&
            !sim_net_link(&sim->net, i, node)->blocked)
            nodes |= 1u << i;
    return nodes;
}

/* Returns the nodes that belong to any fully connected majority. */
static uint32_t connected_nodes(struct sim *sim)
{
    uint32_t all = 0;
    for (uint32_t nodes = 1; nodes < 1u << sim->options.node_count; nodes++) {
        bool is_connected = majority_is_quorum(sim, nodes);
        for (uint32_t i = 0; i < sim->options.node_count && is_connected; i++)
            is_connected = !(nodes >> i & 1) || (nodes & ~reached_by(sim, i)) == 0;
        all |= is_connected ? nodes : 0;
    }
    return all;
}

static int served_by(const struct majority *m, uint32_t node)
{
    return __builtin_popcount(m->connected & reached_by(m->o.sim, node));
}

/* L1 applies to every connected majority at once. So if this one has the leader, a member that is
 * faster but would serve fewer of the others is no better. */
static uint32_t best_leader(const struct majority *m)
{
    const struct sim_host *leader = sim_leader(m->o.sim);
    int served = leader && majority_has(m, leader->index) ? served_by(m, leader->index) : 0;
    uint32_t best = UINT32_MAX;
    for (uint32_t i = 0; i < m->o.sim->options.node_count; i++) {
        if (majority_has(m, i) && served_by(m, i) >= served &&
            (best == UINT32_MAX || commit_us(m, i) < commit_us(m, best)))
            best = i;
    }
    return best;
}

/* Includes the faults. Under load, a lost segment holds up the whole stream behind it. */
static uint64_t one_way_us(struct sim *sim, uint32_t from, uint32_t to)
{
    const struct sim_link *l = sim_net_link(&sim->net, from, to);
    return l->base_us + l->jitter_us / 2 + l->slow_us + (l->loss_ppm > 0 ? NET_LOST_US : 0);
}

static uint64_t median_us_max(const struct majority *m, uint32_t node)
{
    struct sim *sim = m->o.sim;
    const struct sim_host *leader = sim_leader(sim);
    uint32_t best = best_leader(m);
    uint64_t us = 2 * (m->o.timing->rtt_us[node][best] + commit_us(m, best)) + LATENCY_SLACK_US;
    if (leader)
        us += one_way_us(sim, node, leader->index) + one_way_us(sim, leader->index, node) +
              leader->busy_us;
    return us;
}

/* ---- checks ---- */

static const char *leader_name(struct sim *sim)
{
    return sim_leader(sim) ? sim_leader(sim)->name : "none";
}

static void check_progress(struct checker *c, uint32_t node)
{
    struct sim *sim = c->m.o.sim;
    for (int kind = 0; kind < CANARY_KINDS; kind++) {
        struct canary_status s = canaries_status(c->canaries, node, (enum canary_kind)kind);
        if (sim->now_us - s.ok_us > c->gap_us_max)
            sim_fail(sim,
                     "L1: %s has served no %s for %" PRIu64 " ms (\"%s\"); leader %s, majority %x, "
                     "RTT %u us, fsync %u us; %s",
                     sim->hosts[node].name, kind == CANARY_WRITE ? "write" : "read",
                     c->gap_us_max / 1000, s.error, leader_name(sim), c->m.nodes,
                     c->m.o.timing->rtt_us_max, c->m.o.timing->fsync_us_max, c->m.faults);
    }
}

/* Each wait between transfers for speed is twice the last, so it is at most as long as the first
 * plus all the time before it. */
static uint64_t latency_deadline_us(const struct checker *c)
{
    uint64_t window_us = (CANARY_WINDOW + 1) * 4 * (uint64_t)c->m.o.timing->fsync_us_max;
    return c->fast_us + (TRANSFER_WAIT_US + c->fast_us) + PLACEMENT_US + c->gap_us_max + window_us;
}

/* Returns true if the member writes at the required speed. */
static bool check_latency(struct checker *c, uint32_t node)
{
    struct sim *sim = c->m.o.sim;
    struct canary_status write = canaries_status(c->canaries, node, CANARY_WRITE);
    uint64_t limit_us = median_us_max(&c->m, node);
    if (write.median_us > limit_us && sim->now_us > latency_deadline_us(c))
        sim_fail(sim,
                 "L1: the median write at %s takes %" PRIu64 " us, over the limit of %" PRIu64
                 " us; leader %s, best n%u, majority %x, RTT %u us, fsync %u us; %s",
                 sim->hosts[node].name, write.median_us, limit_us, leader_name(sim),
                 best_leader(&c->m) + 1, c->m.nodes, c->m.o.timing->rtt_us_max,
                 c->m.o.timing->fsync_us_max, c->m.faults);
    return write.median_us <= limit_us;
}

static bool has_served_since(const struct checker *c, uint32_t node, uint64_t since_us)
{
    return canaries_status(c->canaries, node, CANARY_WRITE).ok_us > since_us &&
           canaries_status(c->canaries, node, CANARY_READ).ok_us > since_us;
}

/* Returns true if the long-lived clients are being served. They report a loss themselves. */
static bool check_long_lived(struct checker *c, int64_t revision, uint64_t deadline_us)
{
    bool has_events = watchers_have_reached(c->watchers, revision);
    bool are_served = has_events && lease_holders_have_renewed(c->holders, 0);
    if (!are_served && c->m.o.sim->now_us > deadline_us)
        sim_fail(c->m.o.sim, "L2: %s; majority %x; %s",
                 has_events ? "a lease was never granted" : "a watch has gone silent", c->m.nodes,
                 c->m.faults);
    return are_served;
}

/* Returns the outcome. The phase ends only while every member is serving at the required speed, so
 * an outage or slowdown that begins late is held to its bound too. */
static const char *observe(struct checker *c)
{
    struct sim *sim = c->m.o.sim;
    uint64_t until_us = sim->now_us + c->gap_us_max + WATCH_US;
    int64_t revision = 0; /* at until_us */
    bool has_kept = false;
    for (bool is_done = false; !is_done && !sim->has_failed;) {
        region_turn(c->m.o.region);
        sim_run_until(sim, sim->now_us + STEP_US);
        if (exempt_if(!majority_is_quorum(sim, c->m.nodes), EXEMPT_MAJORITY_CHANGED))
            return "ended by a membership change";
        bool is_fast = true, has_served = true;
        for (uint32_t i = 0; i < sim->options.node_count; i++) {
            if (!majority_has(&c->m, i))
                continue;
            check_progress(c, i);
            is_fast &= check_latency(c, i);
            has_served &= has_served_since(c, i, until_us);
        }
        if (is_fast)
            c->fast_us = sim->now_us;
        if (sim->now_us <= until_us)
            revision = sim_check_changes(sim)->revision;
        else if (!has_kept)
            has_kept = check_long_lived(c, revision, until_us + 2 * c->gap_us_max);
        is_done = is_fast && has_served && has_kept;
    }
    return sim->has_failed ? "failed" : "served";
}

static void on_closed(void *owner)
{
    --*(int *)owner;
}

void majority_check(const struct majority_options *options)
{
    struct sim *sim = options->sim;
    struct checker c = { .m = { .o = *options, .rng = sim_rng(sim, SIM_RNG_MAJORITY, 0, 0) },
                         .fast_us = sim->now_us };
    if (!majority_faults_begin(&c.m)) {
        exempt_count(EXEMPT_MAJORITY_TOO_FEW);
        return;
    }
    c.m.connected = connected_nodes(sim);
    c.gap_us_max = gap_us_max(&c.m);
    /* The pause keeps the requests from falling into step with the fsyncs. */
    c.canaries =
        canaries_open(sim, c.m.nodes, CANARY_PAUSE_MS + options->timing->fsync_us_max / 1000,
                      (uint32_t)(c.gap_us_max / 1000));
    c.watchers = watchers_open_long_lived(sim, c.m.nodes);
    c.holders = lease_holders_open(sim, c.m.nodes, lease_holders_ttl_s(c.gap_us_max));
    tally_add(options->tally, "majority: outcome: %s", observe(&c));
    if (sim->has_failed)
        return;
    int open_count = 3;
    canaries_close(c.canaries, on_closed, &open_count);
    watchers_close(c.watchers, on_closed, &open_count);
    lease_holders_close(c.holders, on_closed, &open_count);
    while (open_count > 0 && !sim->has_failed)
        sim_run_until(sim, sim->now_us + STEP_US);
    majority_faults_end(&c.m);
}

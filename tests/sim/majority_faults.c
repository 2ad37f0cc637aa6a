/* Picks the majority, and injects permanent faults outside it. */
#include <stdio.h>

#include "base/assert.h"
#include "tests/sim/check.h"
#include "tests/sim/exempt.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/majority_internal.h"

enum {
    HUNG_US = 2000000000, /* longer than any phase */
    SHUTDOWN_US_MAX = 120000000,
    STEP_US = 50000,
    BUSY_US_MAX = 100000,
    SLOW_LINK_US_MAX = 300000,
    LOSS_PPM_MAX = 300000,
};

/* ---- the members ---- */

static bool is_quorum_of(const struct sim *sim, uint32_t nodes, const struct raft_config *config,
                         unsigned role)
{
    uint32_t voters = 0, inside = 0;
    for (uint32_t k = 0; k < config->member_count; k++) {
        if (!(config->members[k].roles & role))
            continue;
        voters++;
        for (uint32_t i = 0; i < sim->options.node_count; i++)
            inside += (nodes & 1u << i) && sim->hosts[i].member_id == config->members[k].id;
    }
    return voters == 0 || 2 * inside > voters;
}

static bool is_quorum_in(const struct sim *sim, uint32_t nodes, const struct raft_config *config)
{
    return is_quorum_of(sim, nodes, config, RAFT_VOTER) &&
           is_quorum_of(sim, nodes, config, RAFT_VOTER_OUTGOING);
}

bool majority_is_quorum(const struct sim *sim, uint32_t nodes)
{
    const struct raft_config *applied = sim_check_config(sim);
    bool holds = applied->member_count > 0 && is_quorum_in(sim, nodes, applied);
    for (uint32_t i = 0; i < sim->options.node_count && holds; i++) {
        const struct sim_host *h = &sim->hosts[i];
        if (nodes & 1u << i)
            holds = h->is_used && sim_check_is_member(sim, h->member_id);
        if (holds && h->is_used && h->last_config.index > sim_check_applied(sim))
            holds = is_quorum_in(sim, nodes, &h->last_config.config);
    }
    return holds;
}

static bool is_intact(const struct sim_host *h)
{
    return h->is_used && !h->is_stopping && h->could_vote && h->damage == DAMAGE_NONE &&
           sim_check_is_member(h->sim, h->member_id);
}

/* Starts with all intact members, and leaves out as many as possible, beginning with `first`. */
static bool members_pick(struct majority *m, uint32_t first)
{
    struct sim *sim = m->o.sim;
    uint32_t n = sim->options.node_count;
    for (uint32_t i = 0; i < n; i++)
        m->nodes |= (uint32_t)is_intact(&sim->hosts[i]) << i;
    for (uint32_t left = m->nodes; left != 0;) {
        uint32_t bit = 1u << prng_below(&m->rng, n);
        if (!(bit & (left & first ? left & first : left)))
            continue;
        if (majority_is_quorum(sim, m->nodes & ~bit))
            m->nodes &= ~bit;
        left &= ~bit;
    }
    return majority_is_quorum(sim, m->nodes);
}

static struct sim_host *member_pick(struct majority *m)
{
    for (;;) {
        uint32_t i = (uint32_t)prng_below(&m->rng, m->o.sim->options.node_count);
        if (majority_has(m, i))
            return &m->o.sim->hosts[i];
    }
}

/* ---- faults of one host outside the majority ---- */

enum outside {
    OUTSIDE_KILLED,
    OUTSIDE_ONE_LINK_CUT,
    OUTSIDE_NO_POWER,
    OUTSIDE_PAUSED,
    OUTSIDE_SLOW_CPU,
    OUTSIDE_SLOW_DISK,
    OUTSIDE_HUNG_DISK,
    OUTSIDE_SLOW_LINKS,
    OUTSIDE_LOSSY_LINKS,
    OUTSIDE_MUTE,
    OUTSIDE_DEAF,
    OUTSIDE_MIXED_LINKS,
    OUTSIDE_HEALTHY,
    OUTSIDE_KINDS
};

static const char *const outside_names[OUTSIDE_KINDS] = {
    [OUTSIDE_KILLED] = "is killed",
    [OUTSIDE_ONE_LINK_CUT] = "has one link cut",
    [OUTSIDE_NO_POWER] = "has no power",
    [OUTSIDE_PAUSED] = "is paused",
    [OUTSIDE_SLOW_CPU] = "has a slow CPU",
    [OUTSIDE_SLOW_DISK] = "has a slow disk",
    [OUTSIDE_HUNG_DISK] = "has a hung disk",
    [OUTSIDE_SLOW_LINKS] = "has slow links",
    [OUTSIDE_LOSSY_LINKS] = "has lossy links",
    [OUTSIDE_MUTE] = "cannot send",
    [OUTSIDE_DEAF] = "cannot receive",
    [OUTSIDE_MIXED_LINKS] = "has various link faults",
    [OUTSIDE_HEALTHY] = "is healthy",
};

static void note(struct majority *m, const char *who, const char *what)
{
    size_t at = strlen(m->faults);
    snprintf(m->faults + at, sizeof m->faults - at, "%s%s %s", at > 0 ? ", " : "", who, what);
}

static void cut(struct majority *m, uint32_t from, uint32_t to)
{
    if (!(m->cut[from] & 1u << to))
        sim_net_link(&m->o.sim->net, from, to)->blocked++;
    m->cut[from] |= 1u << to;
}

static void link_degrade(struct majority *m, uint32_t a, uint32_t b, enum outside kind,
                         uint32_t slow_us, uint32_t loss_ppm)
{
    struct sim_link *out = sim_net_link(&m->o.sim->net, a, b);
    struct sim_link *in = sim_net_link(&m->o.sim->net, b, a);
    if (kind == OUTSIDE_SLOW_LINKS)
        out->slow_us = in->slow_us = slow_us;
    if (kind == OUTSIDE_LOSSY_LINKS)
        out->loss_ppm = in->loss_ppm = loss_ppm;
    if (kind == OUTSIDE_ONE_LINK_CUT || kind == OUTSIDE_MUTE)
        cut(m, a, b);
    if (kind == OUTSIDE_ONE_LINK_CUT || kind == OUTSIDE_DEAF)
        cut(m, b, a);
}

static void links_degrade(struct majority *m, const struct sim_host *h, enum outside kind)
{
    static const enum outside mixed[] = { OUTSIDE_ONE_LINK_CUT, OUTSIDE_SLOW_LINKS,
                                          OUTSIDE_LOSSY_LINKS,  OUTSIDE_MUTE,
                                          OUTSIDE_DEAF,         OUTSIDE_HEALTHY };
    uint32_t slow_us = (uint32_t)prng_below(&m->rng, SLOW_LINK_US_MAX);
    uint32_t loss_ppm = (uint32_t)prng_below(&m->rng, LOSS_PPM_MAX);
    uint32_t only = member_pick(m)->index;
    for (uint32_t b = 0; b < m->o.sim->options.node_count; b++) {
        enum outside any = mixed[prng_below(&m->rng, sizeof mixed / sizeof *mixed)];
        if (b != h->index && (kind != OUTSIDE_ONE_LINK_CUT || b == only))
            link_degrade(m, h->index, b, kind == OUTSIDE_MIXED_LINKS ? any : kind, slow_us,
                         loss_ppm);
    }
}

static void outside_begin(struct majority *m, struct sim_host *h, enum outside kind)
{
    if (kind == OUTSIDE_KILLED)
        sim_host_kill(h);
    else if (kind == OUTSIDE_NO_POWER)
        sim_host_cut_power(h);
    else if (kind == OUTSIDE_PAUSED)
        sim_host_pause(h);
    else if (kind == OUTSIDE_SLOW_CPU)
        h->busy_us = timing_log_uniform(&m->rng, 1000, BUSY_US_MAX);
    else if (kind == OUTSIDE_SLOW_DISK)
        h->disk_faults.slow_us = timing_log_uniform(&m->rng, 10000, TIMING_FSYNC_US_MAX);
    else if (kind == OUTSIDE_HUNG_DISK)
        h->disk_faults.stalled_until_us = h->sim->now_us + HUNG_US;
    else
        links_degrade(m, h, kind);
}

/* ---- all faults ---- */

/* Only an otherwise intact cluster can afford the damage (fault.h). */
static bool may_damage(const struct majority *m)
{
    const struct sim *sim = m->o.sim;
    const struct raft_config *config = sim_check_config(sim);
    uint32_t voters = 0;
    for (uint32_t k = 0; k < config->member_count; k++)
        voters += (config->members[k].roles & RAFT_VOTER) != 0;
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (sim->hosts[i].is_used && !is_intact(&sim->hosts[i]))
            return false;
    }
    return voters >= 3 && !sim->options.has_witness;
}

/* With production sizes, the rows are still in the memtable until a clean shutdown flushes them. */
static void store_damage(struct majority *m)
{
    struct sim *sim = m->o.sim;
    struct sim_host *h = member_pick(m);
    uint64_t end_us = sim->now_us + SHUTDOWN_US_MAX;
    sim_host_terminate(h);
    while (h->proc && !sim->has_failed && sim->now_us < end_us)
        sim_run_until(sim, sim->now_us + STEP_US);
    if (h->proc)
        sim_fail(sim, "%s did not exit after SIGTERM", h->name);
    if (sim->has_failed || !h->is_used)
        return;
    fault_damage_row(h, 0, &m->rng);
    IGNORE(sim_host_start(h), "a failed start is retried or fails the run");
    m->damaged = h;
    if (h->damage == DAMAGE_NONE)
        return; /* no client has written a key */
    note(m, h->name, "has a damaged store");
    tally_add(m->o.tally, "majority: a member has a damaged store");
}

static void faults_draw(struct majority *m, const struct sim_host *leader)
{
    struct sim *sim = m->o.sim;
    bool damages = prng_below(&m->rng, 8) == 0 && may_damage(m);
    note(m, leader ? leader->name : "nobody", "led");
    if (damages)
        store_damage(m);
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        struct sim_host *h = &sim->hosts[i];
        if (majority_has(m, i) || !h->is_used)
            continue;
        /* The first two kinds are the most common in practice. */
        enum outside kind = (enum outside)prng_below(
            &m->rng, prng_below(&m->rng, 3) == 0 ? OUTSIDE_NO_POWER : OUTSIDE_KINDS);
        if (damages)
            kind = OUTSIDE_KILLED;
        note(m, h->name, outside_names[kind]);
        if (h == leader)
            tally_add(m->o.tally, "majority: the leader %s", outside_names[kind]);
        outside_begin(m, h, kind);
    }
}

static void faults_keep(struct majority *m, uint32_t faulty)
{
    struct sim *sim = m->o.sim;
    sim_nemesis_heal_only(m->o.nemesis, m->nodes);
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        if (sim->hosts[i].disk_faults.stalled_until_us > sim->now_us)
            outside_begin(m, &sim->hosts[i], OUTSIDE_HUNG_DISK);
    }
    note(m, faulty != 0 ? "earlier faults" : "no earlier faults", "remain");
    tally_add(m->o.tally, "majority: %s", m->faults);
}

static void repositories_set(struct sim *sim, bool are_down, bool are_hung)
{
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        sim->hosts[i].is_cut_off = sim->hosts[i].is_cut_off_from_witness = are_down;
        sim->hosts[i].is_repository_hung = are_hung;
    }
}

static void repository_fault_draw(struct majority *m)
{
    struct sim *sim = m->o.sim;
    uint64_t repository = prng_below(&m->rng, 4);
    repositories_set(sim, repository == 0, repository == 1);
    if (repository <= 1 && (sim->fake_repository || sim->fake_witness))
        note(m, "the repository", repository == 0 ? "is down" : "hangs");
}

/* A new cluster serves only once it has reached its repository, which is an exception to L1. */
static bool awaits_first_timeline(const struct sim *sim)
{
    for (uint32_t i = 0; i < sim->options.node_count; i++) {
        const struct node *node = sim_host_node(&sim->hosts[i]);
        if (node && node_lineage(node)->timeline != 0)
            return false;
    }
    return sim->fake_repository != NULL;
}

bool majority_faults_begin(struct majority *m)
{
    struct sim *sim = m->o.sim;
    const struct sim_host *leader = sim_leader(sim);
    uint32_t faulty = m->o.nemesis ? sim_nemesis_targets(m->o.nemesis) : 0;
    uint32_t first = faulty == 0 && leader ? 1u << leader->index : faulty;
    if (!members_pick(m, prng_below(&m->rng, 4) > 0 ? first : 0))
        return false;
    if (m->o.nemesis)
        faults_keep(m, faulty & ~m->nodes);
    else
        faults_draw(m, leader);
    if (exempt_if(awaits_first_timeline(sim), EXEMPT_MAJORITY_NEW_CLUSTER))
        fake_repository_heal(sim->fake_repository);
    else
        repository_fault_draw(m);
    sim_trace_line(sim, "the majority is nodes %x: %s", m->nodes, m->faults);
    return true;
}

void majority_faults_end(struct majority *m)
{
    struct sim *sim = m->o.sim;
    repositories_set(sim, false, false);
    for (uint32_t a = 0; a < sim->options.node_count; a++) {
        struct sim_host *h = &sim->hosts[a];
        h->busy_us = 0;
        if (h->disk_faults.stalled_until_us > sim->now_us + HUNG_US / 2)
            sim_host_cut_power(h); /* the writes in flight would never complete */
        for (uint32_t b = 0; b < sim->options.node_count; b++)
            sim_net_link(&sim->net, a, b)->blocked -= m->cut[a] >> b & 1;
    }
}

#include "tests/sim/operator/random.h"

#include "server/archiver/order.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"

enum {
    SECONDS_PER_ACTION = 2,
    HOUR_MS = 3600 * 1000,
    ROLLBACK_PUTS_MAX = 40,
    PRUNE_WINDOW_MS = 10000,
    RESTORE_AGO_MS = 15000,
    OUTAGE_MS = 3000,
};

struct action {
    struct world *world;
    struct prng rng; /* its own, so that leaving out an action changes the others little */
};

/* ---- choices ---- */

static uint32_t below(struct action *a, uint64_t bound)
{
    return (uint32_t)prng_below(&a->rng, bound);
}

static bool one_in(struct action *a, uint32_t n)
{
    return below(a, n) == 0;
}

static struct world_host *any_host(struct action *a)
{
    uint32_t site = below(a, WORLD_SITES);
    return world_site(a->world, site) + below(a, a->world->shape.sizes[site]);
}

/* Most commands go to a host on which they can have an effect. */
static struct world_host *likely_host(struct action *a, bool (*suits)(const struct world_host *h))
{
    struct world_host *h = any_host(a);
    for (uint32_t tries = one_in(a, 10) ? 0 : 20; tries > 0 && !suits(h); tries--)
        h = any_host(a);
    return h;
}

static bool is_member(const struct world_host *h)
{
    return h->host->daemon && !world_is_standby(h);
}

static bool is_primary(const struct world_host *h)
{
    const struct oracle *o = &h->world->oracle;
    return is_member(h) && o->writes[h->acked].cluster == o->primary;
}

static bool is_former_primary(const struct world_host *h)
{
    return is_member(h) && (!is_primary(h) || !oracle_is_live(&h->world->oracle, 0));
}

static bool is_down(const struct world_host *h)
{
    return !h->is_enabled;
}

/* Whether a restore or bootstrap on this host has the cluster's ID. */
static bool has_first_flags(const struct world_host *h)
{
    return h->site == 0 || (h->world->shape.has_twin && h->site == WORLD_SITES - 1);
}

/* Whether an action on `h` also applies to `other`. */
static bool covers(const struct world_host *h, const struct world_host *other, bool is_site)
{
    return is_site ? other->site == h->site : other == h;
}

/* Returns the current timeline's number, or sometimes a wrong one. */
static uint32_t timeline_choose(struct action *a)
{
    uint32_t number = archive_current(a->world).number;
    return number > 1 && one_in(a, 4) ? number - 1 : number;
}

static uint64_t patience_choose(struct action *a)
{
    return one_in(a, 4) ? 1 + below(a, 1500) : 10000;
}

/* Usually edits the flags that an action needs, and leaves the others as they were. */
static struct world_flags flags_choose(struct action *a, const struct world_host *h)
{
    struct world_flags flags = one_in(a, 2) ? h->flags : (struct world_flags){ .follows = false };
    if (one_in(a, 4))
        flags.supersedes = timeline_choose(a);
    return flags;
}

/* ---- processes and disks ---- */

static void stop(struct action *a)
{
    struct world_host *target = likely_host(a, is_member);
    bool is_site = !one_in(a, 3), is_graceful = one_in(a, 3);
    WORLD_EACH (h, a->world)
        if (covers(target, h, is_site))
            world_stop(h, is_graceful);
}

static void restart(struct action *a)
{
    struct world_host *target = likely_host(a, is_down);
    bool is_site = !one_in(a, 4);
    WORLD_EACH (h, a->world)
        if (covers(target, h, is_site))
            world_start(h, h->flags);
}

static void follow(struct action *a)
{
    struct world_host *target = likely_host(a, is_former_primary);
    bool is_site = !one_in(a, 3);
    WORLD_EACH (h, a->world) {
        struct world_flags flags = { true, false, h->flags.supersedes, h->flags.start_over };
        if (covers(target, h, is_site))
            world_start(h, flags);
    }
}

static void wipe(struct action *a)
{
    struct world_host *target = any_host(a);
    bool is_site = one_in(a, 2), is_all = one_in(a, 10);
    WORLD_EACH (h, a->world) {
        if (!is_all && !covers(target, h, is_site))
            continue;
        world_wipe(h);
        world_start(h, h->flags);
    }
}

/* Only the archive can reveal that disks are old, so they are put back only while it is reachable
 * and has a later write. */
static void roll_disks_back(struct action *a)
{
    struct world *w = a->world;
    const struct oracle *o = &w->oracle;
    struct disk_copy copies[SIM_NODES_MAX];
    const struct world_host *target = likely_host(a, is_primary);
    world_heal(w);
    world_disks_copy(w, target->site, copies);
    uint32_t copied = o->write_count;
    world_advance(w, 2 * ORACLE_ARCHIVED_US / 1000 + below(a, OUTAGE_MS));
    if (is_primary(target) && o->archived > copied) {
        tally_add(&w->tally, "rollback: of the primary's disks");
        world_disks_install(w, target->site, copies);
        world_advance(w, OUTAGE_MS);
        return;
    }
    for (uint32_t i = 0; i < w->shape.sizes[target->site] && !w->sim->has_failed; i++)
        disk_copy_drop(&copies[i]);
}

static void start_over(struct action *a)
{
    struct world_host *target = likely_host(a, has_first_flags);
    struct world_flags flags = flags_choose(a, target);
    flags.follows = false;
    if (!one_in(a, 3)) {
        const struct timeline_record current = archive_current(a->world);
        flags.start_over = (struct start_over){ current.history, current.number };
    }
    WORLD_EACH_AT (h, a->world, target->site) {
        world_wipe(h);
        world_start(h, flags);
    }
}

/* Many recoveries happen during an outage: of the site itself, or of the one that it replaces. */
static void outage_choose(struct action *a, struct world_host *target)
{
    uint32_t site = one_in(a, 2) ? target->site : likely_host(a, is_primary)->site;
    if (!one_in(a, 3))
        return;
    WORLD_EACH_AT (h, a->world, site)
        world_fault_set(h, WORLD_CUT_OFF);
    world_advance(a->world, below(a, OUTAGE_MS));
}

static void isolate(const struct world_host *target, bool is_site)
{
    WORLD_EACH (h, target->world) {
        WORLD_EACH (other, target->world) {
            if (covers(target, h, is_site) != covers(target, other, is_site))
                scenario_block(h->world->run, h->host->index, other->host->index);
        }
    }
}

static void force(struct action *a)
{
    struct world_host *h = one_in(a, 4) ? any_host(a) : likely_host(a, is_member);
    struct world_flags flags = flags_choose(a, h);
    bool is_alone = one_in(a, 2);
    flags.forces = true;
    outage_choose(a, h);
    if (!is_alone && !one_in(a, 4))
        isolate(h, false);
    WORLD_EACH_AT (peer, a->world, h->site)
        if (is_alone)
            world_stop(peer, false);
    if (!one_in(a, 4))
        world_force_again(h);
    if (h->fault != WORLD_HEALTHY && is_alone && is_member(h))
        world_force_without_archive(h, flags);
    else
        world_start(h, flags);
}

static struct recovery_target target_choose(struct action *a)
{
    struct world *w = a->world;
    struct io *io = sim_host_io(&w->sim->hosts[w->host_count]);
    uint32_t id = below(a, w->oracle.write_count + 1);
    while (id > 0 && !w->oracle.writes[id].cluster)
        id--;
    if (one_in(a, 2) || id == 0)
        return (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST };
    if (one_in(a, 3))
        return (struct recovery_target){ .kind = RECOVERY_TARGET_TIME,
                                         .wall_ms = io->ops->wall_ms(io) - below(a, RESTORE_AGO_MS),
                                         .now_ms = io->ops->wall_ms(io) };
    return (struct recovery_target){ .kind = RECOVERY_TARGET_REVISION,
                                     .revision = w->oracle.writes[id].revision };
}

static void restore(struct action *a)
{
    struct world_host *target = likely_host(a, has_first_flags);
    struct world_flags flags = flags_choose(a, target);
    if (!archive_restore(a->world, target->site, target_choose(a)) || one_in(a, 6))
        return;
    WORLD_EACH_AT (h, a->world, target->site)
        world_start(h, flags);
}

/* ---- commands ---- */

/* The rest of the standby's group may still stream from the primary. */
static void other_sites_block(const struct world_host *h)
{
    WORLD_EACH (other, h->world)
        if (other->site != h->site)
            scenario_block(h->world->run, h->host->index, other->host->index);
    world_advance(h->world, OUTAGE_MS);
}

static void promote(struct action *a)
{
    const struct timeline_record current = archive_current(a->world);
    bool replaces = current.reason == EPOCH_PROMOTION && one_in(a, 3);
    const struct promote_flags flags = { .forces = !one_in(a, 3),
                                         .confirms = !one_in(a, 4),
                                         .without_archive = one_in(a, 3),
                                         .keeps_revisions = one_in(a, 25),
                                         .instead_of = replaces ? current.writer : NULL };
    struct world_host *h = likely_host(a, world_is_standby);
    outage_choose(a, h);
    a->world->hidden_from_operator = one_in(a, 2) ? ~(1u << h->host->index) : 0;
    uint64_t patience_ms = patience_choose(a);
    if (a->world->shape.streams && a->world->shape.sizes[h->site] > 1 && one_in(a, 2))
        other_sites_block(h);
    command_promote(h, flags, patience_ms);
    a->world->hidden_from_operator = 0;
}

static void switch_over(struct action *a)
{
    struct world_host *from = likely_host(a, is_primary);
    struct world_host *to = likely_host(a, world_is_standby);
    if (command_switch(from, to, one_in(a, 2) ? 1 + below(a, 2500) : 10000).code != 0 &&
        !one_in(a, 3))
        command_unfence(from, 0, patience_choose(a));
}

static void unfence(struct action *a)
{
    struct world_host *h = likely_host(a, is_former_primary);
    uint32_t supersedes = one_in(a, 3) ? 0 : timeline_choose(a);
    if (one_in(a, 6))
        command_disarm(h);
    else
        command_unfence(h, supersedes, patience_choose(a));
}

/* The command gets nowhere, and its obstacle is removed only after the operator has left. */
static void abandon(struct action *a)
{
    static const enum world_fault faults[] = { WORLD_CUT_OFF, WORLD_HUNG, WORLD_LATE_PUTS };
    enum { PROMOTE, SWITCH, UNFENCE, COMMANDS };
    uint32_t command = below(a, COMMANDS);
    struct world_host *h =
        likely_host(a, command == UNFENCE ? is_former_primary : world_is_standby);
    enum world_fault fault = faults[below(a, sizeof faults / sizeof faults[0])];
    if (command == SWITCH) /* its checks would refuse to begin otherwise */
        command_switch(likely_host(a, is_primary), h, 1 + below(a, 2500));
    WORLD_EACH_AT (peer, a->world, h->site)
        world_fault_set(peer, fault);
    if (command == PROMOTE)
        command_promote(h, (struct promote_flags){ .forces = true }, 1 + below(a, OUTAGE_MS));
    if (command == UNFENCE)
        command_unfence(h, timeline_choose(a), 1 + below(a, OUTAGE_MS));
    world_advance(a->world, ORDER_TTL_MS + below(a, 3 * OUTAGE_MS));
    if (one_in(a, 3))
        world_start(h, h->flags);
    if (one_in(a, 3))
        command_unfence(likely_host(a, is_primary), 0, patience_choose(a));
    WORLD_EACH_AT (peer, a->world, h->site)
        world_fault_set(peer, WORLD_HEALTHY);
}

static void prune(struct action *a)
{
    archive_prune(a->world, below(a, PRUNE_WINDOW_MS));
}

static void drill(struct action *a)
{
    archive_drill(a->world);
}

/* ---- faults ---- */

static void fault(struct action *a)
{
    struct world_host *target = any_host(a);
    enum world_fault kind = one_in(a, 3) ? WORLD_CUT_OFF : 1 + below(a, WORLD_FAULT_COUNT - 1);
    bool is_site = !one_in(a, 4), is_all = kind != WORLD_PAUSED && one_in(a, 6);
    WORLD_EACH (h, a->world)
        if (is_all || covers(target, h, is_site))
            world_fault_set(h, kind);
}

/* The store itself throttles or is down, for all its clients and for a few seconds. Half of the
 * time, the next actions begin meanwhile. */
static void store_trouble(struct action *a)
{
    enum world_fault kind = one_in(a, 3) ? WORLD_CUT_OFF : WORLD_THROTTLED;
    WORLD_EACH (h, a->world)
        if (h->fault == WORLD_HEALTHY)
            world_fault_set(h, kind);
    if (one_in(a, 2))
        return;
    world_advance(a->world, below(a, 3 * OUTAGE_MS));
    WORLD_EACH (h, a->world)
        if (h->fault == kind)
            world_fault_set(h, WORLD_HEALTHY);
}

static void partition(struct action *a)
{
    struct world_host *target = likely_host(a, is_member);
    isolate(target, one_in(a, 2));
}

static void heal(struct action *a)
{
    world_heal(a->world);
}

static void skew(struct action *a)
{
    struct world_host *h = any_host(a);
    h->host->clock_offset_ms = (int64_t)below(a, 2 * HOUR_MS) - HOUR_MS;
    h->host->clock_offset_ms /= one_in(a, 2) ? 1 : 1000;
}

static void stall_bases(struct action *a)
{
    restorable_stall_bases(a->world, 1 + below(a, 40000));
}

static void roll_back(struct action *a)
{
    archive_roll_back(a->world, 1 + below(a, ROLLBACK_PUTS_MAX));
}

/* ---- disasters ---- */

/* Earlier actions seldom leave much that is survivable, so the operator often tidies up first. */
static void disaster(struct action *a)
{
    enum { TIDY_MS = 5000 };
    struct world *w = a->world;
    if (one_in(a, 2)) {
        world_heal(w);
        WORLD_EACH (h, w)
            if (is_down(h))
                world_start(h, h->flags);
        world_advance(w, TIDY_MS);
    }
    uint32_t site = likely_host(a, is_primary)->site;
    enum health_disaster kind = below(a, HEALTH_DISASTERS);
    if (kind <= HEALTH_DISASTER_ZONE && w->shape.sizes[site] == 1 && !one_in(a, 8))
        kind = HEALTH_DISASTER_REGION;
    for (uint32_t other = 0; other < WORLD_SITES && kind == HEALTH_DISASTER_REGION; other++) {
        uint32_t flaw = below(a, 2 * DISASTER_FLAWS);
        if (other != site && flaw < DISASTER_FLAWS)
            disaster_flaw_inject(w, other, flaw, one_in(a, 2));
    }
    disaster_try(w, site, kind, &a->rng);
}

/* ---- a run ---- */

static const struct {
    const char *name;
    void (*run)(struct action *a);
    uint32_t weight;
} actions[] = {
    { "stop", stop, 7 },
    { "restart with the same flags", restart, 8 },
    { "restart with --standby-of", follow, 9 },
    { "wipe", wipe, 4 },
    { "roll back the disks", roll_disks_back, 3 },
    { "bootstrap again", start_over, 3 },
    { "force", force, 8 },
    { "restore", restore, 9 },
    { "promote", promote, 11 },
    { "switch", switch_over, 7 },
    { "unfence", unfence, 7 },
    { "abandon a command", abandon, 3 },
    { "disaster", disaster, 9 },
    { "prune", prune, 3 },
    { "test restore", drill, 3 },
    { "repository fault or pause", fault, 11 },
    { "the store throttles or is down", store_trouble, 6 },
    { "partition", partition, 3 },
    { "base backups fail", stall_bases, 6 },
    { "heal", heal, 9 },
    { "skew a clock", skew, 3 },
    { "roll back the repository", roll_back, 1 },
};

static void action_run(struct world *w, uint32_t number, bool is_left_out)
{
    static const uint32_t pauses_ms[] = { 50, 500, 2000, 5000, 9000 };
    struct action a = { w, sim_rng(w->sim, SIM_RNG_FAULT, number, 0) };
    uint32_t sum = 0;
    size_t i = 0;
    for (size_t k = 0; k < sizeof actions / sizeof actions[0]; k++)
        sum += actions[k].weight;
    for (uint32_t pick = below(&a, sum); pick >= actions[i].weight; i++)
        pick -= actions[i].weight;
    uint32_t pause_ms = below(&a, pauses_ms[below(&a, sizeof pauses_ms / sizeof pauses_ms[0])]);
    if (!is_left_out) {
        sim_trace_line(w->sim, "action %u: %s", number, actions[i].name);
        tally_add(&w->tally, "action: %s", actions[i].name);
        actions[i].run(&a);
    }
    world_advance(w, pause_ms);
}

static struct world_shape shape_choose(uint64_t seed)
{
    struct action a = { .rng = prng_seeded(seed) };
    struct world_shape shape = { .sizes = { 1, 1, 1 } };
    shape.sizes[0] = one_in(&a, 2) ? 3 : 1;
    shape.sizes[1] = one_in(&a, 3) ? 3 : 1;
    shape.has_lease = one_in(&a, 3);
    shape.streams = one_in(&a, 3);
    shape.has_twin = shape.sizes[0] == 1 && !one_in(&a, 4);
    shape.lookup_ms = one_in(&a, 2) ? below(&a, 12000) : 0;
    shape.zones = one_in(&a, 4) ? "aab" : "abc";
    shape.machines = one_in(&a, 4) ? "xyy" : "xyz";
    return shape;
}

static void outcomes_count(struct world *w)
{
    const struct oracle *o = &w->oracle;
    for (uint32_t i = 1; i < o->cluster_count; i++)
        tally_add(&w->tally, "new cluster: %s",
                  o->clusters[i].primary_us != 0 ? "became the primary" : "wrote only unconfirmed");
    if (o->overlap_count > 0)
        tally_add(&w->tally, "end: a superseded cluster had written, by an exception");
    if (o->has_lease)
        tally_add(&w->tally, "end: the run had --backup-lease");
}

uint32_t random_operator_actions(const struct run_options *options)
{
    return options->seconds / SECONDS_PER_ACTION;
}

struct run_result random_operator_run(const struct run_options *options)
{
    const struct world_shape shape = shape_choose(options->seed);
    struct scenario_run s;
    scenario_run_open(&s, &(struct scenario_run_options){ .seed = options->seed,
                                                          .node_count = world_host_count(&shape),
                                                          .is_archived = true,
                                                          .is_traced = options->is_traced,
                                                          .is_logged = options->is_logged });
    sim_trace_line(s.sim, "sites of %u, %u and %u hosts; lease %d, streaming %d, twin %d",
                   shape.sizes[0], shape.sizes[1], shape.sizes[2], shape.has_lease, shape.streams,
                   shape.has_twin);
    fake_repository_traits_draw(s.sim->fake_repository);
    struct world *w = world_open(&s, &shape);
    uint32_t count = random_operator_actions(options);
    for (uint32_t number = 0; number < count && !s.sim->has_failed; number++) {
        bool is_left_out = false;
        for (uint32_t i = 0; i < options->left_out_count; i++)
            is_left_out |= options->left_out[i] == number;
        action_run(w, number, is_left_out);
    }
    restorable_stall_bases(w, 0);
    if (!s.sim->has_failed)
        recovery_finish(w);
    outcomes_count(w);
    struct run_result result = { .hash = s.sim->trace.hash,
                                 .event_count = s.sim->event_count,
                                 .virtual_us = s.sim->now_us,
                                 .op_count = w->oracle.write_count,
                                 .fault_count = count,
                                 .tally = w->tally };
    world_close(w);
    result.is_good = scenario_run_close(&s);
    return result;
}

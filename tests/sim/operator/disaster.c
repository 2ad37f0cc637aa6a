/* If the assessment says that a disaster is survivable, it is inflicted, and recovery must succeed.
 *
 * An answer holds only as of its evidence, so the faults that are in effect first get time to show.
 * They then stay in effect. An answer of "untested" is held to the same standard as "yes". */
#include <inttypes.h>

#include "proto/pb_arena.h"
#include "state/members/epoch.h"
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

enum {
    STEP_MS = 100,
    SETTLE_MS = 6000,
    RETRY_MS = 2000,
    EVIDENCE_MS = 34000, /* by then, a standby's last check is stale */
    ELECTION_MS = 15000,
    FAILOVER_MS = 180000, /* each job of a slow repository may take 15 s */
    RESTORE_MS = 40000,
    ROLLBACK_US = 90000000, /* the leader scans the archive once a minute */
    REPORTS_BYTES_MAX = 16 << 20,
};

struct trial {
    struct world *world;
    uint32_t site;
    enum health_disaster disaster;
    bool asks_standbys; /* as with --standby-endpoints; the console does not */
    struct arena arena;
    uint64_t assessed_us;
    uint64_t epoch;     /* of the cluster that was assessed */
    uint32_t must_keep; /* the newest write that the answer promises */
};

static struct health health; /* large */

static const char *name_of(const struct trial *t)
{
    return health_recovery_cells(&health, t->disaster).title;
}

static bool outcome(const struct trial *t, const char *text, bool result)
{
    sim_trace_line(t->world->sim, "losing %s: %s", name_of(t), text);
    tally_add(&t->world->tally, "losing %s: %s", name_of(t), text);
    return result;
}

/* ---- the assessment ---- */

static const Holdfastpb__MemberStatsResponse *report_get(struct trial *t, struct world_host *h)
{
    Holdfastpb__MemberStatsRequest request = HOLDFASTPB__MEMBER_STATS_REQUEST__INIT;
    request.gathers = true;
    request.after_ms = UINT64_MAX; /* samples have the real CPU time */
    const struct scenario_op *op = scenario_begin(
        t->world->run, h->host->index, "/holdfastpb.Operations/MemberStats", &request.base);
    while (!op->is_done && !t->world->sim->has_failed)
        world_advance(t->world, STEP_MS / 10);
    if (!op->response.is_ok)
        return NULL;
    return (Holdfastpb__MemberStatsResponse *)pb_arena_unpack(
        &t->arena, &holdfastpb__member_stats_response__descriptor, op->call.response);
}

static const struct health_recovery *assess(struct trial *t)
{
    struct health_source sources[SIM_NODES_MAX];
    size_t count = 0;
    arena_reset(&t->arena);
    t->assessed_us = t->world->sim->now_us;
    for (enum health_origin origin = HEALTH_ENDPOINT; origin <= HEALTH_STANDBY_ENDPOINT; origin++) {
        WORLD_EACH (h, t->world) {
            bool is_asked = origin == HEALTH_ENDPOINT
                                ? h->site == t->site
                                : h->site != t->site && t->asks_standbys && world_is_standby(h);
            if (is_asked && h->host->daemon && h->fault != WORLD_PAUSED)
                sources[count++] = (struct health_source){ origin, slice_of_text(h->host->name),
                                                           .response = report_get(t, h) };
        }
    }
    health_assess(&(struct health_input){ .sources = sources, .count = count }, &health);
    return &health.recoveries[t->disaster];
}

/* Returns the first answer that is negative, or rests on a check since the faults began. A recovery
 * that was under way may store its timeline record meanwhile, and counts as a new fault. */
static const struct health_recovery *answer_await(struct trial *t)
{
    struct world *w = t->world;
    const struct health_recovery *r;
    uint32_t timeline;
    do {
        uint64_t began_us = w->sim->now_us;
        timeline = archive_current(w).number;
        world_advance(w, SETTLE_MS);
        r = assess(t);
        while (r->standby && !w->sim->has_failed &&
               w->sim->now_us < began_us + EVIDENCE_MS * 1000 &&
               began_us + r->shown_ms * 1000 >= t->assessed_us) {
            world_advance(w, RETRY_MS);
            r = assess(t);
        }
    } while (archive_current(w).number != timeline && !w->sim->has_failed);
    sim_trace_line(w->sim, "assessment of site %u: losing %s: %s (%s), loss %s", t->site,
                   name_of(t), health_recovery_cells(&health, t->disaster).answer, r->text,
                   health_recovery_cells(&health, t->disaster).loss);
    return r;
}

/* Returns the newest write that the cluster had acknowledged `loss_ms` before the assessment. */
static uint32_t promise_find(const struct trial *t, uint64_t loss_ms)
{
    const struct oracle *o = &t->world->oracle;
    uint32_t id = 0;
    WORLD_EACH_AT (h, t->world, t->site)
        if (h->acked > id && o->writes[h->acked].cluster &&
            o->writes[h->acked].cluster->epoch == t->epoch)
            id = h->acked;
    if (loss_ms == HEALTH_UNKNOWN_MS)
        return 0;
    while (id != 0 &&
           (!o->writes[id].cluster || o->writes[id].acked_us + loss_ms * 1000 > t->assessed_us))
        id = o->writes[id].parent;
    return id;
}

/* ---- recovery ---- */

static bool is_superseded(const struct trial *t)
{
    return archive_current(t->world).epoch != t->epoch;
}

/* Waits until the site acknowledges a new write, and checks what that follows. */
static bool service_await(const struct trial *t, uint32_t site, uint64_t within_ms)
{
    struct world *w = t->world;
    uint32_t before = w->oracle.write_count;
    for (uint64_t ms = 0; ms < within_ms && !w->sim->has_failed; ms += STEP_MS) {
        WORLD_EACH_AT (h, w, site)
            if (h->acked > before)
                return scenario_expect(w->run, oracle_includes(&w->oracle, h->acked, t->must_keep),
                                       "losing %s lost write %u, which is more than was stated",
                                       name_of(t), t->must_keep);
        world_advance(w, STEP_MS);
    }
    return false;
}

static bool recovery_expect(const struct trial *t, bool has_recovered, const char *details)
{
    return scenario_expect(t->world->run, has_recovered,
                           "losing %s was said to be survivable (%s), but is not. %s", name_of(t),
                           health.recoveries[t->disaster].text, details) &&
           outcome(t, "inflicted, and recovered", true);
}

/* The victims are chosen by the flags that the hosts really have. A lease is an exception to L1,
 * and no report says whether a follower reaches the repository. */
static bool members_lose(struct trial *t, struct prng *rng)
{
    struct world *w = t->world;
    const struct world_host *first = world_site(w, t->site);
    const char *domains = t->disaster == HEALTH_DISASTER_ZONE ? w->shape.zones : w->shape.machines;
    char lost = domains[prng_below(rng, w->shape.sizes[t->site])];
    WORLD_EACH_AT (h, w, t->site) {
        if (domains[h - first] == lost)
            world_stop(h, false);
        else if (w->shape.has_lease && h->fault != WORLD_PAUSED)
            world_fault_set(h, WORLD_HEALTHY);
    }
    bool serves = service_await(t, t->site, ELECTION_MS);
    if (!serves && is_superseded(t))
        return outcome(t, "inflicted, but superseded", true);
    return recovery_expect(t, serves, "");
}

/* Returns NULL unless exactly one standby has the address; a twin shares that of another host. */
static struct world_host *host_of(struct world *w, const struct health_standby *standby)
{
    struct world_host *found = NULL;
    WORLD_EACH (h, w) {
        if (!world_is_standby(h) ||
            !strstr(world_identity(h)->host->peer_urls[0], standby->address))
            continue;
        if (found)
            return NULL;
        found = h;
    }
    return found;
}

/* Nothing is left but the group of the standby that the answer names. If the region is lost just
 * after a base backup, which the log has yet to reach, the standby restarts with a copy of that,
 * and the command says to run it again. */
static bool region_lose(struct trial *t, const struct health_standby *standby)
{
    struct world *w = t->world;
    struct world_host *chosen = host_of(w, standby);
    if (!chosen)
        return outcome(t, "the standby is ambiguous", false);
    WORLD_EACH (h, w)
        if (h->site != chosen->site || !world_is_standby(h))
            world_stop(h, false);
    const struct promote_flags flags = { .forces = true };
    struct tool_result r = command_promote(chosen, flags, FAILOVER_MS);
    if (r.code != 0 && strstr(r.output, "restarted before the promotion completed")) {
        outcome(t, "the promotion had to be repeated", true);
        world_advance(w, SETTLE_MS);
        r = command_promote(chosen, flags, FAILOVER_MS);
    }
    return recovery_expect(t, r.code == 0 && service_await(t, chosen->site, RESTORE_MS), r.output);
}

/* The new machines have none of the old ones' faults. */
static bool disks_lose(struct trial *t)
{
    struct world *w = t->world;
    WORLD_EACH (h, w)
        world_wipe(h);
    world_heal(w);
    if (is_superseded(t))
        return outcome(t, "inflicted, but superseded", true);
    if (!archive_restore(w, 0, (struct recovery_target){ .kind = RECOVERY_TARGET_LATEST }))
        return recovery_expect(t, false, "The restore has failed.");
    WORLD_EACH_AT (h, w, 0)
        world_start(h, (struct world_flags){ .follows = false });
    return recovery_expect(t, service_await(t, 0, RESTORE_MS), "");
}

static bool trial_run(struct trial *t, struct prng *rng)
{
    struct world *w = t->world;
    const struct health_recovery *r = answer_await(t);
    if (r->status > HEALTH_WARNING || w->sim->has_failed)
        return outcome(t, r->status == HEALTH_FAILED ? "said no" : "said unknown", false);
    if (health.view->cluster_id != w->oracle.cluster_id)
        return outcome(t, "another cluster was assessed", false);
    t->epoch = epoch_of(health.view->term);
    t->must_keep = promise_find(t, r->loss_ms);
    if (r->standby)
        return region_lose(t, r->standby);
    if (t->disaster != HEALTH_DISASTER_DISKS)
        return members_lose(t, rng);
    if (w->oracle.rolled_back_us != 0 && w->sim->now_us < w->oracle.rolled_back_us + ROLLBACK_US)
        return outcome(t, "a rollback is too recent", false);
    return disks_lose(t);
}

bool disaster_try(struct world *w, uint32_t site, enum health_disaster disaster, struct prng *rng)
{
    struct trial t = { .world = w, .site = site, .disaster = disaster };
    t.asks_standbys = !w->shape.streams || prng_below(rng, 2) == 0;
    arena_init(&t.arena, REPORTS_BYTES_MAX);
    bool is_inflicted = trial_run(&t, rng);
    arena_done(&t.arena);
    return is_inflicted;
}

void disaster_flaw_inject(struct world *w, uint32_t site, uint32_t flaw, bool spares_one)
{
    static const enum world_fault faults[] = { WORLD_READ_ONLY, WORLD_CUT_OFF, WORLD_HUNG,
                                               WORLD_PAUSED };
    enum { FAULTS = sizeof faults / sizeof faults[0] };
    _Static_assert(FAULTS + 2 == DISASTER_FLAWS, "the others are a crash and a partition");
    WORLD_EACH_AT (h, w, site) {
        if (!world_is_standby(h) || (spares_one && h == world_site(w, site)))
            continue;
        if (flaw < FAULTS)
            world_fault_set(h, faults[flaw]);
        else if (flaw == FAULTS)
            world_stop(h, false);
        else
            scenario_isolate(w->run, h->host->index);
    }
}

/* ---- scenarios ---- */

static struct world *world_of(struct scenario_run *s, const char *zones, const char *machines)
{
    return world_open(s, &(struct world_shape){ .sizes = { 3, 3, 1 },
                                                .streams = prng_below(&s->rng, 2) == 0,
                                                .zones = zones,
                                                .machines = machines });
}

static void survival_expect(struct world *w, uint32_t site, enum health_disaster disaster)
{
    scenario_expect(w->run, disaster_try(w, site, disaster, &w->run->rng),
                    "a healthy cluster is not said to recover: %s",
                    health.recoveries[disaster].text);
}

static void site_restart(struct world *w, uint32_t site)
{
    world_heal(w);
    WORLD_EACH_AT (h, w, site)
        if (!h->is_enabled)
            world_start(h, h->flags);
    world_advance(w, SETTLE_MS);
}

static void test_every_disaster(struct scenario_run *s)
{
    struct world *w = world_of(s, "abc", "xyz");
    survival_expect(w, 0, HEALTH_DISASTER_MEMBER);
    site_restart(w, 0);
    survival_expect(w, 0, HEALTH_DISASTER_ZONE);
    site_restart(w, 0);
    world_stop(world_site(w, 2), false);
    survival_expect(w, 0, HEALTH_DISASTER_REGION);
    survival_expect(w, 1, HEALTH_DISASTER_DISKS);
    world_close(w);
}

/* Every disaster here would be fatal, so none may be inflicted. */
static void test_fatal_disasters(struct scenario_run *s)
{
    struct world *w = world_of(s, "aaa", "xxx");
    disaster_try(w, 0, HEALTH_DISASTER_MEMBER, &s->rng);
    disaster_try(w, 0, HEALTH_DISASTER_ZONE, &s->rng);
    world_stop(world_site(w, 2), false);
    for (uint32_t flaw = 0; flaw < DISASTER_FLAWS && !scenario_has_failed(s); flaw++) {
        disaster_flaw_inject(w, 1, flaw, flaw >= 3); /* the last three need only hit the majority */
        disaster_try(w, 0, HEALTH_DISASTER_REGION, &s->rng);
        site_restart(w, 1);
    }
    survival_expect(w, 0, HEALTH_DISASTER_REGION);
    world_close(w);
}

/* Standbys that follow only the archive look caught up while the cluster cannot archive. */
static void test_stated_loss(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1, 1 } });
    world_fault_set(w->hosts, WORLD_CUT_OFF);
    disaster_try(w, 0, HEALTH_DISASTER_REGION, &s->rng);
    world_close(w);
}

/* The standbys could be promoted, but each lease would expire before it was obtained. */
static void test_slow_lease(struct scenario_run *s)
{
    struct world *w = world_open(
        s, &(struct world_shape){ .sizes = { 1, 1, 1 }, .has_lease = true, .lookup_ms = 3000 });
    world_fault_set(world_site(w, 1), WORLD_SLOW);
    world_fault_set(world_site(w, 2), WORLD_SLOW);
    disaster_try(w, 0, HEALTH_DISASTER_REGION, &s->rng);
    world_close(w);
}

/* Each restart shifts the standby's checks, so that some fall just after a base backup. */
static void test_trailing_log(struct scenario_run *s)
{
    enum { RESTARTS = 16, STEP_COUNT = 33, POLL_MS = 250 };
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 } });
    struct world_host *standby = world_site(w, 1);
    struct trial t = { .world = w, .disaster = HEALTH_DISASTER_REGION, .asks_standbys = true };
    arena_init(&t.arena, REPORTS_BYTES_MAX);
    for (int i = 0; i < RESTARTS * STEP_COUNT && !scenario_has_failed(s); i++) {
        if (i % STEP_COUNT == 0) {
            world_stop(standby, false);
            world_start(standby, standby->flags);
        }
        world_advance(w, POLL_MS);
        const char *answer = assess(&t)->text;
        scenario_expect(s, !strstr(answer, "log is incomplete"), "%s", answer);
    }
    arena_done(&t.arena);
    world_close(w);
}

static void advance(void *owner, uint64_t for_ms)
{
    world_advance(owner, for_ms);
}

/* All three standbys have the same revision, and the first one cannot write. */
static void test_choice_of_standby(struct scenario_run *s)
{
    struct world *w = world_of(s, NULL, NULL);
    world_fault_set(world_site(w, 1), WORLD_READ_ONLY);
    w->is_writing = false;
    world_advance(w, 2 * SETTLE_MS);
    WORLD_EACH_AT (h, w, 0)
        world_stop(h, false);
    WORLD_EACH_AT (h, w, 1)
        h->promoted_us = UINT64_MAX; /* the command runs until the end, and may choose any */
    struct tool_result r = tool_run(&(struct tool_options){ s, advance, w, WORLD_PATIENCE_MS, 0 },
                                    "standby promote --force --command-timeout=1500ms "
                                    "--endpoints=10.0.0.4:2379,10.0.0.5:2379,10.0.0.6:2379");
    scenario_expect(s, r.code == 0, "exit code %d: %s", r.code, r.output);
    world_close(w);
}

const struct scenario scenarios_of_disasters[] = {
    { "promotion-avoids-an-unfit-standby", "`standby promote` chooses a standby that is ready",
      test_choice_of_standby, .nodes = 7, .backup = ARCHIVE_ONLY },
    { "disasters-survived", "a healthy cluster is said to survive each disaster, and does",
      test_every_disaster, .nodes = 7, .backup = ARCHIVE_ONLY },
    { "disasters-foreseen", "a shared host or an unfit standby is never said to be survivable",
      test_fatal_disasters, .nodes = 7, .backup = ARCHIVE_ONLY },
    { "disaster-loss-is-stated", "a failover loses no more than the assessment has said",
      test_stated_loss, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "log-trails-a-base-backup", "a standby stays ready while the log catches up with a backup",
      test_trailing_log, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "disaster-with-a-slow-lease", "a standby that could not keep the lease is not ready",
      test_slow_lease, .nodes = 3, .backup = ARCHIVE_ONLY },
    { 0 },
};

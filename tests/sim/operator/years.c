/* Clusters that run for a long time, and whose costs must not grow with it (A1). */
#include "server/archiver/internal.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

enum {
    ROUNDS = 183,
    ROUND_S = 10 * 24 * 3600,
    FAILOVERS = 105,
    REQUESTS_MAX = 90, /* fewer than there will be timelines */
    STEP_MS = 100,
    SHIP_MS = 2000,
    SETTLE_MS = 60000,
};

static const struct fake_repository_traits old_repository = {
    .age_s = (uint64_t)ROUNDS * ROUND_S,
    .bundle_fanout = 4,
    .members_may_remove = true,
};

/* ---- five years ---- */

/* Both clocks jump while the processes keep running, so their uptime grows too. */
static void time_skip(struct world *w)
{
    w->is_writing = false;
    WORLD_EACH (h, w)
        while (h->write != 0 && !w->sim->has_failed)
            world_advance(w, 1);
    w->sim->now_us += (uint64_t)ROUND_S * 1000000;
    world_advance(w, STEP_MS);
    w->is_writing = true;
}

static bool is_settled(const struct world_host *h, uint32_t primary, uint32_t after_write)
{
    const struct oracle *o = &h->world->oracle;
    const struct node_debug_state *node = sim_host_inspect(h->host);
    if (!node)
        return false;
    if (h->site != primary)
        return world_is_standby(h) && node_lineage(node->node)->epoch == o->primary->epoch;
    const struct membership_member *own = membership_by_id(node->membership, node->member_id);
    return own && own->roles == RAFT_VOTER && !membership_is_joint(node->membership) &&
           h->acked > after_write && o->writes[h->acked].cluster == o->primary;
}

/* Waits until all hosts of one site vote and serve, and the other sites follow them. */
static void settle(struct world *w, uint32_t primary)
{
    uint32_t write = w->oracle.write_count;
    for (uint32_t i = 0; i < WORLD_SITES; i++)
        WORLD_EACH_AT (h, w, (primary + i) % WORLD_SITES)
            for (uint32_t ms = 0; !w->sim->has_failed && !is_settled(h, primary, write);
                 ms += STEP_MS) {
                scenario_expect(w->run, ms < SETTLE_MS, "%s has not recovered: %s", h->host->name,
                                sim_host_waits_for(h->host));
                world_advance(w, STEP_MS);
            }
}

static struct world_host *any_host_at(struct world *w, uint32_t site)
{
    return world_site(w, site) + prng_below(&w->run->rng, w->shape.sizes[site]);
}

static void member_restart(struct world *w, uint32_t site, bool loses_disk)
{
    struct world_host *h = any_host_at(w, site);
    world_stop(h, prng_below(&w->run->rng, 2) == 0);
    if (loses_disk)
        world_wipe(h);
    world_start(h, h->flags);
    settle(w, site);
}

static void fail_over(struct world *w, uint32_t from, uint32_t to)
{
    bool is_planned = prng_below(&w->run->rng, 2) == 0;
    if (is_planned) /* a switchover is refused until the log has reached the newest base backup */
        world_advance(w, SHIP_MS);
    WORLD_EACH_AT (h, w, from)
        if (!is_planned)
            world_stop(h, false);
    struct tool_result r =
        is_planned ? command_switch(world_site(w, from), world_site(w, to), WORLD_PATIENCE_MS)
                   : command_promote(world_site(w, to), (struct promote_flags){ .forces = true },
                                     WORLD_PATIENCE_MS);
    scenario_expect(w->run, r.code == 0, "exit code %d: %s", r.code, r.output);
    WORLD_EACH_AT (h, w, from)
        world_start(h, (struct world_flags){ .follows = true });
    settle(w, to);
}

/* The replacements come first, so that one cluster removes more members than it can remember. */
static void test_five_years(struct scenario_run *s)
{
    struct fake_repository_traits traits = old_repository;
    traits.requests_max = REQUESTS_MAX;
    traits.has_markers = s->sim->options.seed % 2 == 1;
    fake_repository_traits_set(s->sim->fake_repository, traits);
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    uint32_t primary = 0;
    for (uint32_t round = 0; round < ROUNDS && !scenario_has_failed(s); round++) {
        sim_trace_line(s->sim, "round %u", round);
        time_skip(w);
        member_restart(w, primary, false);
        if (round < ROUNDS - FAILOVERS) {
            member_restart(w, primary, true);
            /* If the new member led before the entries in its snapshot were archived, it would
             * leave a gap, and the first switchover would be refused. */
            if (round == ROUNDS - FAILOVERS - 1)
                world_advance(w, SHIP_MS);
            continue;
        }
        fail_over(w, primary, (primary + 1) % WORLD_SITES);
        primary = (primary + 1) % WORLD_SITES;
    }
    if (!scenario_has_failed(s))
        recovery_finish(w);
    world_close(w);
}

/* ---- bundling ---- */

enum { SECONDS = 4 * ARCHIVE_SCAN_MS / 1000 };

static void segments_write(struct scenario_run *s)
{
    for (int i = 0; i < SECONDS; i++) {
        scenario_put(s, scenario_leader(s), "key", "value");
        scenario_advance(s, 1000);
    }
}

/* A leader that misses a segment closes the supposed gap with a base backup. */
static void test_bundled_log(struct scenario_run *s)
{
    struct fake_repository *v = s->sim->fake_repository;
    fake_repository_traits_set(v, old_repository);
    fake_repository_heal(v);
    scenario_start(s);
    segments_write(s);
    scenario_expect(s, fake_repository_name(v, "/log/", SECONDS / 2).text[0] == '\0',
                    "the leader has not removed the segments that it has bundled");
    scenario_expect(s, fake_repository_bases(v) == 1, "the leader took a removal for a loss");
    if (!scenario_has_failed(s))
        fake_repository_check(s->sim);
}

/* Before it removes a bundle's first segment, the leader reads all of them back. */
static void test_protected_log(struct scenario_run *s)
{
    struct fake_repository *v = s->sim->fake_repository;
    struct fake_repository_traits traits = old_repository;
    traits.members_may_remove = false;
    fake_repository_traits_set(v, traits);
    fake_repository_heal(v);
    scenario_start(s);
    scenario_advance(s, 2 * ARCHIVE_SCAN_MS); /* until it has an old heartbeat to remove */
    segments_write(s);
    scenario_expect(s, fake_repository_name(v, "/bundles/", 0).text[0] != '\0', "no bundle");
    scenario_expect(s, !fake_repository_has_segment_removal(v),
                    "the leader has prepared a removal that was bound to be refused");
}

const struct scenario scenarios_of_years[] = {
    { "five-years", "hundreds of restarts, replacements and failovers make nothing more expensive",
      test_five_years, .nodes = 5, .backup = ARCHIVE_ONLY, .is_long = true },
    { "bundled-log", "the leader removes bundled segments, but not those that it has yet to count",
      test_bundled_log, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "protected-log", "a leader that may not remove files does not read its segments to do so",
      test_protected_log, .nodes = 1, .backup = ARCHIVE_ONLY },
    { 0 },
};

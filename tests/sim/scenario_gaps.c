/* Standbys whose archive has a gap. */
#include "operations.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/failover.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum { STANDBY = 3, IDLE_MS = 40000 };

static bool standby_has_archive(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, STANDBY));
    return fake_repository_is_caught_up(s->sim) && w &&
           w->state->applied.index >= fake_repository_index(s->sim);
}

static bool is_archived(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim);
}

static bool has_second_base(struct scenario_run *s)
{
    return fake_repository_bases(s->sim->fake_repository) > 1;
}

static void put_and_follow(struct scenario_run *s, struct region *region)
{
    scenario_put(s, scenario_leader(s), "key", "value");
    scenario_wait_region(s, region, standby_has_archive, "the standby did not catch up");
}

/* The standby restarts from a flush before the gap. Its log reaches beyond the base backup that
 * closed the gap, which therefore does not justify a new copy, but not to the archive's end. */
static void test_restart_before_a_gap(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = region_new(s->sim);
    struct sim_host *standby = scenario_host(s, STANDBY);
    region_heal(region);
    fake_repository_heal(repository);
    standby->memtable_bytes_max = 1 << 20; /* so that it does not flush */
    scenario_start(s);
    for (int i = 0; i < 4; i++)
        put_and_follow(s, region);
    if (!scenario_has_failed(s))
        fake_repository_remove(repository, fake_repository_name(repository, "/log/", 1).text);
    scenario_wait_region(s, region, has_second_base, "no base backup closed the gap");
    put_and_follow(s, region);
    if (!scenario_has_failed(s))
        sim_host_cut_power(standby);
    scenario_put(s, scenario_leader(s), "key", "after");
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    sim_host_power_on(standby);
    scenario_wait_region(s, region, standby_has_archive, "the standby is stuck at the gap");
    scenario_expect(s, standby->copies == 0, "the standby needed a new copy");
    region_free(region);
}

static bool has_open_gap(struct scenario_run *s)
{
    return fake_repository_reach(s->sim->fake_repository, 0) < fake_repository_end(s->sim);
}

/* A rollback of the repository can have this effect, until the leader's next scan. */
static void only_base_remove(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    scenario_expect(s, fake_repository_bases(repository) == 1, "expected one base backup");
    if (!scenario_has_failed(s))
        fake_repository_remove(repository, fake_repository_name(repository, "/manifest", 0).text);
}

/* The log is trimmed during an outage of the repository. Archiving resumes, but the cluster is lost
 * before the base backup that closes the gap is complete. */
static void lose_with_an_open_gap(struct scenario_run *s, bool keeps_base)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(repository);
    for (uint32_t i = 0; i < STANDBY; i++)
        scenario_host(s, i)->log_archive_bytes_max = 64 << 10;
    scenario_start(s);
    put_and_follow(s, region);
    fake_repository_trap(repository, FAKE_REPOSITORY_DOWN, ".seg");
    scenario_write_bulk(s, scenario_leader(s));
    fake_repository_trap(repository, FAKE_REPOSITORY_FILTERED, "/manifest");
    scenario_wait_region(s, region, has_open_gap, "archiving did not resume after a gap");
    if (!scenario_has_failed(s))
        failover_begin(s->sim, FAILOVER_LOSS);
    fake_repository_trap(repository, FAKE_REPOSITORY_HEALTHY, "");
    if (!keeps_base)
        only_base_remove(s);

    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    struct scenario_op *op =
        scenario_begin(s, STANDBY, "/holdfastpb.Operations/Standby", &request.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the promotion was not accepted");
    scenario_advance(s, IDLE_MS);
    scenario_expect(s, fake_repository_timelines(repository) == 1,
                    "a promotion gave up archived entries without --without-archive");
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    if (!scenario_has_failed(s))
        fake_repository_check(s->sim);
    region_free(region);
}

static void test_loss_with_an_open_gap(struct scenario_run *s)
{
    lose_with_an_open_gap(s, true);
}

static void test_loss_with_a_gap_and_no_base(struct scenario_run *s)
{
    lose_with_an_open_gap(s, false);
}

/* A standby needs no base backup to read the log, so the loss of all of them excuses nothing. */
static void test_loss_with_no_base(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(repository);
    scenario_start(s);
    put_and_follow(s, region);
    uint64_t followed = fake_repository_index(s->sim);
    sim_host_cut_power(scenario_host(s, STANDBY));
    scenario_put(s, scenario_leader(s), "key", "after");
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    uint64_t end = fake_repository_end(s->sim);
    failover_begin(s->sim, FAILOVER_LOSS);
    only_base_remove(s);
    scenario_expect(s, end > followed && fake_repository_end(s->sim) == end,
                    "the checker would not require the archived entries");
    scenario_expect(s, fake_repository_reach(repository, followed) == end,
                    "the operator would give up entries that the standby can read");
    sim_host_power_on(scenario_host(s, STANDBY));
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

static bool standby_has_end(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, STANDBY));
    return w && w->state->applied.index >= fake_repository_end(s->sim);
}

/* The cluster is lost, so no base backup closes the gap. The standby restarts from a flush before
 * it. Its log has the lost segment and `segments_after` more, but not the archive's end. */
static void restart_before_an_open_gap(struct scenario_run *s, size_t segments_after)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = region_new(s->sim);
    struct sim_host *standby = scenario_host(s, STANDBY);
    region_heal(region);
    fake_repository_heal(repository);
    standby->memtable_bytes_max = 1 << 20; /* so that it does not flush */
    scenario_start(s);
    for (int i = 0; i < 6; i++)
        put_and_follow(s, region);
    struct object_path lost = fake_repository_name(repository, "/log/", segments_after);
    if (!scenario_has_failed(s))
        sim_host_cut_power(standby);
    scenario_put(s, scenario_leader(s), "key", "after");
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    if (!scenario_has_failed(s)) {
        failover_begin(s->sim, FAILOVER_LOSS);
        fake_repository_remove(repository, lost.text);
        sim_host_power_on(standby);
    }
    scenario_wait_region(s, region, standby_has_end, "the standby is stuck at the gap");
    scenario_expect(s, standby->copies == 0, "the standby needed a new copy");
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

static void test_log_crosses_an_open_gap(struct scenario_run *s)
{
    restart_before_an_open_gap(s, 1);
}

static void test_log_ends_with_an_open_gap(struct scenario_run *s)
{
    restart_before_an_open_gap(s, 0);
}

const struct scenario scenarios_of_gaps[] = {
    { "standby-restarts-before-a-gap", "a standby bridges a gap in the archive with its own log",
      test_restart_before_a_gap, 0 },
    { "lost-with-an-open-gap", "only --without-archive gives up the archived entries after a gap",
      test_loss_with_an_open_gap, 0 },
    { "lost-with-a-gap-and-no-base", "the same if the archive has lost all its base backups",
      test_loss_with_a_gap_and_no_base, 0 },
    { "lost-with-no-base", "without a gap, such an archive still gives a promotion its whole log",
      test_loss_with_no_base, 0 },
    { "standby-crosses-an-open-gap", "a standby's log bridges a gap that no base backup closes",
      test_log_crosses_an_open_gap, 0 },
    { "standby-fills-an-open-gap", "the same if its log ends just before the archive resumes",
      test_log_ends_with_an_open_gap, 0 },
    { NULL, NULL, NULL, 0 },
};

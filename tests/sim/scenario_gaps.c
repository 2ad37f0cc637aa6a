/* Standbys whose archive has a gap. */
#include "server/node/inspect.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum { STANDBY = 3 };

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

const struct scenario scenarios_of_gaps[] = {
    { "standby-restarts-before-a-gap", "a standby bridges a gap in the archive with its own log",
      test_restart_before_a_gap, 0 },
    { NULL, NULL, NULL, 0 },
};

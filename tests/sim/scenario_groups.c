/* The standbys of a group have different data when they become a cluster. */
#include "operations.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum { FIRST = 3, SECOND, THIRD, STEP_MS = 100, REST_MS = 40000, PATIENCE_MS = 60000 };

static void wait_until(struct scenario_run *s, struct region *region,
                       bool (*is_so)(struct scenario_run *s), const char *what)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(s) && !is_so(s); ms += STEP_MS) {
        scenario_run_expect(s, ms < PATIENCE_MS, "%s", what);
        region_turn(region);
        scenario_run_run(s, STEP_MS);
    }
}

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_level(s->sim) && region_is_level(s->sim);
}

static bool is_member(struct scenario_run *s, uint32_t node)
{
    const struct node_window *w = sim_host_window(scenario_run_host(s, node));
    return w && !w->is_marked && membership_by_id(w->membership, w->member_id);
}

static bool two_are_members(struct scenario_run *s)
{
    return is_member(s, FIRST) && is_member(s, SECOND);
}

static bool all_are_members(struct scenario_run *s)
{
    return two_are_members(s) && is_member(s, THIRD);
}

static bool second_is_initial_member(struct scenario_run *s)
{
    const struct node_window *w = sim_host_window(scenario_run_host(s, SECOND));
    return w && start_promoted_group(&w->options->start);
}

/* Two standbys lose the archive, and miss `writes` entries. Then the cluster is lost. */
static struct region *two_fall_behind(struct scenario_run *s, uint32_t writes)
{
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(s->sim->fake_repository);
    scenario_run_start(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "before");
    wait_until(s, region, is_followed, "the standbys do not follow");
    scenario_run_host(s, SECOND)->is_cut_off = scenario_run_host(s, THIRD)->is_cut_off = true;
    for (uint32_t i = 0; i < writes; i++)
        scenario_run_put(s, scenario_run_leader(s), "key", "acknowledged");
    scenario_run_run(s, REST_MS);
    for (uint32_t i = 0; i < FIRST && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
    return region;
}

static void promote(struct scenario_run *s, uint32_t node, bool without_archive)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    request.without_archive = without_archive;
    if (!scenario_run_has_failed(s))
        scenario_run_end(
            s, scenario_run_begin(s, node, "/holdfastpb.Operations/Standby", &request.base));
}

/* Calls of the group still get through. */
static void first_isolate(struct scenario_run *s)
{
    for (uint32_t i = SECOND; i <= THIRD; i++) {
        scenario_run_block(s, scenario_run_host(s, FIRST)->index, scenario_run_host(s, i)->index);
        scenario_run_block(s, scenario_run_host(s, i)->index, scenario_run_host(s, FIRST)->index);
    }
}

/* The one that has everything is promoted and calls the others, but then cannot reach them. */
static void behind_join(struct scenario_run *s, uint32_t writes, bool sets_aside)
{
    struct region *region = two_fall_behind(s, writes);
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    promote(s, FIRST, false);
    first_isolate(s);
    wait_until(s, region, second_is_initial_member, "a standby that is behind does not join");
    scenario_run_run(s, REST_MS);
    scenario_run_expect(s, !is_member(s, SECOND), "standbys that are behind elect one of them");
    scenario_run_expect(s,
                        scenario_run_has_failed(s) ||
                            sim_host_window(scenario_run_host(s, SECOND))->is_marked == sets_aside,
                        "it %s its data", sets_aside ? "keeps" : "sets aside");
    scenario_run_join(s);
    wait_until(s, region, all_are_members, "not all become members");
    for (uint32_t i = FIRST; i <= THIRD; i++)
        scenario_run_expect(s, strcmp(scenario_run_get(s, i, "key").value, "acknowledged") == 0,
                            "%s lacks what the promoted standby had",
                            scenario_run_host(s, i)->name);
    region_free(region);
}

static void play_two_are_behind(struct scenario_run *s)
{
    behind_join(s, 1, false);
}

static void play_two_are_far_behind(struct scenario_run *s)
{
    behind_join(s, PROMOTION_HASHES_MAX + 1, true);
}

/* The second one is promoted while the first is down, so neither has taken the other's call. */
static void play_rivals(struct scenario_run *s)
{
    struct region *region = two_fall_behind(s, 1);
    scenario_run_host(s, FIRST)->is_cut_off = true;
    sim_check_may_lose(s->sim, 0);
    for (uint32_t i = SECOND; i <= THIRD && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
    promote(s, FIRST, true);
    scenario_run_run(s, REST_MS);
    if (!scenario_run_has_failed(s))
        sim_host_cut_power(scenario_run_host(s, FIRST));
    sim_host_give_power(scenario_run_host(s, SECOND));
    region_turn(region);
    scenario_run_run(s, REST_MS);
    promote(s, SECOND, true);
    wait_until(s, region, second_is_initial_member, "the second one is not promoted");
    sim_host_give_power(scenario_run_host(s, FIRST));
    wait_until(s, region, two_are_members, "neither gives way to the other");
    region_free(region);
}

const struct scenario scenarios_of_groups[] = {
    { "two-of-the-group-behind", "they do not decide without the one that has everything",
      play_two_are_behind, 0 },
    { "two-of-the-group-far-behind", "they set their data aside, and still make a majority",
      play_two_are_far_behind, 0 },
    { "rivals-in-a-group", "two that are promoted without the archive still found one cluster",
      play_rivals, 0 },
    { NULL, NULL, NULL, 0 },
};

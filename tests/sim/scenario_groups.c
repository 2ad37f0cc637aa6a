/* Promotion of a group whose standbys have different data. */
#include "operations.pb-c.h"
#include "server/node/inspect.h"
#include "server/node/replica/state.h"
#include "tests/sim/check.h"
#include "tests/sim/failover.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum { FIRST = 3, SECOND, THIRD, IDLE_MS = 40000, SHORT_STEP_US = 50 };

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim) && region_is_caught_up(s->sim);
}

static bool is_member(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, node));
    return w && !w->needs_repair && membership_by_id(w->membership, w->member_id);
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
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, SECOND));
    return w && start_promoted_group(&w->options->start);
}

/* Cuts two standbys off from the archive so that they miss `writes` entries, then powers off the
 * primary cluster. */
static struct region *two_fall_behind(struct scenario_run *s, uint32_t writes)
{
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    scenario_wait_region(s, region, is_followed, "the standbys did not catch up");
    scenario_host(s, SECOND)->is_cut_off = scenario_host(s, THIRD)->is_cut_off = true;
    for (uint32_t i = 0; i < writes; i++)
        scenario_put(s, scenario_leader(s), "key", "acknowledged");
    scenario_advance(s, IDLE_MS);
    for (uint32_t i = 0; i < FIRST && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    return region;
}

static void promote(struct scenario_run *s, uint32_t node, bool without_archive)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    request.without_archive = without_archive;
    if (!scenario_has_failed(s))
        scenario_await(s, scenario_begin(s, node, "/holdfastpb.Operations/Standby", &request.base));
}

/* Partitions the first standby from the others. The group's join queries still get through. */
static void first_isolate(struct scenario_run *s)
{
    for (uint32_t i = SECOND; i <= THIRD; i++) {
        scenario_block(s, scenario_host(s, FIRST)->index, scenario_host(s, i)->index);
        scenario_block(s, scenario_host(s, i)->index, scenario_host(s, FIRST)->index);
    }
}

/* The up-to-date standby is promoted and contacts the others, but then cannot reach them. */
static void lagging_standbys_join(struct scenario_run *s, uint32_t writes, bool quarantines)
{
    struct region *region = two_fall_behind(s, writes);
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    promote(s, FIRST, false);
    first_isolate(s);
    scenario_wait_region(s, region, second_is_initial_member, "a lagging standby did not join");
    scenario_advance(s, IDLE_MS);
    scenario_expect(s, !is_member(s, SECOND),
                    "the lagging standbys elected a leader among themselves");
    scenario_expect(s,
                    scenario_has_failed(s) ||
                        sim_host_inspect(scenario_host(s, SECOND))->needs_repair == quarantines,
                    "the lagging standby %s its data", quarantines ? "keeps" : "sets aside");
    scenario_unblock_all(s);
    scenario_wait_region(s, region, all_are_members, "not all standbys became members");
    for (uint32_t i = FIRST; i <= THIRD; i++)
        scenario_expect(s, strcmp(scenario_get(s, i, "key").value, "acknowledged") == 0,
                        "%s lacks data that the promoted standby had", scenario_host(s, i)->name);
    region_free(region);
}

static void test_two_are_behind(struct scenario_run *s)
{
    lagging_standbys_join(s, 1, false);
}

static void test_two_are_far_behind(struct scenario_run *s)
{
    lagging_standbys_join(s, PROMOTION_HASHES_MAX + 1, true);
}

static bool others_are_members(struct scenario_run *s)
{
    return is_member(s, SECOND) && is_member(s, THIRD);
}

static void flush_always(struct scenario_run *s, uint32_t node)
{
    if (!scenario_has_failed(s))
        sim_host_node(scenario_host(s, node))->options.memtable_bytes_max = 1;
}

/* A heartbeat of the new cluster reaches the first standby before any entry does. Their states
 * differ at the same index, but neither is corrupt. The seed selects its last index. */
static void test_one_is_ahead(struct scenario_run *s)
{
    struct region *region = two_fall_behind(s, 1 + (uint32_t)s->sim->options.seed % 10);
    flush_always(s, FIRST); /* a restart would drop what it has not flushed */
    sim_check_may_lose(s->sim, 0);
    first_isolate(s);
    promote(s, SECOND, true);
    scenario_wait_region(s, region, others_are_members, "no cluster was formed");
    scenario_unblock_all(s);
    scenario_wait_region(s, region, all_are_members, "not all standbys became members");
    region_free(region);
}

/* Forms a cluster without the first standby, which is further ahead than that cluster will get. */
static struct region *first_leave_far_ahead(struct scenario_run *s)
{
    enum { WRITES = 100 };
    struct region *region = two_fall_behind(s, WRITES);
    flush_always(s, FIRST);
    sim_check_may_lose(s->sim, 0);
    first_isolate(s);
    promote(s, SECOND, true);
    scenario_wait_region(s, region, others_are_members, "no cluster was formed");
    scenario_wait_serving(s, SECOND);
    scenario_put(s, SECOND, "key", "after");
    return region;
}

static void first_expect_to_join(struct scenario_run *s, struct region *region)
{
    scenario_unblock_all(s);
    scenario_wait_region(s, region, all_are_members, "not all standbys became members");
    scenario_wait_serving(s, FIRST);
    scenario_expect(s, strcmp(scenario_get(s, FIRST, "key").value, "after") == 0,
                    "the standby that was ahead has kept the old cluster's writes");
    region_free(region);
}

/* The first standby no longer has the entries that conflict with the new cluster's. */
static void test_one_is_far_ahead(struct scenario_run *s)
{
    enum { KEPT_ENTRIES = 5 };
    struct sim_host *h = scenario_host(s, FIRST);
    h->flags.snapshot_count = h->flags.snapshot_catchup_entries = KEPT_ENTRIES;
    first_expect_to_join(s, first_leave_far_ahead(s));
}

/* The leader's first entries have left its memory, so it probes with an empty append. */
static void test_one_is_ahead_and_late(struct scenario_run *s)
{
    enum { WRITES = 40, VALUE_BYTES = 60 << 10, MEMTABLE_BYTES = 256 << 10 };
    static char value[VALUE_BYTES + 1];
    for (uint32_t i = SECOND; i <= THIRD; i++)
        scenario_host(s, i)->memtable_bytes_max = MEMTABLE_BYTES;
    struct region *region = first_leave_far_ahead(s);
    for (uint32_t i = 0; i < WRITES; i++) {
        for (size_t k = 0; k < VALUE_BYTES; k++) /* incompressible */
            value[k] = (char)('!' + prng_below(&s->rng, '~' - '!'));
        scenario_put(s, SECOND, "large", value);
    }
    first_expect_to_join(s, region);
}

/* The second standby is promoted while the first is down, so neither has accepted the other's join
 * query. */
static void test_competing_promotions(struct scenario_run *s)
{
    struct region *region = two_fall_behind(s, 1);
    scenario_host(s, FIRST)->is_cut_off = true;
    sim_check_may_lose(s->sim, 0);
    for (uint32_t i = SECOND; i <= THIRD && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    promote(s, FIRST, true);
    scenario_advance(s, IDLE_MS);
    if (!scenario_has_failed(s))
        sim_host_cut_power(scenario_host(s, FIRST));
    sim_host_power_on(scenario_host(s, SECOND));
    region_turn(region);
    scenario_advance(s, IDLE_MS);
    promote(s, SECOND, true);
    scenario_wait_region(s, region, second_is_initial_member,
                         "the second standby was not promoted");
    sim_host_power_on(scenario_host(s, FIRST));
    scenario_wait_region(s, region, two_are_members, "neither standby yielded to the other");
    region_free(region);
}

/* Returns the first node of the group to have applied the revision bump, or SCENARIO_NO_NODE. */
static uint32_t bumped_node(struct scenario_run *s)
{
    for (uint32_t i = FIRST; i <= THIRD; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(s, i));
        if (w && w->state->revision > (int64_t)SUCCESSION_REVISION_BUMP)
            return i;
    }
    return SCENARIO_NO_NODE;
}

/* The new cluster loses its quorum after the revision bump, but before it has replaced the old
 * members. Only its leader keeps running. */
static struct region *quorum_lose_after_the_bump(struct scenario_run *s)
{
    struct region *region = two_fall_behind(s, 0);
    scenario_host(s, SECOND)->is_cut_off = scenario_host(s, THIRD)->is_cut_off = false;
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    promote(s, FIRST, false);
    uint64_t end_us = s->sim->now_us + IDLE_MS * 1000;
    while (!scenario_has_failed(s) && bumped_node(s) == SCENARIO_NO_NODE) {
        scenario_expect(s, s->sim->now_us < end_us, "the revision was not bumped");
        region_turn(region);
        scenario_advance_us(s, SHORT_STEP_US);
    }
    uint32_t bumped = bumped_node(s);
    for (uint32_t i = FIRST; i <= THIRD && !scenario_has_failed(s); i++)
        if (i != bumped)
            sim_host_cut_power(scenario_host(s, i));
    return region;
}

/* The operator repeats the request, and may be told the bumped revision. */
static void test_quorum_lost_after_the_bump(struct scenario_run *s)
{
    struct region *region = quorum_lose_after_the_bump(s);
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

/* Waits until a standby other than `except` has an entry of a term after `term`, and returns it. */
static uint32_t later_entry_await(struct scenario_run *s, struct region *region, uint64_t term,
                                  uint32_t except)
{
    uint64_t end_us = s->sim->now_us + IDLE_MS * 1000;
    while (!scenario_has_failed(s)) {
        for (uint32_t i = FIRST; i <= THIRD; i++) {
            const struct node_debug_state *w = sim_host_inspect(scenario_host(s, i));
            if (i != except && w && raft_last_pos(w->raft).term > term)
                return i;
        }
        scenario_expect(s, s->sim->now_us < end_us, "no entry of a later term has appeared");
        region_turn(region);
        scenario_advance_us(s, SHORT_STEP_US);
    }
    return SCENARIO_NO_NODE;
}

/* A second leader overwrites the membership that the first has proposed, and fails before it can
 * propose its own. Only the first one has its entry, and is therefore elected again. */
static void proposal_overwrite(struct scenario_run *s, struct region *region)
{
    uint32_t first = bumped_node(s);
    uint64_t term = sim_host_inspect(scenario_host(s, first))->status.term;
    for (uint32_t i = FIRST; i <= THIRD; i++) {
        scenario_block(s, scenario_host(s, first)->index, scenario_host(s, i)->index);
        if (i != first)
            sim_host_power_on(scenario_host(s, i));
    }
    uint32_t second = later_entry_await(s, region, term, first);
    if (scenario_has_failed(s))
        return;
    struct sim_host *voter = scenario_host(s, FIRST + SECOND + THIRD - first - second);
    sim_host_cut_power(voter);
    scenario_unblock_all(s);
    if (later_entry_await(s, region, term, second) == SCENARIO_NO_NODE)
        return;
    sim_host_cut_power(scenario_host(s, second));
    sim_host_power_on(voter);
}

static bool any_is_member(struct scenario_run *s)
{
    return is_member(s, FIRST) || is_member(s, SECOND) || is_member(s, THIRD);
}

static void test_first_leader_returns(struct scenario_run *s)
{
    struct region *region = quorum_lose_after_the_bump(s);
    if (!scenario_has_failed(s))
        proposal_overwrite(s, region);
    scenario_wait_region(s, region, any_is_member, "no cluster was formed");
    region_free(region);
}

static bool has_second_base(struct scenario_run *s)
{
    return fake_repository_bases(s->sim->fake_repository) > 1;
}

static bool all_are_rebuilt(struct scenario_run *s)
{
    for (uint32_t i = FIRST; i <= THIRD; i++)
        if (scenario_host(s, i)->copies == 0 || !sim_host_inspect(scenario_host(s, i)))
            return false;
    return true;
}

/* The log is trimmed during an outage of the repository, and the cluster is lost between the base
 * backup that closes the gap and the next segment. The standbys rebuild their copies, which no
 * member can confirm any more. */
static void test_rebuilt_after_the_loss(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(repository);
    for (uint32_t i = 0; i < FIRST; i++)
        scenario_host(s, i)->log_archive_bytes_max = 64 << 10;
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    scenario_wait_region(s, region, is_followed, "the standbys did not catch up");
    scenario_advance(s, 1000); /* they record that in the background */
    for (uint32_t i = FIRST; i <= THIRD && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    fake_repository_trap(repository, FAKE_REPOSITORY_FILTERED, ".seg");
    scenario_put(s, scenario_leader(s), "key", "in the gap");
    scenario_write_bulk(s, scenario_leader(s));
    scenario_wait_region(s, region, has_second_base, "no base backup closed the gap");
    for (uint32_t i = 0; i < FIRST && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    fake_repository_trap(repository, FAKE_REPOSITORY_HEALTHY, "");
    for (uint32_t i = FIRST; i <= THIRD; i++)
        sim_host_power_on(scenario_host(s, i));
    scenario_wait_region(s, region, all_are_rebuilt, "the standbys did not rebuild their copies");
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    scenario_advance(s, IDLE_MS);
    promote(s, FIRST, false);
    scenario_wait_region(s, region, all_are_members, "no cluster was formed");
    scenario_expect(s, strcmp(scenario_get(s, FIRST, "key").value, "in the gap") == 0,
                    "the new cluster lacks a write of the base backup");
    region_free(region);
}

const struct scenario scenarios_of_groups[] = {
    { "rebuilt-after-the-loss", "standbys that rebuild their copies need no member to be promoted",
      test_rebuilt_after_the_loss, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "two-of-the-group-behind", "lagging standbys wait for the one that is up to date",
      test_two_are_behind, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "two-of-the-group-far-behind",
      "standbys that lag far behind set their data aside, but still form a quorum",
      test_two_are_far_behind, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "one-of-the-group-ahead", "a standby that is ahead of the new cluster reports no corruption",
      test_one_is_ahead, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "one-of-the-group-far-ahead",
      "a standby joins even if it has discarded its log at the promotion point",
      test_one_is_far_ahead, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "one-of-the-group-ahead-and-late",
      "a standby that is ahead joins even if the leader has flushed its first entries",
      test_one_is_ahead_and_late, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "competing-promotions",
      "two standbys that are promoted without the archive still form one cluster",
      test_competing_promotions, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "quorum-lost-after-the-bump", "a promotion completes if it is interrupted after its bump",
      test_quorum_lost_after_the_bump, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "first-leader-returns", "a promotion completes if its leader's proposal is overwritten",
      test_first_leader_returns, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { 0 },
};

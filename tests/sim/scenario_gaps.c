/* Standbys whose archive has a gap or has lost a timeline record, or outpaces their disk. */
#include <stdlib.h>

#include "operations.pb-c.h"
#include "server/api/api.h"
#include "server/monitor/endpoints.h"
#include "server/node/auth_state.h"
#include "server/node/inspect.h"
#include "server/node/min_point.h"
#include "server/standby/internal.h"
#include "tests/sim/check.h"
#include "tests/sim/failover.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"
#include "tests/sim/timing.h"

enum { STANDBY = 3, LAST_STANDBY = 5, IDLE_MS = 40000 };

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

static struct region *region_without_faults(struct scenario_run *s)
{
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(s->sim->fake_repository);
    return region;
}

/* Afterwards the standby has the writes only in its log, so a restart leaves them unconfirmed. */
static struct region *follow_without_flush(struct scenario_run *s, int writes)
{
    struct region *region = region_without_faults(s);
    scenario_host(s, STANDBY)->memtable_bytes_max = 1 << 20;
    scenario_start(s);
    for (int i = 0; i < writes; i++)
        put_and_follow(s, region);
    return region;
}

static void test_slow_standby(struct scenario_run *s)
{
    struct region *region = region_without_faults(s);
    struct sim_host *standby = scenario_host(s, STANDBY);
    standby->fsync_us = TIMING_FSYNC_US_MAX;
    sim_host_use_real_limits(standby);
    scenario_start(s);
    int64_t revision = 0;
    for (int i = 0; i < 60; i++) {
        revision = scenario_put(s, scenario_leader(s), "key", "value");
        scenario_advance(s, 1000);
        if (i >= 5) /* its first copy lacks some segments */
            region_turn(region);
    }
    scenario_expect(s, standby->is_serving, "the standby does not serve");
    scenario_expect(
        s, scenario_has_failed(s) || sim_host_inspect(standby)->state->revision + 10 >= revision,
        "the standby has fallen behind");
    standby->fsync_us = 0;
    put_and_follow(s, region);
    region_free(region);
}

/* The standby restarts from a flush before the gap. Its log reaches beyond the base backup that
 * closed the gap, which therefore does not justify a new copy, but not to the archive's end. */
static void test_restart_before_a_gap(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct sim_host *standby = scenario_host(s, STANDBY);
    struct region *region = follow_without_flush(s, 4);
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

static bool is_blocked(struct scenario_run *s)
{
    const struct node *node = sim_host_node(scenario_host(s, STANDBY));
    return node &&
           fake_repository_blocks(s->sim->fake_repository, node_status(node).cluster_id,
                                  node_lineage(node)->timeline, node_status(node).last_index);
}

/* The first region is gone. A promotion must not complete until the operator adds the flag. */
static void fail_over_without_archive(struct scenario_run *s, struct region *region,
                                      enum failover_kind how)
{
    size_t records = fake_repository_timelines(s->sim->fake_repository);
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    struct scenario_op *op =
        scenario_begin(s, STANDBY, "/holdfastpb.Operations/Standby", &request.base);
    scenario_expect(s, scenario_await(s, op)->is_ok, "the promotion was not accepted");
    scenario_advance(s, IDLE_MS);
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, STANDBY));
    scenario_expect(s,
                    fake_repository_timelines(s->sim->fake_repository) == records && w &&
                        start_is_read_only(&w->options->start),
                    "a promotion gave up archived entries without --without-archive");
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, how);
    if (!scenario_has_failed(s))
        fake_repository_check(s->sim);
    region_free(region);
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
    struct region *region = region_without_faults(s);
    for (uint32_t i = 0; i < STANDBY; i++)
        scenario_host(s, i)->log_archive_bytes_max = 64 << 10;
    scenario_start(s);
    put_and_follow(s, region);
    fake_repository_trap(repository, FAKE_REPOSITORY_DOWN, ".seg");
    scenario_write_bulk(s, scenario_leader(s));
    fake_repository_trap(repository, FAKE_REPOSITORY_FILTERED, "/manifest");
    scenario_wait_region(s, region, is_blocked, "archiving did not resume after a gap");
    if (!scenario_has_failed(s))
        failover_begin(s->sim, FAILOVER_LOSS);
    fake_repository_trap(repository, FAKE_REPOSITORY_HEALTHY, "");
    if (!keeps_base)
        only_base_remove(s);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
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
    struct region *region = region_without_faults(s);
    scenario_start(s);
    put_and_follow(s, region);
    uint64_t followed = fake_repository_index(s->sim);
    const struct node *leader = sim_host_node(scenario_host(s, scenario_leader(s)));
    uint64_t cluster_id = leader ? node_status(leader).cluster_id : 0;
    sim_host_cut_power(scenario_host(s, STANDBY));
    scenario_put(s, scenario_leader(s), "key", "after");
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    uint64_t end = fake_repository_end(s->sim);
    failover_begin(s->sim, FAILOVER_LOSS);
    only_base_remove(s);
    scenario_expect(s, end > followed && fake_repository_end(s->sim) == end,
                    "the checker would not require the archived entries");
    scenario_expect(s, !fake_repository_blocks(repository, cluster_id, 1, followed),
                    "the operator would give up entries that the standby can read");
    sim_host_power_on(scenario_host(s, STANDBY));
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim) && region_is_caught_up(s->sim);
}

static struct standby *standby_of(struct scenario_run *s, uint32_t node)
{
    return daemon_monitor(scenario_host(s, node)->daemon)->api->options.standby;
}

/* The cluster is lost just after a member has told the standbys of a change to users, and so raised
 * their minimum recovery point beyond the archive. The change itself may have been archived. */
static void lose_below_min_point(struct scenario_run *s, bool is_change_lost)
{
    struct region *region = region_without_faults(s);
    scenario_start(s);
    put_and_follow(s, region);
    scenario_wait_region(s, region, is_followed, "the standbys did not catch up");
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_DOWN, ".seg");
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "lost");
    for (uint32_t i = STANDBY; i <= LAST_STANDBY && !scenario_has_failed(s); i++) {
        struct sim_host *h = scenario_host(s, i);
        struct sim_proc *before = sim_proc_enter(h->proc);
        struct probe_report *report = &standby_of(s, i)->probe.raised;
        *report = (struct probe_report){
            .applied = node_lineage_applied(sim_host_node(scenario_host(s, leader))),
            .auth_epoch = node_auth_epoch(sim_host_node(h)) + is_change_lost,
            .at_ms = 1,
        };
        node_min_point_raise_to(sim_host_node(h), &report->applied);
        node_auth_state_on_superseded(sim_host_node(h));
        sim_proc_enter(before);
    }
    failover_begin(s->sim, FAILOVER_LOSS);
    scenario_advance(s, IDLE_MS);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    size_t records = fake_repository_timelines(s->sim->fake_repository);
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    if (!scenario_has_failed(s))
        standby_promote(standby_of(s, STANDBY), &(struct standby_promotion){ .instead_of = "" });
    scenario_advance(s, IDLE_MS);
    scenario_expect(
        s, (fake_repository_timelines(s->sim->fake_repository) == records) == is_change_lost,
        "a promotion must need --without-archive if, and only if, the change is lost");
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

static void test_loss_below_min_point(struct scenario_run *s)
{
    lose_below_min_point(s, true);
}

static void test_min_point_overshoots(struct scenario_run *s)
{
    lose_below_min_point(s, false);
}

static bool standby_has_end(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, STANDBY));
    return w && w->state->applied.index >= fake_repository_end(s->sim);
}

/* The cluster is lost, so no base backup closes the gap. The standby restarts from a flush before
 * it. Its log has the lost segment and `segments_after` more, but not the archive's end. */
static void restart_before_an_open_gap(struct scenario_run *s, size_t segments_after,
                                       void (*lose)(struct fake_repository *, const char *name))
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct sim_host *standby = scenario_host(s, STANDBY);
    struct region *region = follow_without_flush(s, 6);
    struct object_path lost = fake_repository_name(repository, "/log/", segments_after);
    if (!scenario_has_failed(s))
        sim_host_cut_power(standby);
    scenario_put(s, scenario_leader(s), "key", "after");
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    if (!scenario_has_failed(s)) {
        failover_begin(s->sim, FAILOVER_LOSS);
        lose(repository, lost.text);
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
    restart_before_an_open_gap(s, 1, fake_repository_remove);
}

static void test_log_ends_with_an_open_gap(struct scenario_run *s)
{
    restart_before_an_open_gap(s, 0, fake_repository_remove);
}

/* Flips the last byte, so that the header stays readable. */
static void content_damage(struct fake_repository *repository, const char *name)
{
    struct repository *reader = fake_repository_reader_open(repository);
    uint8_t *bytes;
    size_t size;
    enum repository_err err = repository_get_whole(reader, name, 1 << 20, &bytes, &size);
    ASSERT(err == REPOSITORY_OK);
    free(bytes);
    repository_close(reader);
    fake_repository_flip(repository, name, size - 1);
}

static void test_log_crosses_a_damaged_segment(struct scenario_run *s)
{
    restart_before_an_open_gap(s, 1, content_damage);
}

/* ---- rollbacks and later timelines ---- */

/* Unlike is_archived, needs no base backup. */
static bool log_is_archived(struct scenario_run *s)
{
    const struct node *leader = sim_host_node(scenario_host(s, scenario_leader(s)));
    return leader && fake_repository_index(s->sim) >= node_log_progress(leader).index;
}

static bool group_has_log(struct scenario_run *s)
{
    for (uint32_t i = STANDBY; i <= LAST_STANDBY; i++) {
        const struct sim_host *h = scenario_host(s, i);
        const struct node_debug_state *w = sim_host_inspect(h);
        if (h->has_power && (!w || w->state->applied.index < fake_repository_index(s->sim)))
            return false;
    }
    return log_is_archived(s);
}

static void put_and_await(struct scenario_run *s, struct region *region,
                          bool (*condition)(struct scenario_run *s))
{
    scenario_put(s, scenario_leader(s), "key", "value");
    scenario_wait_region(s, region, condition, "a write was not replicated");
}

static struct region *group_start(struct scenario_run *s, bool starts_last)
{
    struct region *region = region_without_faults(s);
    if (!starts_last)
        sim_host_cut_power(scenario_host(s, LAST_STANDBY));
    scenario_start(s);
    put_and_await(s, region, group_has_log);
    return region;
}

static void group_cut_off(struct scenario_run *s, bool is_cut_off)
{
    for (uint32_t i = STANDBY; i <= LAST_STANDBY; i++)
        scenario_host(s, i)->is_cut_off = is_cut_off;
}

static void first_region_lose(struct scenario_run *s)
{
    if (!scenario_has_failed(s))
        failover_begin(s->sim, FAILOVER_LOSS);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    group_cut_off(s, false);
}

/* The old cluster keeps running, but never reaches the repository after the rollback. */
static void test_split_with_an_empty_archive(struct scenario_run *s)
{
    struct region *region = group_start(s, true);
    failover_begin(s->sim, FAILOVER_SPLIT);
    fake_repository_lose(s->sim->fake_repository, 0);
    fail_over_without_archive(s, region, FAILOVER_SPLIT);
}

static void test_loss_with_a_blank_standby(struct scenario_run *s)
{
    struct region *region = group_start(s, false);
    first_region_lose(s);
    fake_repository_lose(s->sim->fake_repository, 0);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
}

static bool has_first_directory(struct scenario_run *s)
{
    return fake_repository_name(s->sim->fake_repository, "/00000001-", 0).text[0] != '\0';
}

/* The leader writes a heartbeat to its timeline before it has replaced the record. */
static void test_loss_with_no_record(struct scenario_run *s)
{
    struct region *region = group_start(s, true);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FILTERED, "/timelines/");
    fake_repository_lose(s->sim->fake_repository, 0);
    scenario_wait_region(s, region, has_first_directory, "the leader wrote no heartbeat");
    first_region_lose(s);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
}

static bool has_second_record(struct scenario_run *s)
{
    return fake_repository_name(s->sim->fake_repository, "/timelines/00000002", 0).text[0] != '\0';
}

/* The leader replaces the lost record with a new timeline, but stores nothing in it. */
static void lose_with_no_parent(struct scenario_run *s, struct region *region)
{
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FILTERED, "/00000002-");
    fake_repository_lose(s->sim->fake_repository, 0);
    scenario_wait_region(s, region, has_second_record, "the leader stored no new record");
    first_region_lose(s);
}

static void test_loss_before_a_fork(struct scenario_run *s)
{
    struct region *region = group_start(s, true);
    group_cut_off(s, true);
    put_and_await(s, region, log_is_archived);
    lose_with_no_parent(s, region);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
}

static void test_loss_at_a_fork(struct scenario_run *s)
{
    struct region *region = group_start(s, true);
    lose_with_no_parent(s, region);
    scenario_expect(s, !is_blocked(s), "the standby does not need the lost record");
    if (!scenario_has_failed(s))
        failover_run(s->sim, region, FAILOVER_LOSS);
    region_free(region);
}

/* Junk at the next segment names makes the leader fork. The new timeline gets no base backup. */
static void timeline_fork(struct scenario_run *s, struct region *region)
{
    struct fake_repository *repository = s->sim->fake_repository;
    size_t objects = fake_repository_objects(repository);
    group_cut_off(s, true);
    fake_repository_trap(repository, FAKE_REPOSITORY_FILTERED, "/manifest");
    fake_repository_plant_segments(s->sim);
    size_t planted = fake_repository_objects(repository) - objects;
    put_and_await(s, region, has_second_record);
    for (size_t i = 0; i < planted && !scenario_has_failed(s); i++) {
        size_t skipped = 0;
        while (strstr(fake_repository_name(repository, "/log/", skipped).text, "/00000002-"))
            skipped++;
        fake_repository_remove(repository, fake_repository_name(repository, "/log/", skipped).text);
    }
    group_cut_off(s, false);
    put_and_await(s, region, group_has_log);
}

static void test_loss_with_a_gap_after_a_fork(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    struct region *region = group_start(s, true);
    timeline_fork(s, region);
    group_cut_off(s, true);
    put_and_await(s, region, log_is_archived);
    struct object_path lost = fake_repository_name(repository, "/log/", 0);
    put_and_await(s, region, log_is_archived);
    first_region_lose(s);
    scenario_expect(s, !is_blocked(s), "the operator would give up entries that can be read");
    if (!scenario_has_failed(s))
        fake_repository_remove(repository, lost.text);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
}

static void test_loss_with_an_earlier_record(struct scenario_run *s)
{
    struct region *region = group_start(s, true);
    uint64_t puts = fake_repository_puts(s->sim->fake_repository);
    timeline_fork(s, region);
    first_region_lose(s);
    fake_repository_lose(s->sim->fake_repository, puts);
    fail_over_without_archive(s, region, FAILOVER_LOSS);
}

const struct scenario scenarios_of_gaps[] = {
    { "standby-restarts-before-a-gap", "a standby bridges a gap in the archive with its own log",
      test_restart_before_a_gap, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-an-open-gap", "only --without-archive gives up the archived entries after a gap",
      test_loss_with_an_open_gap, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-a-gap-and-no-base", "the same if the archive has lost all its base backups",
      test_loss_with_a_gap_and_no_base, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-no-base", "without a gap, such an archive still gives a promotion its whole log",
      test_loss_with_no_base, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "min-point-overshoots", "a promotion does not await lost entries that change no users",
      test_min_point_overshoots, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "loss-below-min-point", "standbys that await a lost change to users follow a promoted peer",
      test_loss_below_min_point, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "standby-crosses-an-open-gap", "a standby's log bridges a gap that no base backup closes",
      test_log_crosses_an_open_gap, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "standby-fills-an-open-gap", "the same if its log ends just before the archive resumes",
      test_log_ends_with_an_open_gap, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "standby-crosses-a-damaged-segment", "the same if a segment is damaged instead of missing",
      test_log_crosses_a_damaged_segment, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "split-with-an-empty-archive", "after a total rollback, a promotion needs --without-archive",
      test_split_with_an_empty_archive, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-a-blank-standby", "the same if one standby has not made its copy yet",
      test_loss_with_a_blank_standby, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-no-record", "the same if the archive has a timeline's directory, but no record",
      test_loss_with_no_record, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-before-a-fork", "the same if the standbys have not reached the only recorded timeline",
      test_loss_before_a_fork, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-at-a-fork", "standbys that have reached it need no flag", test_loss_at_a_fork,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-a-gap-after-a-fork",
      "a gap needs the flag in a timeline without a base backup too",
      test_loss_with_a_gap_after_a_fork, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "lost-with-an-earlier-record", "so does a rollback to before the standbys' timeline",
      test_loss_with_an_earlier_record, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "slow-standby", "a standby keeps up although an fsync takes longer than a segment",
      test_slow_standby, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { 0 },
};

/* Failover to a second region, and the return of the first as its standby. */
#include <stdio.h>

#include "operations.pb-c.h"
#include "rpc.pb-c.h"
#include "server/monitor/endpoints.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "server/standby/log_sender.h"
#include "server/standby/standby.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"
#include "watch.pb-c.h"

enum {
    NODES = 3,
    STEP_MS = 100,
    TIMEOUT_MS = 60000,
    MEMTABLE_BYTES = 1 << 20, /* so that a flush can wait for the archive */
    CALLS_MAX = 300,          /* a member dies within this many blocking calls */
    CRASHES = 12,
    CRASHING_MS = 10000, /* at most */
    VALUES = 30,         /* more than a quarter of a memtable */
    VALUE_BYTES = 10000,
    IDLE_MS = 40000,
    TRIES_MAX = 20, /* within LAG_MS */
    LAG_MS = 10000, /* the most that a standby may lag */
};

struct context {
    struct scenario_run *scenario_run;
    struct region *region;
    uint64_t lost_index;               /* the last write that the new cluster never had; 0: none */
    const struct sim_host *needs_copy; /* NULL: all members can reuse their data */
    uint32_t crashes;                  /* crashes still to inject while the members return */
    uint32_t start_count[NODES];       /* start count of each member when its crash was set */
};

/* Kills the process in one of its first blocking calls, so that some seed interrupts each step. */
static void crash_set(struct context *t, uint32_t node)
{
    struct sim_host *h = scenario_host(t->scenario_run, node);
    sim_host_power_on(h);
    if (t->crashes == 0 || !sim_host_is_up(h) || t->start_count[node] == h->start_count)
        return;
    t->start_count[node] = h->start_count;
    t->crashes--;
    sim_host_kill_within(h, 1 + prng_below(&t->scenario_run->rng, CALLS_MAX),
                         prng_below(&t->scenario_run->rng, 2) == 0);
}

static void step(struct context *t)
{
    for (uint32_t i = 0; i < NODES && t->crashes > 0; i++)
        crash_set(t, i);
    region_turn(t->region);
    scenario_advance(t->scenario_run, STEP_MS);
}

static void wait_until(struct context *t, bool (*condition)(struct scenario_run *s),
                       const char *what)
{
    for (uint32_t ms = 0; !scenario_has_failed(t->scenario_run) && !condition(t->scenario_run);
         ms += STEP_MS) {
        scenario_expect(t->scenario_run, ms < TIMEOUT_MS, "%s", what);
        step(t);
    }
}

static bool is_archived(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim);
}

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim) && region_is_caught_up(s->sim);
}

/* Returns the second region's leader, or SCENARIO_NO_NODE before the promotion. */
static uint32_t promoted_leader(struct scenario_run *s)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(s, i));
        if (w && w->status.role == RAFT_LEADER && membership_by_id(w->membership, w->member_id))
            return i;
    }
    return SCENARIO_NO_NODE;
}

static bool is_promoted_cluster_up(struct scenario_run *s)
{
    return promoted_leader(s) != SCENARIO_NO_NODE;
}

static void archive_cut(struct scenario_run *s, bool is_cut)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->is_cut_off = is_cut;
}

/* Starts both regions, whose clocks may differ by hours. */
static void regions_begin(struct context *t)
{
    struct scenario_run *s = t->scenario_run;
    t->region = region_new(s->sim);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->clock_offset_ms = (int64_t)prng_below(&s->rng, 3) * 3600000;
    region_heal(t->region);
    fake_repository_heal(s->sim->fake_repository);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->memtable_bytes_max = MEMTABLE_BYTES;
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    wait_until(t, is_followed, "the standbys did not catch up");
}

static void promote(struct scenario_run *s, bool without_archive)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    request.without_archive = without_archive;
    if (scenario_has_failed(s))
        return;
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    scenario_await(s, scenario_begin(s, NODES, "/holdfastpb.Operations/Standby", &request.base));
}

static void fail_over(struct context *t)
{
    struct scenario_run *s = t->scenario_run;
    promote(s, false);
    wait_until(t, is_promoted_cluster_up, "no cluster was formed");
    scenario_put(s, promoted_leader(s), "key", "after");
}

/* Makes a write that does not reach the archive before the failover. */
static void write_unarchived(struct context *t)
{
    uint32_t leader = scenario_leader(t->scenario_run);
    scenario_put(t->scenario_run, leader, "key", "lost");
    if (!scenario_has_failed(t->scenario_run))
        t->lost_index =
            node_log_progress(sim_host_node(scenario_host(t->scenario_run, leader))).index;
}

static void old_region_return(struct context *t)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t i = 0; i < NODES; i++) {
        scenario_host(s, i)->changes_role = true;
        sim_host_power_on(scenario_host(s, i));
    }
    archive_cut(s, false);
    bool has_crashes = t->crashes > 0; /* one may fall between the role and the record */
    for (uint32_t ms = 0; ms < CRASHING_MS && t->crashes > 0; ms += STEP_MS)
        step(t);
    t->crashes = 0;
    for (uint32_t i = 0; i < NODES; i++)
        sim_host_cancel_kill(scenario_host(s, i));
    wait_until(t, is_followed, "the first region does not follow the second");
    for (uint32_t ms = 0; ms < LAG_MS; ms += STEP_MS)
        step(t);
    scenario_reconnect(s);
    scenario_expect(s, scenario_has_failed(s) || fake_repository_first_end(s->sim) >= t->lost_index,
                    "unreplicated writes were not preserved (holdfastctl standby lost)");
    uint64_t proven = scenario_has_failed(s) ? 0 : fake_repository_first_proven_end(s->sim);
    scenario_expect(s,
                    proven == 0
                        ? has_crashes
                        : proven >= t->lost_index && proven <= fake_repository_first_end(s->sim),
                    "the demotion records do not account for the old log");
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
        struct scenario_response response = scenario_get_serializable(s, i, "key");
        scenario_expect(s, strcmp(response.value, "after") == 0, "%s has: %s",
                        scenario_host(s, i)->name, response.value);
        const struct sim_host *h = scenario_host(s, i);
        scenario_expect(s, h->copies == (h == t->needs_copy), "%s has made %u new copies", h->name,
                        h->copies);
        scenario_expect(s, !scenario_await(s, scenario_begin_put(s, i, "key", "wrong"))->is_ok,
                        "%s accepted a write", scenario_host(s, i)->name);
    }
}

/* The first region is cut off from the archive, but keeps running. */
static void test_return(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    write_unarchived(&t);
    fail_over(&t);
    old_region_return(&t);
    region_free(t.region);
}

/* Starts without --standby-of, with which members would also poll for a promotion. */
static void regions_begin_without_return(struct context *t)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(t->scenario_run, i)->flags.standby_of = "";
    regions_begin(t);
}

static void expect_fence(struct context *t, uint32_t old)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t ms = 0; !scenario_has_failed(s) &&
                          scenario_await(s, scenario_begin_put(s, old, "key", "lost"))->is_ok;
         ms += STEP_MS) {
        scenario_expect(s, ms < LAG_MS, "the old cluster still accepts writes");
        step(t);
    }
}

static void test_both_reach_the_archive(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_leader(s);
    fail_over(&t);
    expect_fence(&t, old);
    region_free(t.region);
}

static void standbys_cut(struct scenario_run *s, bool is_cut)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_host(s, i)->is_cut_off = is_cut;
}

static bool has_two_timelines(struct scenario_run *s)
{
    return fake_repository_timelines(s->sim->fake_repository) >= 2;
}

static bool has_three_timelines(struct scenario_run *s)
{
    return fake_repository_timelines(s->sim->fake_repository) >= 3;
}

/* Planted segments move the old cluster to a new timeline before the promotion is recorded. */
static void test_fence_after_a_fork(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_leader(s);
    standbys_cut(s, true);
    promote(s, true);
    wait_until(&t, is_promoted_cluster_up, "no cluster was formed without the archive");
    fake_repository_plant_segments(s->sim);
    scenario_put(s, old, "key", "lost");
    wait_until(&t, has_two_timelines, "the old cluster did not start a timeline");
    scenario_advance(s, LAG_MS);
    standbys_cut(s, false);
    wait_until(&t, has_three_timelines, "the promotion was not recorded");
    expect_fence(&t, old);
    region_free(t.region);
}

/* The old cluster finds the planted segments only after the promotion. */
static void test_fenced_cluster_forks(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_leader(s);
    archive_cut(s, true);
    write_unarchived(&t);
    fail_over(&t);
    wait_until(&t, is_archived, "the new cluster was not archived");
    fake_repository_plant_segments(s->sim);
    archive_cut(s, false);
    scenario_advance(s, 2 * TIMEOUT_MS);
    expect_fence(&t, old);
    scenario_expect(s, !has_three_timelines(s), "a fenced cluster appended a record");
    region_free(t.region);
}

/* Fills the node's disk, and counts the steps in which it tries to write. */
static uint32_t tries_count(struct context *t, struct sim_host *h)
{
    uint32_t tries = 0;
    h->disk_faults.is_full = true;
    for (uint32_t ms = 0; ms < LAG_MS; ms += STEP_MS) {
        h->disk_faults.was_full = false;
        step(t);
        tries += h->disk_faults.was_full;
    }
    h->disk_faults.is_full = false;
    return tries;
}

/* First the archive has no space for the last writes. Then a disk has none for the new role. */
static void test_return_without_space(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    for (uint32_t i = 0; i < NODES; i++) /* a base backup would flush the lost write */
        scenario_host(s, i)->flags.backup_base_interval_ms *= 24;
    regions_begin(&t);
    archive_cut(s, true);
    write_unarchived(&t);
    fail_over(&t);
    wait_until(&t, is_archived, "the new cluster was not archived");
    uint32_t leader = scenario_leader(s);
    struct sim_host *follower = scenario_host(s, scenario_other(s, leader, leader));
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FULL, "/log/");
    follower->is_cut_off = false;
    scenario_isolate(s, follower->index); /* without a leader it polls continuously */
    scenario_advance(s, LAG_MS);
    uint64_t tries = fake_repository_trapped(s->sim->fake_repository);
    scenario_expect(s, tries > 0 && tries <= TRIES_MAX, "%u upload attempts", (unsigned)tries);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    tries = tries_count(&t, follower);
    scenario_expect(s, tries > 0 && tries <= TRIES_MAX, "%u attempts to save the role",
                    (unsigned)tries);
    scenario_unblock_all(s);
    old_region_return(&t);
    region_free(t.region);
}

static void test_return_with_crashes(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    write_unarchived(&t);
    fail_over(&t);
    t.crashes = CRASHES;
    old_region_return(&t);
    region_free(t.region);
}

static void values_write(struct scenario_run *s, uint32_t count)
{
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (uint32_t i = 0; i < count; i++)
        scenario_put(s, scenario_leader(s), "much", value);
}

/* The first region loses power long after its last write, which was flushed. */
static void test_return_after_idling(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    values_write(s, VALUES);
    scenario_advance(s, IDLE_MS);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    fail_over(&t);
    old_region_return(&t);
    region_free(t.region);
}

/* A member dies between the transactions of a flush, whose entries the new cluster then lacks. */
static void test_return_after_partial_flush(struct scenario_run *s)
{
    enum { KEY_BYTES = 400, KEYS_MAX = 2000, FATAL_CALL = 2 };
    struct context t = { .scenario_run = s };
    s->sim->options.segment_bytes = 4 << 20; /* so that only the flush makes blocking calls */
    regions_begin(&t);
    uint32_t leader = scenario_leader(s);
    struct sim_host *h = scenario_host(s, (leader + 1) % NODES);
    t.needs_copy = h;
    h->memtable_bytes_max = MEMTABLE_BYTES / 8;
    h->dirty_bytes_max = 64 << 10;
    scenario_restart_flushed(s, h->index);
    scenario_put(s, leader, "key", "archived");
    scenario_advance(s, LAG_MS);
    archive_cut(s, true);
    sim_host_kill_within(h, FATAL_CALL, true);
    for (int i = 0; i < KEYS_MAX && sim_host_is_up(h); i++) {
        char key[KEY_BYTES + 1];
        snprintf(key, sizeof key, "%0*d", KEY_BYTES, i);
        scenario_put(s, leader, key, "lost");
    }
    h->memtable_bytes_max = MEMTABLE_BYTES; /* or it would repeat the flush when it returns */
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    fail_over(&t);
    old_region_return(&t);
    region_free(t.region);
}

/* Requests the promotion as the control socket would, since this standby serves no clients. */
static void expect_no_promotion(struct scenario_run *s, uint32_t node)
{
    if (scenario_has_failed(s))
        return;
    struct standby *standby = daemon_monitor(scenario_host(s, node)->daemon)->api->options.standby;
    standby_promote(standby, &(struct standby_promotion){ .instead_of = "" });
    struct standby_status status = standby_status(standby);
    scenario_expect(s, !status.is_promoted && strstr(status.refusal, "differs"),
                    "a diverged standby accepted a promotion");
}

/* The first region's state at the fork point differs from the new cluster's, which only a bug could
 * cause. Its members must not continue from that state. With odd seeds the standbys have flushed
 * the entry at the fork point, so they do not apply it again after their promotion. A member that
 * has flushed later entries starts twice more, the second time with a new copy. */
static void test_another_state(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    if (s->sim->options.seed % 2 == 1) {
        scenario_advance(s, LAG_MS);
        for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
            scenario_restart_flushed(s, i);
        scenario_reconnect(s);
    }
    fail_over(&t);
    wait_until(&t, is_archived, "the new cluster was not archived");
    fake_repository_forge_forks(s->sim->fake_repository);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->changes_role = true;
    archive_cut(s, false);
    for (uint32_t ms = 0; ms < IDLE_MS; ms += STEP_MS)
        step(&t);
    scenario_reconnect(s);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
        const struct node *node = sim_host_node(scenario_host(s, i));
        if (i > 0 && scenario_host(s, i)->start_count > 2)
            continue;
        bool is_held = node_machine_state(node)->applied.term < node_min_point(node).term;
        scenario_expect(s, is_held && !node_auth_is_known(node), "n%u replicates or serves", i + 1);
        scenario_expect(s, node_lineage_required(node).id.epoch > 0,
                        "%s did not record its successor's epoch", scenario_host(s, i)->name);
        scenario_expect(s, node_min_point_is_invalidated(node) && node_min_point_is_durable(node),
                        "%s would forget its divergence on restart", scenario_host(s, i)->name);
    }
    expect_no_promotion(s, 0);
    region_free(t.region);
}

/* The archive is lost together with the first region. */
static void test_without_archive(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_host(s, i)->is_cut_off = true;
    promote(s, false);
    scenario_advance(s, IDLE_MS);
    scenario_expect(s, !is_promoted_cluster_up(s), "a standby did not wait for the archive");
    promote(s, true);
    wait_until(&t, is_promoted_cluster_up, "no cluster was formed without the archive");
    scenario_put(s, promoted_leader(s), "key", "after");
    region_free(t.region);
}

static bool promotion_is_denied(struct scenario_run *s)
{
    const struct sim_host *h = scenario_host(s, NODES);
    const struct standby *standby = h->daemon ? daemon_monitor(h->daemon)->standby : NULL;
    return standby && strstr(standby_status(standby).refusal, "user name is empty");
}

static bool promotion_is_over(struct scenario_run *s)
{
    return promotion_is_denied(s) || is_promoted_cluster_up(s);
}

/* A standby that cannot reach the archive has not seen "auth enable", so it accepts an anonymous
 * promotion. It learns of the change when it reads the rest of the archive. */
static void test_stale_promotion(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    regions_begin(&t);
    struct sim_host *h = scenario_host(s, NODES);
    h->is_cut_off = true;
    scenario_enable_auth(s);
    wait_until(&t, is_archived, "the archive did not catch up");
    promote(s, false);
    h->is_cut_off = false;
    wait_until(&t, promotion_is_over, "the promotion did not finish");
    scenario_expect(s, promotion_is_denied(s), "an anonymous caller promoted a standby");
    region_free(t.region);
}

/* ---- standbys that stream from the members ---- */

static bool all_follow_members(struct scenario_run *s)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        const struct sim_host *h = scenario_host(s, i);
        if (!sim_host_inspect(h) ||
            standby_status(daemon_monitor(h->daemon)->standby).member[0] == '\0')
            return false;
    }
    return true;
}

static void members_are_followed(struct context *t)
{
    regions_begin(t);
    wait_until(t, all_follow_members, "the standbys follow no member");
    scenario_reconnect(t->scenario_run);
}

static void expect_all_have(struct context *t, const char *value, uint32_t within_ms)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t ms = 0; ms < within_ms; ms += STEP_MS)
        step(t);
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        struct scenario_response response = scenario_get_serializable(s, i, "key");
        scenario_expect(s, strcmp(response.value, value) == 0, "%s has %s instead of %s",
                        scenario_host(s, i)->name, response.value, value);
        scenario_expect(s, scenario_host(s, i)->copies <= 1, "%s needed another copy",
                        scenario_host(s, i)->name);
    }
}

static void test_archive_is_down(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    for (uint32_t i = 0; i < NODES + s->sim->options.standby_count; i++)
        scenario_host(s, i)->is_cut_off = true;
    scenario_put(s, scenario_leader(s), "key", "directly");
    expect_all_have(&t, "directly", 3 * STEP_MS);

    /* Only the third member remains reachable, and the flag does not list it. */
    uint32_t isolated = (uint32_t)prng_below(&s->rng, 2);
    scenario_isolate(s, isolated);
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_block(s, 1 - isolated, scenario_host(s, i)->index);
    scenario_put(s, scenario_leader_except(s, isolated), "key", "from another");
    expect_all_have(&t, "from another", LAG_MS);

    scenario_unblock_all(s);
    if (!scenario_has_failed(s))
        sim_host_kill(scenario_host(s, NODES));
    values_write(s, 2 * MEMTABLE_BYTES / VALUE_BYTES);
    scenario_put(s, scenario_leader(s), "key", "from the log store");
    scenario_advance(s, LAG_MS);
    wait_until(&t, all_follow_members, "the standby did not catch up");
    scenario_reconnect(s);
    expect_all_have(&t, "from the log store", LAG_MS);
    region_free(t.region);
}

static void regions_partition(struct scenario_run *s)
{
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t k = NODES; k < NODES + s->sim->options.standby_count; k++) {
            scenario_block(s, i, scenario_host(s, k)->index);
            scenario_block(s, scenario_host(s, k)->index, i);
        }
    }
}

static void test_link_is_cut(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    scenario_put(s, scenario_leader(s), "key", "ahead");
    expect_all_have(&t, "ahead", 2 * STEP_MS);
    regions_partition(s);
    scenario_put(s, scenario_leader(s), "key", "within a segment");
    expect_all_have(&t, "within a segment", 25 * STEP_MS);
    scenario_write_bulk(s, scenario_leader(s));
    scenario_put(s, scenario_leader(s), "key", "through the archive");
    expect_all_have(&t, "through the archive", LAG_MS);
    scenario_unblock_all(s);
    wait_until(&t, all_follow_members, "the standbys did not switch back from the archive");
    region_free(t.region);
}

/* Only one standby has the last write, and a different one is promoted. */
static void test_backfill(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    archive_cut(s, true);
    for (uint32_t i = 0; i < NODES; i++)
        for (uint32_t k = NODES; k < NODES + 2; k++)
            scenario_block(s, i, scenario_host(s, k)->index);
    write_unarchived(&t);
    scenario_advance(s, 3 * STEP_MS);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    expect_all_have(&t, "lost", LAG_MS);
    scenario_unblock_all(s);
    fail_over(&t);
    old_region_return(&t);
    region_free(t.region);
}

/* The promotion happens while the members still respond, and the archive lacks their last write. */
static void test_promoted_while_ahead(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    archive_cut(s, true);
    write_unarchived(&t);
    expect_all_have(&t, "lost", 3 * STEP_MS);
    fail_over(&t);
    scenario_expect(s, scenario_has_failed(s) || fake_repository_first_end(s->sim) >= t.lost_index,
                    "the new timeline forks after a gap");
    old_region_return(&t);
    region_free(t.region);
}

static bool late_standby_is_member(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, NODES + 2));
    return w && !start_is_read_only(&w->options->start) && w->is_serving;
}

static uint64_t streamed_bytes(struct scenario_run *s)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        bytes +=
            log_sender_counters(daemon_monitor(scenario_host(s, i)->daemon)->log_sender).sent_bytes;
    return bytes;
}

/* A standby is down while the others are promoted. When it returns, the old members offer it the
 * writes that they have accepted since. */
static void test_old_members_keep_running(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    struct sim_host *late = scenario_host(s, NODES + 2);
    archive_cut(s, true);
    if (!scenario_has_failed(s))
        sim_host_cut_power(late);
    for (uint32_t i = 0; i < NODES; i++) { /* or the new cluster would fence them */
        for (uint32_t k = NODES; k < NODES + 2; k++) {
            scenario_block(s, i, scenario_host(s, k)->index);
            scenario_block(s, scenario_host(s, k)->index, i);
        }
    }
    fail_over(&t);
    write_unarchived(&t);
    wait_until(&t, is_archived, "the new cluster was not archived");
    uint64_t streamed = streamed_bytes(s);
    sim_host_power_on(late);
    wait_until(&t, late_standby_is_member, "the late standby did not join its group");
    scenario_expect(s, streamed_bytes(s) == streamed,
                    "the late standby streamed from the old members");
    region_free(t.region);
}

static void test_sources_differ(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    if (!scenario_has_failed(s)) {
        struct sim_host *h = scenario_host(s, NODES);
        struct node *node = sim_host_node(h);
        struct raft_entry other = { .pos = node_machine_state(node)->applied };
        other.pos.term++;
        struct sim_proc *before = sim_proc_enter(h->proc);
        bool is_taken = node_follow(node, &other, 1);
        sim_proc_enter(before);
        scenario_expect(s, !is_taken, "an entry from another history was skipped as a duplicate");
    }
    region_free(t.region);
}

static bool first_standby_is_open(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, NODES);
    return sim_host_inspect(h) && node_auth_is_known(sim_host_node(h));
}

/* A new standby reaches only a follower that still receives heartbeats but gets no ReadIndex. */
static void test_unconfirmed(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    struct sim_host *h = scenario_host(s, NODES);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = scenario_other(s, leader, leader);
    if (!scenario_has_failed(s))
        sim_host_cut_power(h);
    scenario_advance(s, STEP_MS);
    h->lacks_copy = true;
    scenario_block(s, h->index, leader);
    scenario_block(s, h->index, scenario_other(s, leader, follower));
    scenario_block(s, follower, leader);
    scenario_block(s, follower, scenario_other(s, leader, follower)); /* or that would lead */
    sim_host_power_on(h);
    for (uint32_t ms = 0; ms < LAG_MS && !scenario_has_failed(s); ms += STEP_MS) {
        step(&t);
        scenario_expect(s, !first_standby_is_open(s),
                        "a member without a quorum let a new standby serve clients");
    }
    scenario_unblock_all(s);
    wait_until(&t, first_standby_is_open, "the standby still rejects clients");
    region_free(t.region);
}

/* ---- clients with the endpoints of both regions ---- */

static bool is_redirected(struct scenario_run *s, struct scenario_op *op, const char *reason)
{
    const char *text = scenario_await(s, op)->text;
    return strstr(text, ETCD_REDIRECT_TEXT) == text && strstr(text, reason);
}

/* Takes effect when they start again. */
static void peers_forget(struct scenario_run *s, uint32_t first)
{
    for (uint32_t i = first; i < first + NODES; i++)
        scenario_host(s, i)->flags.standby_members.count = 0;
}

static bool is_old_region_fenced(struct scenario_run *s)
{
    for (uint32_t i = 0; i < NODES; i++) {
        const struct node *node = sim_host_node(scenario_host(s, i));
        if (!node || !node_is_fenced(node))
            return false;
    }
    return true;
}

static bool old_region_has_leader(struct scenario_run *s)
{
    for (uint32_t i = 0; i < NODES; i++) {
        const struct node *node = sim_host_node(scenario_host(s, i));
        if (node && node_leads(node))
            return true;
    }
    return false;
}

/* Only the old members dial, and they get through only once their clients are waiting. */
static void test_restart_without_archive(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    peers_forget(s, NODES);
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    fail_over(&t);
    archive_cut(s, true);
    regions_partition(s);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_start_node(s, i);
    scenario_reconnect(s);
    wait_until(&t, old_region_has_leader, "the old region has no leader");
    struct scenario_op *puts[NODES];
    for (uint32_t i = 0; i < NODES; i++)
        puts[i] = scenario_begin_put(s, i, "key", "lost");
    scenario_advance(s, 5 * (uint64_t)STEP_MS);
    scenario_unblock_all(s);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_expect(s, !scenario_await(s, puts[i])->is_ok, "the old region accepted a write");
    wait_until(&t, is_old_region_fenced, "the old region was not fenced");
    scenario_reconnect(s);
    scenario_expect(s, is_redirected(s, scenario_begin_put(s, 0, "key", "lost"), "is fenced"),
                    "a fenced member did not send its client on");
    old_region_return(&t);
    region_free(t.region);
}

/* Only the new cluster dials, and the old leader may be the member that it does not know. */
static void test_fence_on_contact(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    peers_forget(s, 0);
    members_are_followed(&t);
    archive_cut(s, true);
    regions_partition(s);
    fail_over(&t);
    scenario_advance(s, LAG_MS);
    write_unarchived(&t);
    scenario_unblock_all(s);
    scenario_advance(s, LAG_MS);
    scenario_expect(s, is_old_region_fenced(s), "the old region was not fenced");
    old_region_return(&t);
    region_free(t.region);
}

static void on_watch_response(void *, struct slice)
{
}

static struct scenario_op *watch_begin(struct scenario_run *s, uint32_t node)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    create.key = pb_of_slice(slice_of_text("key"));
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    struct scenario_op *op = scenario_begin(s, node, "/etcdserverpb.Watch/Watch", &request.base);
    op->call.message = on_watch_response;
    return op;
}

static void expect_watch_ended(struct scenario_run *s, const struct scenario_op *watch)
{
    scenario_expect(s,
                    watch->is_done && watch->response.status == GRPC_UNAVAILABLE &&
                        strstr(watch->response.text, "lost contact"),
                    "a watch was not sent on: \"%s\"", watch->response.text);
}

/* Either source is enough for a watch. */
static void test_standby_sends_on(struct scenario_run *s)
{
    struct context t = { .scenario_run = s };
    members_are_followed(&t);
    scenario_reconnect(s);
    scenario_expect(s, is_redirected(s, scenario_begin_put(s, NODES, "key", "v"), "a standby"),
                    "a put was not sent on");
    scenario_expect(s, is_redirected(s, scenario_begin_get(s, NODES, "key"), "a standby"),
                    "a linearizable read was not sent on");
    s->patience_ms = 2 * TIMEOUT_MS;
    struct scenario_op *watch = watch_begin(s, NODES);
    standbys_cut(s, true);
    scenario_advance(s, LAG_MS);
    standbys_cut(s, false);
    scenario_advance(s, LAG_MS);
    regions_partition(s);
    scenario_advance(s, LAG_MS);
    scenario_expect(s, !watch->is_done, "a watch has ended: %s", watch->response.text);
    standbys_cut(s, true);
    scenario_advance(s, LAG_MS);
    expect_watch_ended(s, watch);
    watch = watch_begin(s, NODES);
    scenario_advance(s, STEP_MS);
    expect_watch_ended(s, watch);
    scenario_expect(s, scenario_get_serializable(s, NODES, "key").count == 1, "a key is missing");
    scenario_unblock_all(s);
    wait_until(&t, all_follow_members, "the standbys did not catch up");
    scenario_advance(s, LAG_MS);
    watch = watch_begin(s, NODES);
    scenario_advance(s, LAG_MS);
    scenario_expect(s, !watch->is_done, "a watch was refused: %s", watch->response.text);
    region_free(t.region);
}

const struct scenario scenarios_of_regions[] = {
    { "old-region-asks", "an old region that restarts without its archive accepts no write",
      test_restart_without_archive, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "old-region-is-told", "the new cluster fences the old one on contact", test_fence_on_contact,
      .nodes = 3, .backup = STREAMING_STANDBYS },
    { "redirect-standby", "a standby sends clients on, and watchers once it has lost its source",
      test_standby_sends_on, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stale-promotion", "a promotion is authorised again once the archive is replayed",
      test_stale_promotion, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-returns", "the old region follows the new cluster, reusing its data", test_return,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-returns-crashing", "the old region returns while its members crash repeatedly",
      test_return_with_crashes, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-returns-idle", "the old region returns after being idle before its loss",
      test_return_after_idling, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-returns-flushing", "rows of an interrupted flush do not enter another timeline",
      test_return_after_partial_flush, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-returns-full", "demotion backs off while the archive or the disk is full",
      test_return_without_space, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "old-region-writes", "the old cluster is fenced within seconds of a failover",
      test_both_reach_the_archive, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "fence-after-a-fork", "a new timeline does not hide a promotion from the old cluster",
      test_fence_after_a_fork, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "fenced-cluster-forks", "a fenced cluster saves its writes outside the chain",
      test_fenced_cluster_forks, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "fork-of-another-state", "no member continues from a state that differs at the fork point",
      test_another_state, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "promoted-without-archive", "a promotion waits for the archive unless that is overridden",
      test_without_archive, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "stream-without-archive",
      "standbys follow any member that has a leader while the archive is unreachable",
      test_archive_is_down, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-is-cut", "standbys use the archive while no member responds", test_link_is_cut,
      .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-backfill", "entries that only one standby has are backfilled", test_backfill,
      .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-promoted-ahead", "the archive gets every entry that a new cluster starts with",
      test_promoted_while_ahead, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-from-old-members", "members of a superseded cluster are not followed",
      test_old_members_keep_running, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-of-another-history", "a standby does not mix the histories of two sources",
      test_sources_differ, .nodes = 3, .backup = STREAMING_STANDBYS },
    { "stream-needs-read-index", "a new standby serves clients only after a ReadIndex",
      test_unconfirmed, .nodes = 3, .backup = STREAMING_STANDBYS },
    { 0 },
};

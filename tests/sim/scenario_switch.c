/* What competes for the next timeline record: a switchover and its abort, `unfence`, and promotions
 * that cannot reach the old cluster or the repository. */
#include "maintenance.pb-c.h"
#include "operations.pb-c.h"
#include "server/archiver/order.h"
#include "server/monitor/endpoints.h"
#include "server/standby/standby.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum {
    NODES = 3,
    FIRST = NODES, /* the standby that is promoted */
    HOSTS = NODES + 3,
    STEP_MS = 100,
    TIMEOUT_MS = 60000,
    SETTLE_MS = 15000, /* for everything to notice the current record */
    RACE_MS = 1500,    /* about twice as long as a standby takes to store its record */
};

struct context {
    struct scenario_run *s;
    struct region *region;
    uint32_t old;          /* the first region's leader */
    struct raft_pos fence; /* where writes stopped */
    int64_t revision;      /* of the last write before that */
    uint64_t renew_us;
};

/* Stands for an `unfence` that keeps running. */
static void step(struct context *t)
{
    Holdfastpb__UnfenceRequest renewal = HOLDFASTPB__UNFENCE_REQUEST__INIT;
    const struct node *old = sim_host_node(scenario_host(t->s, t->old));
    renewal.renews = true;
    if (old && node_succession(old)->fence.is_lift_requested && t->s->sim->now_us >= t->renew_us) {
        scenario_begin(t->s, t->old, "/holdfastpb.Operations/Unfence", &renewal.base);
        t->renew_us = t->s->sim->now_us + ORDER_RENEW_MS * 1000;
    }
    region_turn(t->region);
    scenario_advance(t->s, STEP_MS);
}

static void settle(struct context *t)
{
    for (uint32_t ms = 0; ms < SETTLE_MS; ms += STEP_MS)
        step(t);
}

static void wait_until(struct context *t, bool (*condition)(struct context *t), const char *what)
{
    for (uint32_t ms = 0; !scenario_has_failed(t->s) && !condition(t); ms += STEP_MS) {
        scenario_expect(t->s, ms < TIMEOUT_MS, "%s", what);
        step(t);
    }
}

/* ---- observing ---- */

/* Returns NULL unless the first standby is running as one. */
static struct standby *first_standby(struct context *t)
{
    const struct sim_host *h = scenario_host(t->s, FIRST);
    return sim_host_inspect(h) ? daemon_monitor(h->daemon)->api->options.standby : NULL;
}

static uint32_t new_leader(struct context *t)
{
    for (uint32_t i = FIRST; i < HOSTS; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(t->s, i));
        if (w && w->status.role == RAFT_LEADER && membership_by_id(w->membership, w->member_id))
            return i;
    }
    return SCENARIO_NO_NODE;
}

static const struct fence *old_fence(struct context *t)
{
    return &node_succession(sim_host_node(scenario_host(t->s, t->old)))->fence;
}

static bool is_followed(struct context *t)
{
    return fake_repository_is_caught_up(t->s->sim) && region_is_caught_up(t->s->sim);
}

static bool has_new_cluster(struct context *t)
{
    return new_leader(t) != SCENARIO_NO_NODE;
}

static bool has_fence(struct context *t)
{
    return first_standby(t) && standby_has_fence(first_standby(t), t->fence);
}

static bool is_refused(struct context *t)
{
    return first_standby(t) && standby_status(first_standby(t)).refusal[0] != '\0';
}

static bool unfence_is_decided(struct context *t)
{
    return !old_fence(t)->is_lift_requested;
}

static bool accepts_write(struct context *t, uint32_t node, const char *value)
{
    return scenario_await(t->s, scenario_begin_put(t->s, node, "key", value))->is_ok;
}

/* ---- the operator ---- */

/* Without --standby-of, the old members stay members whatever happens. */
static struct context regions_begin(struct scenario_run *s)
{
    struct context t = { .s = s, .region = region_new(s->sim) };
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->flags.standby_of = "";
    region_heal(t.region);
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    t.old = scenario_leader(s);
    t.revision = scenario_put(s, t.old, "key", "before");
    wait_until(&t, is_followed, "the standbys did not catch up");
    return t;
}

static void call(struct context *t, uint32_t node, const char *path,
                 const ProtobufCMessage *request)
{
    const struct scenario_response *r =
        scenario_await(t->s, scenario_begin(t->s, node, path, request));
    scenario_expect(t->s, r->is_ok, "%s failed: %s", path, r->text);
}

static void position_read(struct context *t)
{
    if (scenario_has_failed(t->s))
        return;
    const struct node_debug_state *leader = sim_host_inspect(scenario_host(t->s, t->old));
    t->fence = (struct raft_pos){ .term = leader->newest->applied.term,
                                  .index = node_log_progress_newest(leader->node).index };
    sim_check_may_lose(t->s->sim, t->fence.index);
}

static void writes_stop(struct context *t)
{
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    call(t, t->old, "/etcdserverpb.Maintenance/Alarm", &alarm.base);
    position_read(t);
    wait_until(t, has_fence, "the standby did not receive the fence");
}

/* After writes_stop, this is a switchover. */
static void promote(struct context *t, bool without_archive)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    request.without_archive = without_archive;
    request.keeps_revisions = t->fence.index != 0;
    request.fence_index = t->fence.index;
    request.fence_term = t->fence.term;
    if (t->fence.index == 0 && !scenario_has_failed(t->s))
        sim_check_may_lose(t->s->sim, fake_repository_end(t->s->sim));
    call(t, FIRST, "/holdfastpb.Operations/Standby", &request.base);
}

static void unfence(struct context *t, uint32_t supersedes)
{
    Holdfastpb__UnfenceRequest request = HOLDFASTPB__UNFENCE_REQUEST__INIT;
    request.supersede_timeline = supersedes;
    call(t, t->old, "/holdfastpb.Operations/Unfence", &request.base);
    request.renews = true;
    call(t, t->old, "/holdfastpb.Operations/Unfence", &request.base);
}

static void repository_cut(struct context *t, uint32_t first, uint32_t end, bool is_cut)
{
    for (uint32_t i = first; i < end; i++)
        scenario_host(t->s, i)->is_cut_off = is_cut;
}

static void power_cut(struct context *t, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end && !scenario_has_failed(t->s); i++)
        sim_host_cut_power(scenario_host(t->s, i));
}

/* ---- a switchover and its abort ---- */

static void expect_aborted(struct context *t)
{
    scenario_expect(t->s, scenario_put(t->s, t->old, "key", "resumed") == t->revision + 1,
                    "the old cluster did not continue its revisions");
    wait_until(t, is_refused, "the standby did not give up its promotion");
    wait_until(t, is_followed, "the standbys do not follow the old cluster");
    scenario_expect(t->s, !has_new_cluster(t), "both clusters are primary");
}

static void expect_switched(struct context *t)
{
    wait_until(t, has_new_cluster, "no cluster was formed");
    settle(t);
    scenario_reconnect(t->s);
    if (scenario_has_failed(t->s))
        return;
    scenario_expect(t->s, scenario_put(t->s, new_leader(t), "key", "after") == t->revision + 1,
                    "the new cluster did not continue the revisions");
    scenario_expect(t->s, !accepts_write(t, t->old, "lost"), "both clusters are primary");
    scenario_expect(t->s, strstr(old_fence(t)->reason, "--supersede-timeline"),
                    "the refusal names no remedy: %s", old_fence(t)->reason);
}

static void test_race(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    writes_stop(&t);
    promote(&t, false);
    scenario_advance(s, prng_below(&s->rng, RACE_MS));
    unfence(&t, 0);
    wait_until(&t, unfence_is_decided, "the abort was not decided");
    if (!scenario_has_failed(s) && old_fence(&t)->index == 0)
        expect_aborted(&t);
    else
        expect_switched(&t);
    region_free(t.region);
}

static bool is_trapped(struct context *t)
{
    return fake_repository_trapped(t->s->sim->fake_repository) > 0;
}

/* The old cluster's record is stored, but nothing in its log shows that: the standby has only the
 * record to go by. The position of the switchover is later than what that record covers. */
static void test_abort_wins(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    writes_stop(&t);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_SLOW, "/timelines/");
    unfence(&t, 0);
    wait_until(&t, is_trapped, "the old cluster stored no record");
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    unfence(&t, 0);
    position_read(&t);
    promote(&t, false);
    wait_until(&t, is_refused, "the standby did not give up its promotion");
    wait_until(&t, unfence_is_decided, "the abort was not decided");
    expect_aborted(&t);
    region_free(t.region);
}

/* The abort is requested first, but the old cluster cannot reach the repository. */
static void test_switch_wins(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    writes_stop(&t);
    repository_cut(&t, 0, NODES, true);
    unfence(&t, 0);
    settle(&t);
    scenario_expect(s, !accepts_write(&t, t.old, "lost"), "the fence was lifted without a record");
    promote(&t, false);
    wait_until(&t, has_new_cluster, "no cluster was formed");
    repository_cut(&t, 0, NODES, false);
    wait_until(&t, unfence_is_decided, "the abort was not decided");
    expect_switched(&t);
    region_free(t.region);
}

/* The standby cannot reach the repository, so only the members can tell it. */
static void test_abort_without_repository(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    writes_stop(&t);
    repository_cut(&t, FIRST, HOSTS, true);
    promote(&t, false);
    settle(&t);
    unfence(&t, 0);
    wait_until(&t, unfence_is_decided, "the abort was not decided");
    expect_aborted(&t);
    region_free(t.region);
}

/* ---- the preconditions ---- */

static bool is_checked(struct context *t)
{
    return first_standby(t) && !standby_status(first_standby(t)).is_checking;
}

/* `expected` is part of the error; "": the check passes. */
static void expect_check(struct context *t, const char *expected)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.is_dry_run = true;
    call(t, FIRST, "/holdfastpb.Operations/Standby", &request.base);
    wait_until(t, is_checked, "the dry run did not end");
    if (scenario_has_failed(t->s))
        return;
    const char *error = standby_status(first_standby(t)).check_error;
    scenario_expect(t->s, expected[0] != '\0' ? strstr(error, expected) != NULL : error[0] == '\0',
                    "the dry run found \"%s\" instead of \"%s\"", error, expected);
}

static void test_group_check(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    expect_check(&t, "");
    power_cut(&t, FIRST + 2, HOSTS);
    expect_check(&t, "");
    scenario_host(s, FIRST)->drops_join_queries = true;
    expect_check(&t, "cannot reach this standby");
    scenario_host(s, FIRST)->drops_join_queries = false;
    repository_cut(&t, FIRST + 1, HOSTS, true);
    scenario_put(s, t.old, "key", "later");
    settle(&t);
    expect_check(&t, "has not caught up");
    power_cut(&t, FIRST + 1, HOSTS);
    expect_check(&t, "only 1 of 3");
    region_free(t.region);
}

/* ---- superseding the successor ---- */

static bool old_is_unfenced(struct context *t)
{
    return old_fence(t)->index == 0;
}

/* The checkers follow the first region, whose timeline is the one that remains. */
static void test_supersede(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    for (uint32_t i = FIRST; i < HOSTS; i++)
        scenario_host(s, i)->has_other_history = true;
    writes_stop(&t);
    promote(&t, false);
    expect_switched(&t);
    uint32_t other = scenario_has_failed(s) ? FIRST : new_leader(&t);
    int64_t used = scenario_put(s, other, "key", "given up");
    if (scenario_has_failed(s))
        return;
    uint32_t current = node_succession(sim_host_node(scenario_host(s, other)))->lineage.timeline;
    unfence(&t, current + 1);
    wait_until(&t, unfence_is_decided, "the request was not decided");
    scenario_expect(s, !old_is_unfenced(&t), "a timeline that was not named has been superseded");
    power_cut(&t, FIRST, HOSTS);
    unfence(&t, current);
    wait_until(&t, old_is_unfenced, "the fence was not lifted");
    settle(&t);
    scenario_expect(s, strcmp(scenario_get(s, t.old, "key").value, "before") == 0,
                    "the old cluster does not have its own data");
    scenario_expect(s, scenario_put(s, t.old, "key", "again") > used, "a revision was reused");
    region_free(t.region);
}

/* ---- promotions without contact ---- */

static void test_lease(struct scenario_run *s)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->flags.backup_lease = true;
    struct context t = regions_begin(s);
    scenario_advance(s, prng_below(&s->rng, SETTLE_MS));
    repository_cut(&t, 0, NODES, true);
    promote(&t, false);
    scenario_expect(s, accepts_write(&t, t.old, "lost"), "the lease ended at once");
    wait_until(&t, has_new_cluster, "no cluster was formed");
    scenario_expect(s, !accepts_write(&t, t.old, "split brain"),
                    "the old cluster accepts writes although the new one has a leader");
    scenario_reconnect(s);
    if (!scenario_has_failed(s))
        scenario_put(s, new_leader(&t), "key", "after");
    region_free(t.region);
}

static bool reports_hang(struct context *t)
{
    return first_standby(t) && strstr(standby_status(first_standby(t)).last_error, "not respond");
}

/* In some runs, the standby's very first call to the repository hangs. */
static void test_hung_repository(struct scenario_run *s)
{
    struct context t = regions_begin(s);
    power_cut(&t, 0, NODES);
    for (uint32_t i = FIRST; i < HOSTS; i++)
        scenario_host(s, i)->is_repository_hung = true;
    if (prng_below(&s->rng, 2) == 0 && !scenario_has_failed(s))
        sim_host_kill(scenario_host(s, FIRST));
    wait_until(&t, reports_hang, "the standby does not report that the repository hangs");
    promote(&t, false);
    settle(&t);
    scenario_expect(s, !has_new_cluster(&t), "a standby did not wait for the archive");
    promote(&t, true);
    wait_until(&t, has_new_cluster, "no cluster was formed without the archive");
    settle(&t);
    if (!scenario_has_failed(s))
        scenario_put(s, new_leader(&t), "key", "after");
    for (uint32_t i = FIRST; i < HOSTS; i++)
        scenario_host(s, i)->is_repository_hung = false;
    region_free(t.region);
}

const struct scenario scenarios_of_switchovers[] = {
    { "switch-races-its-abort", "either a switchover or its abort wins, and nothing is lost",
      test_race, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "switch-wins", "an abort without a record lifts no fence, and is refused", test_switch_wins,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "switch-checks-its-group", "the dry run needs a majority that is caught up and connected",
      test_group_check, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "unfence-supersedes", "a fenced cluster supersedes only the timeline that is named",
      test_supersede, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "promotion-awaits-the-lease", "the old cluster stops before the new one has a leader",
      test_lease, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "promoted-while-repository-hangs", "--without-archive does not wait for a job that hangs",
      test_hung_repository, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "abort-wins", "the old cluster's record ends a switchover", test_abort_wins, .nodes = 3,
      .backup = STREAMING_STANDBYS },
    { "abort-reaches-a-cut-off-standby", "a standby without the repository learns of the abort",
      test_abort_without_repository, .nodes = 3, .backup = STREAMING_STANDBYS },
    { 0 },
};

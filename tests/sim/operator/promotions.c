/* What `standby promote` and `standby switch` refuse, what they keep, and how long they take. */
#include <inttypes.h>
#include <stdlib.h>

#include "maintenance.pb-c.h"
#include "server/monitor/endpoints.h"
#include "server/standby/standby.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

constexpr uint64_t SILENCE_MS = UINT64_C(3) * ORACLE_HEARTBEAT_TIMEOUT_MS;
constexpr uint64_t SLOW_PATIENCE_MS = 120000;
constexpr uint32_t REQUEST_US = 20000; /* and 100 ms for a listing */
constexpr uint64_t SWITCHOVER_PAUSE_MS_MAX = 2000;
constexpr uint64_t FAILOVER_MS_MAX = 5000;

static const struct promote_flags confirmed = { .confirms = true };

/* One member, and one standby that follows the archive. */
static struct world *pair_open(struct scenario_run *s, bool has_lease)
{
    return world_open(s, &(struct world_shape){ .sizes = { 1, 1 }, .has_lease = has_lease });
}

static void expect(struct world *w, struct tool_result r, int code, const char *text)
{
    scenario_expect(w->run, r.code == code && strstr(r.output, text),
                    "expected exit code %d and \"%s\", but got %d: %s", code, text, r.code,
                    r.output);
}

/* The oracle judges the new primary once that has acknowledged writes. */
static void finish(struct world *w, uint32_t site)
{
    world_advance(w, SILENCE_MS);
    scenario_expect(w->run,
                    oracle_is_live(&w->oracle, 0) &&
                        (w->oracle.primary->hosts & 1U << world_site(w, site)->host->index),
                    "site %u is not the primary", site);
    world_close(w);
}

static void test_unreachable_primary(struct scenario_run *s)
{
    struct world *w = pair_open(s, false);
    w->hidden_from_operator = 1U << world_site(w, 0)->host->index;
    expect(w, command_promote(world_site(w, 1), confirmed, WORLD_PATIENCE_MS), 1,
           "still writes to its repository");
    w->is_writing = false; /* which leaves the heartbeat */
    world_advance(w, SILENCE_MS);
    expect(w, command_promote(world_site(w, 1), confirmed, WORLD_PATIENCE_MS), 1,
           "still writes to its repository");
    w->is_writing = true;
    finish(w, 0);
}

static void test_primary_serves_standby(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1, 1 }, .streams = true });
    const struct promote_flags without_archive = { .confirms = true, .without_archive = true };
    w->hidden_from_operator = 1U << world_site(w, 0)->host->index;
    world_fault_set(world_site(w, 0), WORLD_CUT_OFF);
    expect(w, command_promote(world_site(w, 1), confirmed, WORLD_PATIENCE_MS), 1,
           "still serves the standby");
    expect(w, command_promote(world_site(w, 1), without_archive, WORLD_PATIENCE_MS), 1,
           "still serves the standby");
    world_heal(w);
    finish(w, 0);
}

static void test_primary_serves_group(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 3, 1 }, .streams = true });
    const struct promote_flags without_archive = { .confirms = true, .without_archive = true };
    struct world_host *old = world_site(w, 0), *chosen = world_site(w, 1);
    w->hidden_from_operator = ~(1U << chosen->host->index);
    world_fault_set(old, WORLD_CUT_OFF);
    scenario_block(s, chosen->host->index, old->host->index);
    world_advance(w, SILENCE_MS);
    expect(w, command_promote(chosen, confirmed, WORLD_PATIENCE_MS), 1,
           "still serves the standby n");
    expect(w, command_promote(chosen, without_archive, WORLD_PATIENCE_MS), 1,
           "still serves the standby n");
    world_stop(old, false);
    expect(w, command_promote(chosen, confirmed, WORLD_PATIENCE_MS), 0, "complete");
    finish(w, 1);
}

static struct world *cut_off_open(struct scenario_run *s, bool has_lease)
{
    struct world *w = pair_open(s, has_lease);
    w->hidden_from_operator = 1U << world_site(w, 0)->host->index;
    world_fault_set(world_site(w, 0), WORLD_CUT_OFF);
    return w;
}

static void test_silence_proves_nothing(struct scenario_run *s)
{
    struct world *w = cut_off_open(s, false);
    expect(w, command_promote(world_site(w, 1), (struct promote_flags){}, WORLD_PATIENCE_MS), 1,
           "--old-members-stopped");
    world_stop(world_site(w, 0), false);
    expect(w, command_promote(world_site(w, 1), confirmed, WORLD_PATIENCE_MS), 0, "complete");
    finish(w, 1);
}

static void test_lease_needs_no_confirmation(struct scenario_run *s)
{
    struct world *w = cut_off_open(s, true);
    expect(w, command_promote(world_site(w, 1), (struct promote_flags){}, WORLD_PATIENCE_MS), 0,
           "has expired");
    finish(w, 1);
}

static void test_fence_needs_no_confirmation(struct scenario_run *s)
{
    struct world *w = pair_open(s, false);
    struct world_host *old = world_site(w, 0);
    Etcdserverpb__AlarmRequest fence = ETCDSERVERPB__ALARM_REQUEST__INIT;
    fence.action = ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    fence.alarm = ETCDSERVERPB__ALARM_TYPE__MOVED;
    fence.memberid = node_status(sim_host_node(old->host)).member_id;
    scenario_begin(s, old->host->index, "/etcdserverpb.Maintenance/Alarm", &fence.base);
    world_advance(w, SILENCE_MS);
    world_stop(old, false);
    expect(w, command_promote(world_site(w, 1), (struct promote_flags){}, WORLD_PATIENCE_MS), 0,
           "The old cluster is fenced");
    finish(w, 1);
}

/* Ends the primary's outage as soon as the standby has accepted the promotion. */
static void advance_and_return(void *owner, uint64_t for_ms)
{
    struct world *w = owner;
    const struct world_host *h = world_site(w, 1);
    if (world_is_standby(h) && standby_status(daemon_monitor(h->host->daemon)->standby).is_promoted)
        world_fault_set(world_site(w, 0), WORLD_HEALTHY);
    world_advance(w, for_ms);
}

static void test_primary_returns(struct scenario_run *s)
{
    struct world *w = cut_off_open(s, false);
    const struct tool_options options = { s, advance_and_return, w, SLOW_PATIENCE_MS,
                                          w->hidden_from_operator };
    world_fault_set(world_site(w, 1), WORLD_SLOW);
    world_site(w, 1)->promoted_us = UINT64_MAX;
    expect(w, tool_run(&options, "standby promote --old-members-stopped --endpoints=10.0.0.2:2379"),
           1, "has written to the repository again");
    finish(w, 0);
}

static void test_slow_forced_promotion(struct scenario_run *s)
{
    struct world *w = pair_open(s, false);
    const struct promote_flags forced = { .forces = true };
    world_fault_set(world_site(w, 1), WORLD_SLOW);
    expect(w, command_promote(world_site(w, 1), forced, SLOW_PATIENCE_MS), 0, "complete");
    world_heal(w);
    finish(w, 1);
}

/* The standby has nothing left to replay, and its jobs take longer than the command's timeout. */
static void test_slow_promotion(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 }, .lookup_ms = 9000 });
    const struct promote_flags forced = { .forces = true };
    world_stop(world_site(w, 0), false);
    world_advance(w, SILENCE_MS);
    world_fault_set(world_site(w, 1), WORLD_SLOW);
    expect(w, command_promote(world_site(w, 1), forced, 2 * SLOW_PATIENCE_MS), 0, "complete");
    world_heal(w);
    finish(w, 1);
}

/* ---- times ---- */

static struct world *distant_open(struct scenario_run *s, uint32_t member_count)
{
    struct world *w =
        world_open(s, &(struct world_shape){ .sizes = { member_count, 3, 1 }, .streams = true });
    fake_repository_traits_set(s->sim->fake_repository,
                               (struct fake_repository_traits){ .request_us = REQUEST_US });
    world_advance(w, SILENCE_MS);
    return w;
}

static void test_switchover_time(struct scenario_run *s)
{
    static const char phrase[] = "Writes were paused for ";
    struct world *w = distant_open(s, 3);
    struct tool_result r = command_switch(world_site(w, 0), world_site(w, 1), WORLD_PATIENCE_MS);
    const char *pause = strstr(r.output, phrase);
    scenario_expect(
        s, pause && strtoull(pause + strlen(phrase), nullptr, 10) <= SWITCHOVER_PAUSE_MS_MAX, "%s",
        r.output);
    finish(w, 1);
}

/* There is one old member, because the simulator probes them one after another. */
static void test_failover_time(struct scenario_run *s)
{
    struct world *w = distant_open(s, 1);
    world_stop(world_site(w, 0), false);
    world_advance(w, SILENCE_MS);
    uint64_t began_us = s->sim->now_us;
    expect(w, command_promote(world_site(w, 1), confirmed, WORLD_PATIENCE_MS), 0, "complete");
    uint64_t took_ms = (s->sim->now_us - began_us) / 1000;
    sim_trace_line(s->sim, "the failover took %" PRIu64 " ms", took_ms);
    scenario_expect(s, took_ms <= FAILOVER_MS_MAX, "the failover took %" PRIu64 " ms", took_ms);
    finish(w, 1);
}

const struct scenario scenarios_of_promotions[] = {
    { "unreachable-primary", "a promotion is refused while the archive or the heartbeat advances",
      test_unreachable_primary, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "primary-serves-standby", "a promotion is refused while the standby streams from a member",
      test_primary_serves_standby, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "primary-serves-group", "it is also refused while only the rest of the group streams",
      test_primary_serves_group, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "silence-proves-nothing", "a silent primary is superseded only with a confirmation",
      test_silence_proves_nothing, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "lease-confirms", "a primary with a lease is superseded without a confirmation",
      test_lease_needs_no_confirmation, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "fence-confirms", "a fenced primary is superseded without a confirmation",
      test_fence_needs_no_confirmation, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "primary-returns", "a primary that returns before the record is sent is not superseded",
      test_primary_returns, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "slow-forced-promotion", "a slow promotion has what a live primary has archived meanwhile",
      test_slow_forced_promotion, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "slow-promotion", "the command waits for a slow promotion that makes progress",
      test_slow_promotion, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "switchover-time", "writes pause for 2 s at most, with the latency of a bucket",
      test_switchover_time, .nodes = 7, .backup = ARCHIVE_ONLY },
    { "failover-time", "a failover takes 5 s at most, with the latency of a bucket",
      test_failover_time, .nodes = 5, .backup = ARCHIVE_ONLY },
    {},
};

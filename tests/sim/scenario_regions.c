/* A second region follows the first one, and takes over; the first one comes back. */
#include "operations.pb-c.h"
#include "rpc.pb-c.h"
#include "server/backup/standby/log_sender.h"
#include "server/backup/standby/standby.h"
#include "server/monitor/endpoints.h"
#include "server/node/follow.h"
#include "server/node/min_point.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum {
    NODES = 3,
    STEP_MS = 100,
    PATIENCE_MS = 60000,
    MEMTABLE_BYTES = 1 << 20, /* so that a flush can wait for the archive */
    CALLS_MAX = 300,          /* within which a member dies */
    DEATHS = 12,
    DYING_MS = 10000, /* at most */
    VALUES = 30,      /* more than a quarter of the memory */
    VALUE_BYTES = 10000,
    REST_MS = 40000,
    TRIES_MAX = 20, /* within LAG_MS */
    LAG_MS = 10000, /* whoever follows may be that far behind */
};

struct story {
    struct scenario_run *scenario_run;
    struct region *region;
    uint64_t lost_index;   /* of the last write that the new cluster never had; 0: none */
    uint32_t deaths;       /* that each member still has to die while it returns */
    uint32_t lives[NODES]; /* of each member, when the next death was set */
};

/* A process dies within one of its first calls, so that each step is interrupted with some seed. */
static void death_set(struct story *t, uint32_t node)
{
    struct sim_host *h = scenario_run_host(t->scenario_run, node);
    sim_host_give_power(h);
    if (t->deaths == 0 || !sim_host_is_up(h) || t->lives[node] == h->lives)
        return;
    t->lives[node] = h->lives;
    t->deaths--;
    sim_host_kill_within(h, 1 + prng_below(&t->scenario_run->chance, CALLS_MAX),
                         prng_below(&t->scenario_run->chance, 2) == 0);
}

static void step(struct story *t)
{
    for (uint32_t i = 0; i < NODES && t->deaths > 0; i++)
        death_set(t, i);
    region_turn(t->region);
    scenario_run_run(t->scenario_run, STEP_MS);
}

static void wait_until(struct story *t, bool (*is_so)(struct scenario_run *s), const char *what)
{
    for (uint32_t ms = 0; !scenario_run_has_failed(t->scenario_run) && !is_so(t->scenario_run);
         ms += STEP_MS) {
        scenario_run_expect(t->scenario_run, ms < PATIENCE_MS, "%s", what);
        step(t);
    }
}

static bool is_archived(struct scenario_run *s)
{
    return fake_repository_is_level(s->sim);
}

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_level(s->sim) && region_is_level(s->sim);
}

/* SCENE_NOBODY: the standbys are none yet. */
static uint32_t leader_there(struct scenario_run *s)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        const struct node_window *w = sim_host_window(scenario_run_host(s, i));
        if (w && w->status.role == RAFT_LEADER && membership_by_id(w->membership, w->member_id))
            return i;
    }
    return SCENE_NOBODY;
}

static bool is_founded(struct scenario_run *s)
{
    return leader_there(s) != SCENE_NOBODY;
}

static void archive_cut(struct scenario_run *s, bool is_cut)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(s, i)->is_cut_off = is_cut;
}

/* The clocks of the regions may differ by hours. */
static void regions_begin(struct story *t)
{
    struct scenario_run *s = t->scenario_run;
    t->region = region_new(s->sim);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(s, i)->clock_offset_ms = (int64_t)prng_below(&s->chance, 3) * 3600000;
    region_heal(t->region);
    fake_repository_heal(s->sim->fake_repository);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(s, i)->memtable_bytes_max = MEMTABLE_BYTES;
    scenario_run_start(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "before");
    wait_until(t, is_followed, "the standbys do not follow");
}

static void promote(struct scenario_run *s, bool without_archive)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    request.without_archive = without_archive;
    if (scenario_run_has_failed(s))
        return;
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    scenario_run_end(s,
                     scenario_run_begin(s, NODES, "/holdfastpb.Operations/Standby", &request.base));
}

static void take_over(struct story *t)
{
    struct scenario_run *s = t->scenario_run;
    promote(s, false);
    wait_until(t, is_founded, "no cluster is founded");
    scenario_run_put(s, leader_there(s), "key", "after");
}

/* The archive does not get it before the take-over. */
static void write_in_vain(struct story *t)
{
    uint32_t leader = scenario_run_leader(t->scenario_run);
    scenario_run_put(t->scenario_run, leader, "key", "lost");
    if (!scenario_run_has_failed(t->scenario_run))
        t->lost_index =
            node_log_progress(sim_host_node(scenario_run_host(t->scenario_run, leader))).index;
}

static void come_back(struct story *t)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t i = 0; i < NODES; i++) {
        scenario_run_host(s, i)->changes_role = true;
        sim_host_give_power(scenario_run_host(s, i));
    }
    archive_cut(s, false);
    for (uint32_t ms = 0; ms < DYING_MS && t->deaths > 0; ms += STEP_MS)
        step(t);
    t->deaths = 0;
    for (uint32_t i = 0; i < NODES; i++)
        sim_host_spare(scenario_run_host(s, i));
    wait_until(t, is_followed, "the first region does not follow the second one");
    for (uint32_t ms = 0; ms < LAG_MS; ms += STEP_MS)
        step(t);
    scenario_run_reconnect(s);
    scenario_run_expect(
        s, scenario_run_has_failed(s) || fake_repository_first_end(s->sim) >= t->lost_index,
        "what only the first region had is not kept (holdfastctl standby lost)");
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++) {
        struct scenario_run_answer answer = scenario_run_get_serializable(s, i, "key");
        scenario_run_expect(s, strcmp(answer.value, "after") == 0, "%s has: %s",
                            scenario_run_host(s, i)->name, answer.value);
        scenario_run_expect(s, scenario_run_host(s, i)->copies == 0, "%s has begun with a copy",
                            scenario_run_host(s, i)->name);
        scenario_run_expect(
            s, !scenario_run_end(s, scenario_run_begin_put(s, i, "key", "wrong"))->is_ok,
            "%s takes a write", scenario_run_host(s, i)->name);
    }
}

/* The archive no longer hears of the first region, which goes on all the same. */
static void play_return(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    write_in_vain(&t);
    take_over(&t);
    come_back(&t);
    region_free(t.region);
}

/* Members with --standby-of would also look for a promotion in order to become standbys. */
static void regions_begin_without_return(struct story *t)
{
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(t->scenario_run, i)->flags.standby_of = "";
    regions_begin(t);
}

static void expect_fence(struct story *t, uint32_t old)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t ms = 0; !scenario_run_has_failed(s) &&
                          scenario_run_end(s, scenario_run_begin_put(s, old, "key", "lost"))->is_ok;
         ms += STEP_MS) {
        scenario_run_expect(s, ms < LAG_MS, "the old cluster still takes writes");
        step(t);
    }
}

static void play_both_reach_the_archive(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_run_leader(s);
    take_over(&t);
    expect_fence(&t, old);
    region_free(t.region);
}

static void standbys_cut(struct scenario_run *s, bool is_cut)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_run_host(s, i)->is_cut_off = is_cut;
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
static void play_fence_after_a_fork(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_run_leader(s);
    standbys_cut(s, true);
    promote(s, true);
    wait_until(&t, is_founded, "no cluster is founded without the archive");
    fake_repository_plant_segments(s->sim);
    scenario_run_put(s, old, "key", "lost");
    wait_until(&t, has_two_timelines, "the old cluster does not begin a timeline");
    scenario_run_run(s, LAG_MS);
    standbys_cut(s, false);
    wait_until(&t, has_three_timelines, "the promotion is not recorded");
    expect_fence(&t, old);
    region_free(t.region);
}

/* The old cluster finds the planted segments only after the promotion. */
static void play_fenced_cluster_forks(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin_without_return(&t);
    uint32_t old = scenario_run_leader(s);
    archive_cut(s, true);
    write_in_vain(&t);
    take_over(&t);
    wait_until(&t, is_archived, "the new cluster is not archived");
    fake_repository_plant_segments(s->sim);
    archive_cut(s, false);
    scenario_run_run(s, 2 * PATIENCE_MS);
    expect_fence(&t, old);
    scenario_run_expect(s, !has_three_timelines(s), "a fenced cluster has begun a timeline");
    region_free(t.region);
}

/* In how many steps the node tries to write to its full disk. */
static uint32_t tries_count(struct story *t, struct sim_host *h)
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

/* First the archive has no room for the last writes. Then a disk has none for the new role. */
static void play_return_without_room(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    for (uint32_t i = 0; i < NODES; i++) /* a complete state would flush the lost write */
        scenario_run_host(s, i)->flags.backup_base_interval_ms *= 24;
    regions_begin(&t);
    archive_cut(s, true);
    write_in_vain(&t);
    take_over(&t);
    wait_until(&t, is_archived, "the new cluster is not archived");
    uint32_t leader = scenario_run_leader(s);
    struct sim_host *follower = scenario_run_host(s, scenario_run_other(s, leader, leader));
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FULL, "/tail/");
    follower->is_cut_off = false;
    scenario_run_isolate(s, follower->index); /* without a leader it looks all the time */
    scenario_run_run(s, LAG_MS);
    uint64_t tries = fake_repository_trapped(s->sim->fake_repository);
    scenario_run_expect(s, tries > 0 && tries <= TRIES_MAX, "%u puts are tried", (unsigned)tries);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_WELL, "");
    tries = tries_count(&t, follower);
    scenario_run_expect(s, tries > 0 && tries <= TRIES_MAX, "the role is tried %u times",
                        (unsigned)tries);
    scenario_run_join(s);
    come_back(&t);
    region_free(t.region);
}

static void play_return_with_crashes(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    write_in_vain(&t);
    take_over(&t);
    t.deaths = DEATHS;
    come_back(&t);
    region_free(t.region);
}

static void values_write(struct scenario_run *s, uint32_t count)
{
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (uint32_t i = 0; i < count; i++)
        scenario_run_put(s, scenario_run_leader(s), "much", value);
}

/* The first region loses its power long after its last write, which was flushed. */
static void play_return_after_a_rest(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    values_write(s, VALUES);
    scenario_run_run(s, REST_MS);
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
    take_over(&t);
    come_back(&t);
    region_free(t.region);
}

/* As on the control socket: this standby serves no clients. */
static void expect_no_promotion(struct scenario_run *s, uint32_t node)
{
    if (scenario_run_has_failed(s))
        return;
    struct standby *standby =
        daemon_monitor(scenario_run_host(s, node)->daemon)->api->options.standby;
    standby_promote(standby, &(struct standby_promotion){ .instead_of = "" });
    struct standby_status status = standby_status(standby);
    scenario_run_expect(s, !status.is_promoted && strstr(status.refusal, "differs"),
                        "a standby with another state accepts a promotion");
}

/* Members of the first region had another state at the fork than the new cluster, which nothing but
 * a defect of this program explains. They must not go on from it. */
static void play_another_state(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    archive_cut(s, true);
    take_over(&t);
    wait_until(&t, is_archived, "the new cluster is not archived");
    fake_repository_forge_forks(s->sim->fake_repository);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_run_host(s, i)->changes_role = true;
    archive_cut(s, false);
    for (uint32_t ms = 0; ms < REST_MS; ms += STEP_MS)
        step(&t);
    scenario_run_reconnect(s);
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++) {
        const struct node *node = sim_host_node(scenario_run_host(s, i));
        scenario_run_expect(s,
                            node_machine_state(node)->applied.term < node_min_point(node).term &&
                                !node_auth_is_known(node),
                            "%s goes on, or serves clients", scenario_run_host(s, i)->name);
        scenario_run_expect(s, node_history_floor(node).id.is_promoted,
                            "%s does not record its successor's history",
                            scenario_run_host(s, i)->name);
        scenario_run_expect(
            s, node_min_point_is_invalidated(node) && node_min_point_is_durable(node),
            "%s would forget at a restart that its state differs", scenario_run_host(s, i)->name);
    }
    expect_no_promotion(s, 0);
    region_free(t.region);
}

/* The archive is lost together with the first region. */
static void play_without_archive(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_run_host(s, i)->is_cut_off = true;
    promote(s, false);
    scenario_run_run(s, REST_MS);
    scenario_run_expect(s, !is_founded(s), "a standby does not wait for the archive");
    promote(s, true);
    wait_until(&t, is_founded, "no cluster is founded without the archive");
    scenario_run_put(s, leader_there(s), "key", "after");
    region_free(t.region);
}

static bool promotion_is_denied(struct scenario_run *s)
{
    const struct sim_host *h = scenario_run_host(s, NODES);
    const struct standby *standby = h->daemon ? daemon_monitor(h->daemon)->standby : NULL;
    return standby && strstr(standby_status(standby).refusal, "user name is empty");
}

static bool promotion_is_over(struct scenario_run *s)
{
    return promotion_is_denied(s) || is_founded(s);
}

/* A standby that cannot reach the archive has not heard of "auth enable", so it accepts an
 * anonymous promotion. It learns of the change when it reads the rest of the archive. */
static void play_stale_promotion(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    regions_begin(&t);
    struct sim_host *h = scenario_run_host(s, NODES);
    h->is_cut_off = true;
    scenario_enable_auth(s);
    wait_until(&t, is_archived, "the archive stays behind");
    promote(s, false);
    h->is_cut_off = false;
    wait_until(&t, promotion_is_over, "the promotion does not end");
    scenario_run_expect(s, promotion_is_denied(s), "an anonymous caller has promoted a standby");
    region_free(t.region);
}

const struct scenario scenarios_of_regions[] = {
    { "stale-promotion", "a promotion is authorised again after the rest of the archive",
      play_stale_promotion, 0 },
    { "old-region-returns", "it follows the new cluster, with the data that it has", play_return,
      0 },
    { "old-region-returns-dying", "the same, while its members die again and again",
      play_return_with_crashes, 0 },
    { "old-region-returns-rested", "the same, if it was quiet before it was lost",
      play_return_after_a_rest, 0 },
    { "old-region-returns-full", "it pauses between tries while the archive or its disk is full",
      play_return_without_room, 0 },
    { "old-region-writes", "it hears of a take-over within seconds", play_both_reach_the_archive,
      0 },
    { "fence-after-a-fork", "a new timeline does not hide a promotion from the old cluster",
      play_fence_after_a_fork, 0 },
    { "fenced-cluster-forks", "a fenced cluster begins no timeline", play_fenced_cluster_forks, 0 },
    { "fork-of-another-state", "nobody goes on from another state than the cluster had",
      play_another_state, 0 },
    { "promoted-without-archive", "standbys wait for the archive, unless they are told not to",
      play_without_archive, 0 },
    { NULL, NULL, NULL, 0 },
};

/* ---- standbys that know the members ---- */

static bool all_follow_members(struct scenario_run *s)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        const struct sim_host *h = scenario_run_host(s, i);
        if (!sim_host_window(h) ||
            standby_status(daemon_monitor(h->daemon)->standby).member[0] == '\0')
            return false;
    }
    return true;
}

static void members_are_followed(struct story *t)
{
    regions_begin(t);
    wait_until(t, all_follow_members, "the standbys follow no member");
    scenario_run_reconnect(t->scenario_run);
}

static void expect_all_have(struct story *t, const char *value, uint32_t within_ms)
{
    struct scenario_run *s = t->scenario_run;
    for (uint32_t ms = 0; ms < within_ms; ms += STEP_MS)
        step(t);
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        struct scenario_run_answer answer = scenario_run_get_serializable(s, i, "key");
        scenario_run_expect(s, strcmp(answer.value, value) == 0, "%s has %s instead of %s",
                            scenario_run_host(s, i)->name, answer.value, value);
        scenario_run_expect(s, scenario_run_host(s, i)->copies <= 1, "%s has needed another copy",
                            scenario_run_host(s, i)->name);
    }
}

static void play_archive_is_away(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    for (uint32_t i = 0; i < NODES + s->sim->options.standby_count; i++)
        scenario_run_host(s, i)->is_cut_off = true;
    scenario_run_put(s, scenario_run_leader(s), "key", "directly");
    expect_all_have(&t, "directly", 3 * STEP_MS);

    /* Only the third member is left to ask, which the flag does not name. */
    uint32_t lonely = (uint32_t)prng_below(&s->chance, 2);
    scenario_run_isolate(s, lonely);
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++)
        scenario_run_block(s, 1 - lonely, scenario_run_host(s, i)->index);
    scenario_run_put(s, scenario_run_leader_but(s, lonely), "key", "from another");
    expect_all_have(&t, "from another", LAG_MS);

    scenario_run_join(s);
    if (!scenario_run_has_failed(s))
        sim_host_kill(scenario_run_host(s, NODES));
    values_write(s, 2 * MEMTABLE_BYTES / VALUE_BYTES);
    scenario_run_put(s, scenario_run_leader(s), "key", "from the log store");
    scenario_run_run(s, LAG_MS);
    wait_until(&t, all_follow_members, "the standby does not catch up");
    scenario_run_reconnect(s);
    expect_all_have(&t, "from the log store", LAG_MS);
    region_free(t.region);
}

static void regions_part(struct scenario_run *s)
{
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t k = NODES; k < NODES + s->sim->options.standby_count; k++) {
            scenario_run_block(s, i, scenario_run_host(s, k)->index);
            scenario_run_block(s, scenario_run_host(s, k)->index, i);
        }
    }
}

static void play_link_is_cut(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    scenario_run_put(s, scenario_run_leader(s), "key", "ahead");
    expect_all_have(&t, "ahead", 2 * STEP_MS);
    regions_part(s);
    scenario_run_put(s, scenario_run_leader(s), "key", "within a segment");
    expect_all_have(&t, "within a segment", 25 * STEP_MS);
    scenario_run_write_much(s, scenario_run_leader(s));
    scenario_run_put(s, scenario_run_leader(s), "key", "through the archive");
    expect_all_have(&t, "through the archive", LAG_MS);
    scenario_run_join(s);
    wait_until(&t, all_follow_members, "the standbys stay with the archive");
    region_free(t.region);
}

/* One standby alone has the last write. Another one is promoted. */
static void play_backfill(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    archive_cut(s, true);
    for (uint32_t i = 0; i < NODES; i++)
        for (uint32_t k = NODES; k < NODES + 2; k++)
            scenario_run_block(s, i, scenario_run_host(s, k)->index);
    write_in_vain(&t);
    scenario_run_run(s, 3 * STEP_MS);
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++)
        sim_host_cut_power(scenario_run_host(s, i));
    expect_all_have(&t, "lost", LAG_MS);
    scenario_run_join(s);
    take_over(&t);
    come_back(&t);
    region_free(t.region);
}

/* The promotion comes while the members still answer, and the archive lacks their last write. */
static void play_promoted_while_ahead(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    archive_cut(s, true);
    write_in_vain(&t);
    expect_all_have(&t, "lost", 3 * STEP_MS);
    take_over(&t);
    scenario_run_expect(
        s, scenario_run_has_failed(s) || fake_repository_first_end(s->sim) >= t.lost_index,
        "the new line forks off behind a gap");
    come_back(&t);
    region_free(t.region);
}

static bool late_one_is_member(struct scenario_run *s)
{
    const struct node_window *w = sim_host_window(scenario_run_host(s, NODES + 2));
    return w && !start_is_read_only(&w->options->start) && w->is_serving;
}

static uint64_t relayed_bytes(struct scenario_run *s)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < NODES && !scenario_run_has_failed(s); i++)
        bytes += log_sender_counters(daemon_monitor(scenario_run_host(s, i)->daemon)->log_sender)
                     .sent_bytes;
    return bytes;
}

/* A standby is down while the others take over. When it is back, the old members offer it their
 * writes since then. */
static void play_old_members_go_on(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    struct sim_host *late = scenario_run_host(s, NODES + 2);
    archive_cut(s, true);
    if (!scenario_run_has_failed(s))
        sim_host_cut_power(late);
    take_over(&t);
    write_in_vain(&t);
    wait_until(&t, is_archived, "the new cluster is not archived");
    uint64_t relayed = relayed_bytes(s);
    sim_host_give_power(late);
    wait_until(&t, late_one_is_member, "the late standby does not join its group");
    scenario_run_expect(s, relayed_bytes(s) == relayed,
                        "it has asked the old members for their log");
    region_free(t.region);
}

static void play_sources_differ(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    if (!scenario_run_has_failed(s)) {
        struct sim_host *h = scenario_run_host(s, NODES);
        struct node *node = sim_host_node(h);
        struct raft_entry other = { .pos = node_machine_state(node)->applied };
        other.pos.term++;
        struct sim_proc *before = sim_proc_enter(h->proc);
        bool is_taken = node_follow(node, &other, 1);
        sim_proc_enter(before);
        scenario_run_expect(s, !is_taken, "an entry of another history is skipped as known");
    }
    region_free(t.region);
}

static bool first_standby_is_open(struct scenario_run *s)
{
    struct sim_host *h = scenario_run_host(s, NODES);
    return sim_host_window(h) && node_auth_is_known(sim_host_node(h));
}

/* A first copy reaches only a follower that still hears its leader, but gets no ReadIndex. */
static void play_unconfirmed(struct scenario_run *s)
{
    struct story t = { .scenario_run = s };
    members_are_followed(&t);
    struct sim_host *h = scenario_run_host(s, NODES);
    uint32_t leader = scenario_run_leader(s);
    uint32_t follower = scenario_run_other(s, leader, leader);
    if (!scenario_run_has_failed(s))
        sim_host_cut_power(h);
    scenario_run_run(s, STEP_MS);
    h->lacks_copy = true;
    scenario_run_block(s, h->index, leader);
    scenario_run_block(s, h->index, scenario_run_other(s, leader, follower));
    scenario_run_block(s, follower, leader);
    sim_host_give_power(h);
    for (uint32_t ms = 0; ms < LAG_MS && !scenario_run_has_failed(s); ms += STEP_MS) {
        step(&t);
        scenario_run_expect(s, !first_standby_is_open(s),
                            "a member without a quorum opened a first copy");
    }
    scenario_run_join(s);
    wait_until(&t, first_standby_is_open, "the standby stays closed");
    region_free(t.region);
}

const struct scenario scenarios_of_taps[] = {
    { "tap-without-archive",
      "standbys follow any member that has a leader while the archive is away",
      play_archive_is_away, 0 },
    { "tap-is-cut", "they follow the archive while no member answers", play_link_is_cut, 0 },
    { "tap-hands-in", "what one standby alone has goes into the archive", play_backfill, 0 },
    { "tap-promoted-ahead", "the archive gets all that a new cluster begins with",
      play_promoted_while_ahead, 0 },
    { "tap-of-old-members", "members of a superseded cluster are not followed",
      play_old_members_go_on, 0 },
    { "tap-of-another-history", "a standby does not mix what two sources give it",
      play_sources_differ, 0 },
    { "tap-needs-read-index", "only a ReadIndex opens a first copy", play_unconfirmed, 0 },
    { NULL, NULL, NULL, 0 },
};

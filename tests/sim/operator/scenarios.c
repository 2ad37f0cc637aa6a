/* Scripted mistakes of an operator. The oracle does the checking, as it does for the random one. */
#include <inttypes.h>
#include <stdio.h>

#include "backup/format/timeline_set.h"
#include "operations.pb-c.h"
#include "server/archiver/order.h"
#include "server/cluster/waiting.h"
#include "server/node/min_point.h"
#include "state/members/epoch.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

enum { FIRST, SECOND, TWIN };
enum { DECISION_MS = 3 * ORACLE_HEARTBEAT_TIMEOUT_MS, INTERRUPT_MS = 100 };

static const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };

static struct world *begin(struct scenario_run *s, bool has_lease)
{
    const struct world_shape shape = { { 1, 1, 1 }, .has_lease = has_lease, .has_twin = true };
    return world_open(s, &shape);
}

static void end(struct world *w, uint32_t primary)
{
    world_advance(w, DECISION_MS);
    scenario_expect(w->run,
                    oracle_is_live(&w->oracle, 0) && w->oracle.primary->hosts == 1u << primary,
                    "%s is not the primary", w->hosts[primary].host->name);
    recovery_finish(w);
    world_close(w);
}

static void expect_success(struct world *w, struct tool_result r)
{
    scenario_expect(w->run, r.code == 0, "exit code %d: %s", r.code, r.output);
    world_advance(w, 2 * ORACLE_NOTICE_US / 1000);
}

static void promote(struct world *w)
{
    expect_success(w, command_promote(&w->hosts[SECOND], (struct promote_flags){ .forces = true },
                                      WORLD_PATIENCE_MS));
}

static void twin_restore(struct world *w)
{
    scenario_expect(w->run, archive_restore(w, TWIN, latest), "the restore failed");
}

static void test_restore_beside(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    twin_restore(w);
    world_start(&w->hosts[TWIN], (struct world_flags){ .follows = false });
    end(w, FIRST);
}

static void test_restore_cut_off(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    world_fault_set(&w->hosts[TWIN], WORLD_CUT_OFF);
    twin_restore(w);
    world_start(&w->hosts[TWIN], (struct world_flags){ .follows = false });
    end(w, FIRST);
}

/* The repository loses everything, and another cluster bootstraps there. That may be running, so
 * the first one's lease must end, although it reaches the repository. */
static void test_lease_taken(struct scenario_run *s)
{
    struct world *w = begin(s, true);
    struct world_host *first = &w->hosts[FIRST], *twin = &w->hosts[TWIN];
    world_stop(first, false);
    archive_roll_back(w, UINT64_MAX);
    world_wipe(twin);
    world_start(twin, (struct world_flags){ .follows = false });
    world_advance(w, DECISION_MS);
    world_start(first, first->flags);
    world_advance(w, 3 * DECISION_MS);
    scenario_expect(s, first->acked == 0, "a cluster has served without its lease");
    world_stop(twin, false);
    recovery_finish(w);
    world_close(w);
}

static void test_stale_force(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    world_fault_set(&w->hosts[FIRST], WORLD_CUT_OFF);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    world_stop(&w->hosts[FIRST], false); /* so that the command cannot fence it */
    promote(w);
    world_stop(&w->hosts[SECOND], false);
    world_start(&w->hosts[FIRST], (struct world_flags){ .forces = true });
    world_heal(w);
    world_advance(w, DECISION_MS);
    world_start(&w->hosts[SECOND], w->hosts[SECOND].flags);
    end(w, SECOND);
}

/* The probe of --force-new-cluster cannot see the majority, but the repository can. */
static void test_force_beside(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    const struct oracle_cluster *primary = w->oracle.primary;
    scenario_isolate(s, 0);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    world_start(&w->hosts[0], (struct world_flags){ .forces = true });
    world_advance(w, prng_below(&s->rng, ORACLE_HEARTBEAT_TIMEOUT_MS));
    world_heal(w);
    world_advance(w, DECISION_MS);
    scenario_expect(s, w->oracle.primary == primary && oracle_is_live(&w->oracle, 0),
                    "the forced member has stopped the majority");
    recovery_finish(w);
    world_close(w);
}

/* Returns the index at which the repository says that the epoch begins, or 0. */
static uint64_t epoch_begin_index(struct world *w, uint64_t epoch)
{
    struct error error;
    struct timeline_set set;
    uint64_t index = 0;
    struct repository *r = fake_repository_reader_open(w->sim->fake_repository);
    ASSERT(timeline_set_read(&set, r, w->oracle.cluster_id, &error));
    for (size_t i = 0; i < set.count; i++)
        index = set.items[i].epoch == epoch ? set.items[i].begin_index : index;
    timeline_set_done(&set);
    repository_close(r);
    return index;
}

/* The first entry of the new epoch is durable, but the commit index is not, so the state that the
 * member recovers lacks the last entries of the old epoch. */
static void test_force_cut_short(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    const uint32_t leader = scenario_leader(s);
    struct world_host *h = &w->hosts[leader];
    WORLD_EACH_AT (other, w, 0)
        if (other != h)
            world_stop(other, false);
    writers_put_untracked(h);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    const struct node_status old = node_status(sim_host_node(h->host));
    world_start(h, (struct world_flags){ .forces = true });
    world_advance(w, 1); /* which starts it */
    for (int i = 0; i < DECISION_MS * 100 && !scenario_has_failed(s); i++) {
        const struct node_debug_state *n = sim_host_inspect(h->host);
        if (n && raft_durable_index(n->raft) > old.last_index)
            break;
        scenario_advance_us(s, 10);
    }
    const uint64_t epoch = epoch_of(node_status(sim_host_node(h->host)).raft.term);
    sim_host_cut_power(h->host);
    sim_host_power_on(h->host);
    world_stop(h, false);
    expect_success(w, command_promote(world_site(w, 1), (struct promote_flags){ .forces = true },
                                      WORLD_PATIENCE_MS));
    world_start(h, (struct world_flags){ .follows = true });
    world_advance(w, DECISION_MS);
    const uint64_t begin_index = epoch_begin_index(w, epoch);
    scenario_expect(s, old.commit_index < old.last_index && begin_index == old.last_index,
                    "the epoch begins after entry %" PRIu64 ", not %" PRIu64, old.last_index,
                    begin_index);
    world_close(w);
}

static void test_force_beside_slowly(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    scenario_isolate(s, 0);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    w->hosts[0].host->lookup_ms = 11000;
    world_start(&w->hosts[0], (struct world_flags){ .forces = true });
    world_advance(w, 30 * w->hosts[0].host->lookup_ms);
    const struct node *node = sim_host_node(w->hosts[0].host);
    scenario_expect(s, node && node_is_fenced(node) && w->hosts[0].acked == 0,
                    "the forced member has not waited for its fence");
    world_close(w);
}

/* The old majority takes writes after the forced restart, and cannot archive them. */
static void test_force_demotes(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    scenario_isolate(s, 0);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    fake_repository_trap(w->sim->fake_repository, FAKE_REPOSITORY_FILTERED, "/log/");
    world_start(&w->hosts[0], (struct world_flags){ .forces = true, .supersedes = 1 });
    world_advance(w, DECISION_MS);
    scenario_unblock_all(s);
    world_advance(w, DECISION_MS);
    fake_repository_trap(w->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    for (uint32_t i = 1; i < 3; i++) {
        w->hosts[i].host->lookup_ms = 500; /* the forced member responds before the repository */
        world_start(&w->hosts[i], (struct world_flags){ .follows = true });
    }
    world_advance(w, 2 * DECISION_MS);
    scenario_expect(s, !strstr(command_lost(w).output, "Unknown"),
                    "the old members were not demoted");
    world_close(w);
}

/* Without the repository, the forced member serves clients, but it has superseded nothing. */
static void test_force_unrecorded(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    scenario_isolate(s, 0);
    world_fault_set(&w->hosts[0], WORLD_CUT_OFF);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    world_force_without_archive(&w->hosts[0], (struct world_flags){ .forces = true });
    uint32_t acked = w->hosts[0].acked;
    world_advance(w, DECISION_MS);
    scenario_expect(s, w->hosts[0].acked > acked, "the forced member serves no clients");
    scenario_unblock_all(s);
    world_advance(w, DECISION_MS);
    scenario_expect(s, sim_host_is_up(w->hosts[1].host) && sim_host_is_up(w->hosts[2].host),
                    "the forced member has stopped the majority");
    world_stop(&w->hosts[0], false);
    world_wipe(&w->hosts[0]);
    world_heal(w);
    recovery_finish(w);
    world_close(w);
}

/* The unit file still has the flag of an earlier attempt to recover. */
static void test_restore_forced(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    uint32_t write = w->hosts[FIRST].acked;
    const struct recovery_target target = { .kind = RECOVERY_TARGET_REVISION,
                                            .revision = w->oracle.writes[write].revision };
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    world_stop(&w->hosts[FIRST], false);
    scenario_expect(s, archive_restore(w, TWIN, target), "the restore failed");
    world_start(&w->hosts[TWIN], (struct world_flags){ .forces = true });
    world_advance(w, DECISION_MS);
    scenario_expect(s, scenario_has_failed(s) || w->oracle.primary->base == write,
                    "the cluster does not start at the recovery target");
    end(w, TWIN);
}

/* The flag is added once the restored cluster has formed, but before it has written an entry. */
static void test_restore_formed_forced(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    struct world_host *twin = &w->hosts[TWIN];
    uint32_t write = w->hosts[FIRST].acked;
    const struct recovery_target target = { .kind = RECOVERY_TARGET_REVISION,
                                            .revision = w->oracle.writes[write].revision };
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    world_stop(&w->hosts[FIRST], false);
    scenario_expect(s, archive_restore(w, TWIN, target), "the restore failed");
    world_start(twin, (struct world_flags){ .forces = false });
    world_advance(w, 1);
    const struct node_debug_state *node;
    while (!scenario_has_failed(s) && (node = sim_host_inspect(twin->host)) && !node->may_vote)
        scenario_advance_us(s, 10);
    world_stop(twin, false);
    world_start(twin, (struct world_flags){ .forces = true });
    world_advance(w, DECISION_MS);
    /* With an entry of its own, it counts as forced, and is fenced until the operator decides. */
    node = sim_host_inspect(twin->host);
    bool is_at_target =
        node && node->state->revision % (int64_t)SUCCESSION_REVISION_BUMP == target.revision;
    scenario_expect(s, is_at_target || w->oracle.primary->base == write,
                    "the cluster does not start at the recovery target");
    world_close(w);
}

/* The second epoch begins long after the log has left the first cluster's timeline. */
static struct world *begin_unrecorded_twice(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    const struct promote_flags flags = { .forces = true, .without_archive = true };
    world_fault_set(&w->hosts[SECOND], WORLD_CUT_OFF);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    expect_success(w, command_promote(&w->hosts[SECOND], flags, WORLD_PATIENCE_MS));
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    world_force_again(&w->hosts[SECOND]);
    world_force_without_archive(&w->hosts[SECOND], (struct world_flags){ .forces = true });
    return w;
}

/* The first cluster has archived writes that the forced one lacks, so the operator has to name it.
 */
static void test_unrecorded_twice(struct scenario_run *s)
{
    struct world *w = begin_unrecorded_twice(s);
    world_advance(w, DECISION_MS);
    world_heal(w);
    world_advance(w, DECISION_MS);
    scenario_expect(s, archive_current(w).number == 1, "archived writes were given up unasked");
    expect_success(w, command_unfence(&w->hosts[SECOND], 1, WORLD_PATIENCE_MS));
    end(w, SECOND);
}

/* The second epoch is fenced before its first write, but has those of the first. */
static void test_unrecorded_twice_fenced(struct scenario_run *s)
{
    struct world *w = begin_unrecorded_twice(s);
    world_stop(&w->hosts[SECOND], false);
    expect_success(w, command_unfence(&w->hosts[FIRST], 0, WORLD_PATIENCE_MS));
    world_heal(w);
    world_start(&w->hosts[SECOND], w->hosts[SECOND].flags);
    world_advance(w, DECISION_MS);
    scenario_expect(s, strstr(command_lost(w).output, " put "), "no lost write is listed");
    end(w, FIRST);
}

/* The promoted epoch gets a timeline only when the members that were left behind return. */
static void test_unrecorded_parent(struct scenario_run *s)
{
    enum { FORCED = 1 };
    char kept[16];
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 3, 1 } });
    const struct promote_flags flags = { .forces = true, .without_archive = true };
    world_stop(&w->hosts[FIRST], false);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    WORLD_EACH_AT (h, w, 1)
        world_fault_set(h, WORLD_CUT_OFF);
    expect_success(w, command_promote(&w->hosts[FORCED], flags, WORLD_PATIENCE_MS));
    snprintf(kept, sizeof kept, ORACLE_KEY_FORMAT, w->hosts[FORCED].acked);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    WORLD_EACH_AT (h, w, 1)
        world_stop(h, false);
    world_heal(w);
    world_start(&w->hosts[FORCED], (struct world_flags){ .forces = true });
    world_advance(w, DECISION_MS);
    for (uint32_t i = FORCED + 1; i < FORCED + 3; i++)
        world_start(&w->hosts[i], w->hosts[i].flags);
    world_advance(w, DECISION_MS);
    scenario_expect(s, !strstr(command_lost(w).output, kept), "%s is listed", kept);
    recovery_finish(w);
    world_close(w);
}

/* Two restored clusters are lost before their first base backup, and then undone. */
static void test_lost_without_base(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1 } });
    struct world_host *h = &w->hosts[FIRST];
    const struct recovery_target first = { .kind = RECOVERY_TARGET_REVISION,
                                           .revision = w->oracle.writes[h->acked].revision };
    restorable_stall_bases(w, 10 * DECISION_MS);
    world_advance(w, DECISION_MS);
    for (int i = 0; i < 3; i++) {
        const struct oracle_cluster *before = w->oracle.primary;
        world_stop(h, false);
        scenario_expect(s, archive_restore(w, FIRST, i < 2 ? latest : first), "the restore failed");
        world_start(h, (struct world_flags){ .supersedes = archive_current(w).number });
        world_advance(w, DECISION_MS);
        scenario_expect(s, w->oracle.primary != before, "the restored cluster does not serve");
    }
    restorable_stall_bases(w, 0);
    end(w, FIRST);
}

static void test_outage_ends(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    world_fault_set(&w->hosts[FIRST], WORLD_CUT_OFF);
    scenario_isolate(s, FIRST);
    world_start(&w->hosts[SECOND], (struct world_flags){ .forces = true });
    world_advance(w, DECISION_MS + prng_below(&s->rng, DECISION_MS));
    world_heal(w);
    end(w, SECOND);
}

static void test_stale_flag(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    uint32_t number = archive_current(w).number;
    twin_restore(w);
    promote(w);
    world_start(&w->hosts[TWIN], (struct world_flags){ .supersedes = number });
    end(w, SECOND);
}

static void test_lease(struct scenario_run *s)
{
    struct world *w = begin(s, true);
    world_fault_set(&w->hosts[FIRST], WORLD_CUT_OFF);
    /* The promotion continues, but the command does not get to fence the old cluster. */
    command_promote(&w->hosts[SECOND], (struct promote_flags){ .forces = true }, INTERRUPT_MS);
    end(w, SECOND);
}

static void test_switch_undone(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    expect_success(w, command_switch(&w->hosts[FIRST], &w->hosts[SECOND], WORLD_PATIENCE_MS));
    expect_success(w,
                   command_unfence(&w->hosts[FIRST], archive_current(w).number, WORLD_PATIENCE_MS));
    end(w, FIRST);
}

/* The standbys that a promotion has waited for return only after it has been superseded. */
static void test_stale_invitation(struct scenario_run *s)
{
    enum { PROMOTED = 1, WINNER = 4 };
    struct world *w = world_open(s, &(const struct world_shape){ .sizes = { 1, 3, 1 } });
    const struct promote_flags instead = { .forces = true, .instead_of = "n2" };
    world_stop(&w->hosts[FIRST], false);
    for (uint32_t i = PROMOTED + 1; i < WINNER; i++)
        world_stop(&w->hosts[i], false);
    command_promote(&w->hosts[PROMOTED], (struct promote_flags){ .forces = true }, DECISION_MS);
    world_stop(&w->hosts[PROMOTED], false);
    expect_success(w, command_promote(&w->hosts[WINNER], instead, WORLD_PATIENCE_MS));
    for (uint32_t i = WINNER - 1; i >= PROMOTED; i--) {
        world_start(&w->hosts[i], w->hosts[i].flags);
        world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    }
    for (uint32_t i = PROMOTED + 1; i < WINNER; i++)
        scenario_expect(s, world_is_standby(&w->hosts[i]), "%s has joined", w->hosts[i].host->name);
    end(w, WINNER);
}

/* The first member has been running for a while when it gets a quorum. */
static void test_slow_return(struct scenario_run *s)
{
    enum { PROMOTED = 3 };
    struct world *w = world_open(s, &(const struct world_shape){ .sizes = { 3, 1, 1 } });
    WORLD_EACH_AT (h, w, 0)
        world_stop(h, false);
    expect_success(w, command_promote(&w->hosts[PROMOTED], (struct promote_flags){ .forces = true },
                                      WORLD_PATIENCE_MS));
    WORLD_EACH_AT (h, w, 0) {
        world_start(h, h->flags);
        world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    }
    end(w, PROMOTED);
}

/* The copy has writes that were not archived yet when it was taken. */
static void disks_roll_back(struct world *w, uint32_t from, uint32_t to, enum world_fault fault)
{
    struct disk_copy copies[SIM_NODES_MAX];
    world_disks_copy(w, from, copies);
    world_advance(w, DECISION_MS);
    world_fault_set(world_site(w, to), fault);
    world_disks_install(w, to, copies);
    WORLD_EACH_AT (h, w, to) {
        h->has_data = true;
        world_start(h, (struct world_flags){ .follows = false });
    }
    world_advance(w, DECISION_MS);
    WORLD_EACH_AT (h, w, to)
        scenario_expect(w->run, h->acked == 0, "%s serves an old copy", h->host->name);
}

static void test_old_disks_superseding(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 3, 1, 1 } });
    disks_roll_back(w, FIRST, FIRST, WORLD_HEALTHY);
    scenario_expect(s, oracle_includes(&w->oracle, archive_drill(w), w->oracle.archived),
                    "the old copies have replaced the archive");
    scenario_expect(s, command_unfence(w->hosts, 0, WORLD_PATIENCE_MS).code == 1,
                    "archived writes were given up unasked");
    expect_success(w, command_unfence(w->hosts, 1, WORLD_PATIENCE_MS));
    recovery_finish(w);
    world_close(w);
}

static void test_old_disk_named(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    struct disk_copy copies[SIM_NODES_MAX];
    world_disks_copy(w, FIRST, copies);
    world_advance(w, DECISION_MS);
    world_disks_install(w, FIRST, copies);
    world_start(&w->hosts[FIRST], (struct world_flags){ .supersedes = 1 });
    end(w, FIRST);
}

static void test_old_disk_restored(struct scenario_run *s)
{
    struct world *w = begin(s, true);
    disks_roll_back(w, FIRST, FIRST, WORLD_SLOW);
    twin_restore(w);
    world_start(&w->hosts[TWIN], (struct world_flags){ .follows = false });
    end(w, TWIN);
}

static void test_old_disk_uncompared(struct scenario_run *s)
{
    struct world *w = begin(s, true);
    struct world_host *h = &w->hosts[FIRST];
    struct disk_copy copies[SIM_NODES_MAX];
    world_disks_copy(w, FIRST, copies);
    world_advance(w, DECISION_MS);
    world_disks_install(w, FIRST, copies);
    h->host->cannot_list_log = true;
    world_start(h, (struct world_flags){ .follows = false });
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    h->host->cannot_list_log = false;
    world_advance(w, DECISION_MS);
    scenario_expect(s, h->acked == 0, "it serves an old copy");
    world_close(w);
}

static void test_copy_beside(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    disks_roll_back(w, FIRST, TWIN, WORLD_HEALTHY);
    struct tool_result r = command_lost(w);
    scenario_expect(s, r.code == 0 && !strstr(r.output, " put "), "`standby lost` says: %s",
                    r.output);
    end(w, FIRST);
}

/* Tools take the later timeline for the current one, so the old cluster must too. */
static void test_record_lost(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    struct fake_repository *v = w->sim->fake_repository;
    world_stop(&w->hosts[FIRST], false);
    promote(w);
    world_stop(&w->hosts[SECOND], false);
    if (!scenario_has_failed(s))
        fake_repository_remove(v, fake_repository_name(v, "timelines/00000002", 0).text);
    world_start(&w->hosts[FIRST], w->hosts[FIRST].flags);
    world_advance(w, DECISION_MS);
    expect_success(w, command_unfence(&w->hosts[FIRST], 2, WORLD_PATIENCE_MS));
    scenario_expect(s, archive_current(w).number == 3, "the lost number was used again");
    world_close(w);
}

/* The old cluster keeps archiving while the standby tries to store its record. */
static void test_record_late(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    world_fault_set(&w->hosts[SECOND], WORLD_LATE_PUTS);
    command_promote(&w->hosts[SECOND], (struct promote_flags){ .forces = true }, DECISION_MS);
    world_fault_set(&w->hosts[SECOND], WORLD_HEALTHY);
    end(w, SECOND);
}

/* ---- abandoned commands ---- */

enum { LAPSE_MS = ORDER_TTL_MS + ORDER_RENEW_MS + 2000, TRY_MS = 3000 };

static void expect_headline(struct world_host *h, const char *text, bool is_expected)
{
    const char *output = command_top(h).output;
    scenario_expect(h->world->run, (strstr(output, text) != NULL) == is_expected,
                    "`top` on %s %s \"%s\": %s", h->host->name, is_expected ? "lacks" : "has", text,
                    output);
}

/* The standby polls the member, which therefore reports on it. */
static struct world *begin_streaming(struct scenario_run *s)
{
    return world_open(s, &(const struct world_shape){ { 1, 1, 1 }, .streams = true });
}

static void promotion_abandon(struct world *w, enum world_fault fault)
{
    world_advance(w, TRY_MS);
    world_fault_set(&w->hosts[SECOND], fault);
    command_promote(&w->hosts[SECOND], (struct promote_flags){ .forces = true }, TRY_MS);
    expect_headline(&w->hosts[FIRST], "Pending: standby", true);
    world_advance(w, LAPSE_MS);
}

static void test_promotion_lapses(struct scenario_run *s)
{
    struct world *w = begin_streaming(s);
    promotion_abandon(w, s->sim->options.seed % 2 ? WORLD_CUT_OFF : WORLD_HUNG);
    expect_headline(&w->hosts[FIRST], "Pending", false);
    expect_headline(&w->hosts[FIRST], "In doubt", false);
    world_heal(w);
    end(w, FIRST);
}

/* As if they had waited in the socket of a paused process, long after their commands. */
static void test_orders_unrenewed(struct scenario_run *s)
{
    Holdfastpb__StandbyRequest promotion = HOLDFASTPB__STANDBY_REQUEST__INIT;
    Holdfastpb__UnfenceRequest unfence = HOLDFASTPB__UNFENCE_REQUEST__INIT;
    struct world *w = begin(s, false);
    promotion.promotes = true;
    scenario_begin(s, SECOND, "/holdfastpb.Operations/Standby", &promotion.base);
    world_advance(w, LAPSE_MS);
    scenario_expect(s, archive_current(w).number == 1, "the standby was promoted");
    promote(w);
    world_advance(w, LAPSE_MS);
    unfence.supersede_timeline = archive_current(w).number;
    scenario_begin(s, FIRST, "/holdfastpb.Operations/Unfence", &unfence.base);
    world_advance(w, LAPSE_MS);
    end(w, SECOND);
}

static struct world *begin_in_doubt(struct scenario_run *s, enum world_fault fault)
{
    struct world *w = begin_streaming(s);
    promotion_abandon(w, fault);
    world_start(&w->hosts[SECOND], w->hosts[SECOND].flags);
    world_advance(w, TRY_MS);
    expect_headline(&w->hosts[FIRST], "In doubt: standby", true);
    expect_headline(&w->hosts[SECOND], "In doubt: standby", true);
    return w;
}

static void test_doubt_completes(struct scenario_run *s)
{
    struct world *w = begin_in_doubt(s, WORLD_LATE_PUTS);
    world_heal(w);
    world_advance(w, DECISION_MS);
    end(w, SECOND);
}

static void test_doubt_cancelled(struct scenario_run *s)
{
    struct world *w = begin_in_doubt(s, WORLD_LATE_PUTS);
    if (s->sim->options.seed % 2)
        scenario_block(s, FIRST, SECOND); /* it then learns of that from the repository */
    expect_success(w, command_unfence(&w->hosts[FIRST], 0, WORLD_PATIENCE_MS));
    expect_headline(&w->hosts[FIRST], "In doubt", false);
    world_advance(w, DECISION_MS);
    expect_headline(&w->hosts[SECOND], "In doubt", false);
    world_heal(w);
    end(w, FIRST);
}

/* The first kind of failure may have stored the record, and the second is a refusal. */
static void test_doubt_stands(struct scenario_run *s)
{
    bool is_refused = s->sim->options.seed % 2;
    struct world *w = begin_streaming(s);
    fake_repository_trap(s->sim->fake_repository,
                         is_refused ? FAKE_REPOSITORY_FULL : FAKE_REPOSITORY_FILTERED,
                         "/timelines/");
    promotion_abandon(w, WORLD_HEALTHY);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    world_advance(w, LAPSE_MS);
    expect_headline(&w->hosts[FIRST], "In doubt: standby", !is_refused);
    scenario_expect(s, archive_current(w).number == 1, "the record was sent again");
    promote(w);
    end(w, SECOND);
}

static void test_switch_abandoned(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    struct world_host *from = &w->hosts[FIRST];
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FILTERED, "/timelines/");
    command_switch(from, &w->hosts[SECOND], ORACLE_HEARTBEAT_TIMEOUT_MS);
    expect_headline(from, "Pending: a switchover", true);
    world_stop(&w->hosts[SECOND], false);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    if (s->sim->options.seed % 2)
        world_start(from, from->flags);
    world_advance(w, LAPSE_MS);
    world_start(&w->hosts[SECOND], w->hosts[SECOND].flags);
    end(w, FIRST);
}

static struct world *begin_unfence_abandoned(struct scenario_run *s, enum world_fault fault)
{
    struct world *w = begin(s, false);
    promote(w);
    world_fault_set(&w->hosts[FIRST], fault);
    command_unfence(&w->hosts[FIRST], archive_current(w).number, 2 * TRY_MS);
    expect_headline(&w->hosts[FIRST], "Pending: `unfence`", true);
    world_advance(w, LAPSE_MS);
    return w;
}

static void test_unfence_lapses(struct scenario_run *s)
{
    static const enum world_fault faults[] = { WORLD_CUT_OFF, WORLD_READ_ONLY, WORLD_HUNG };
    struct world *w = begin_unfence_abandoned(s, faults[s->sim->options.seed % 3]);
    expect_headline(&w->hosts[FIRST], "Pending", false);
    expect_headline(&w->hosts[FIRST], "In doubt", false);
    world_heal(w);
    end(w, SECOND);
}

static void test_unfence_keeps_lease(struct scenario_run *s)
{
    struct world *w = begin(s, true);
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_FILTERED, "/timelines/");
    command_unfence(&w->hosts[FIRST], 0, DECISION_MS);
    scenario_expect(s, oracle_is_live(&w->oracle, DECISION_MS * 1000), "writes have paused");
    fake_repository_trap(s->sim->fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    end(w, FIRST);
}

static void test_unfence_in_doubt(struct scenario_run *s)
{
    bool is_cancelled = s->sim->options.seed % 2;
    struct world *w = begin_unfence_abandoned(s, WORLD_LATE_PUTS);
    world_start(&w->hosts[FIRST], w->hosts[FIRST].flags);
    world_advance(w, TRY_MS);
    expect_headline(&w->hosts[FIRST], "In doubt: `unfence`", true);
    if (is_cancelled)
        expect_success(w, command_unfence(&w->hosts[SECOND], 0, WORLD_PATIENCE_MS));
    world_heal(w);
    world_advance(w, DECISION_MS);
    expect_headline(&w->hosts[FIRST], "In doubt", false);
    end(w, is_cancelled ? SECOND : FIRST);
}

/* ---- demotion ---- */

/* The member has not flushed since long before its epoch, which never had a timeline. */
static void test_demoted_alone(struct scenario_run *s)
{
    enum { PROMOTED = 1, WINNER = 4 };
    char kept[16];
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 3, 1 } });
    const struct promote_flags flags = { .forces = true, .without_archive = true };
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    snprintf(kept, sizeof kept, ORACLE_KEY_FORMAT, w->hosts[FIRST].acked);
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS);
    world_stop(&w->hosts[FIRST], false);
    WORLD_EACH_AT (h, w, 1)
        world_fault_set(h, WORLD_CUT_OFF);
    expect_success(w, command_promote(&w->hosts[PROMOTED], flags, WORLD_PATIENCE_MS));
    WORLD_EACH_AT (h, w, 1)
        world_stop(h, false);
    world_heal(w);
    expect_success(w, command_promote(&w->hosts[WINNER], (struct promote_flags){ .forces = true },
                                      WORLD_PATIENCE_MS));
    world_start(&w->hosts[PROMOTED], w->hosts[PROMOTED].flags);
    world_advance(w, DECISION_MS);
    scenario_expect(s, !strstr(command_lost(w).output, kept), "%s is listed", kept);
    world_close(w);
}

static bool has_saved_min_point(struct scenario_run *s)
{
    const struct node *node = sim_host_node(scenario_host(s, FIRST));
    return node && node_min_point(node).term > 0 && node_min_point_is_durable(node);
}

static void test_demotion_interrupted(struct scenario_run *s)
{
    struct world *w = begin(s, false);
    struct world_host *h = &w->hosts[FIRST];
    world_stop(h, false);
    promote(w);
    world_start(h, (struct world_flags){ .follows = true });
    world_advance(w, 1);
    scenario_step_until(s, 10, has_saved_min_point, "the demotion did not begin");
    world_start(h, h->flags);
    world_advance(w, DECISION_MS);
    scenario_expect(s, world_is_standby(h), "the demotion was not resumed");
    end(w, SECOND);
}

/* The members find their successor before they elect a leader, so nothing fences them. If it has
 * backfilled their log, all of them halt, and cannot store their demotion records. Otherwise some
 * may halt with entries left to upload, while the others are still members. */
static void test_demotion_denied(struct scenario_run *s)
{
    enum { PROMOTED = 3, DENIED_MS = 20000 };
    const bool is_backfilled = s->sim->options.seed % 2;
    struct world *w = world_open(s, &(struct world_shape){ { 3, 1, 1 }, .streams = is_backfilled });
    w->is_writing = !is_backfilled;
    world_advance(w, TRY_MS);
    WORLD_EACH_AT (h, w, 0) {
        world_stop(h, false);
        world_fault_set(h, WORLD_READ_ONLY);
    }
    w->is_writing = true;
    expect_success(w, command_promote(&w->hosts[PROMOTED], (struct promote_flags){ .forces = true },
                                      WORLD_PATIENCE_MS));
    WORLD_EACH_AT (h, w, 0)
        world_start(h, (struct world_flags){ .follows = true });
    world_advance(w, DENIED_MS);
    WORLD_EACH_AT (h, w, 0) {
        const struct node_debug_state *node = sim_host_inspect(h->host);
        bool has_halted = node && node->has_failed && !node_is_fenced(node->node);
        scenario_expect(s, has_halted || !is_backfilled, "%s has not halted without a fence",
                        h->host->name);
        struct error text = {};
        scenario_expect(s,
                        !has_halted || !node_waiting_describe(node->node, &text) ||
                            !strstr(text.message, "recover plan"),
                        "%s advises a forced restart: %s", h->host->name, text.message);
    }
    world_heal(w);
    world_advance(w, DECISION_MS);
    WORLD_EACH_AT (h, w, 0)
        scenario_expect(s, world_is_standby(h), "%s was not demoted", h->host->name);
    expect_success(w, command_lost(w));
    end(w, PROMOTED);
}

static bool have_voters(struct world *w, uint32_t count)
{
    for (const struct world_host *h = w->hosts; h < w->hosts + count; h++) {
        const struct node_debug_state *node = sim_host_inspect(h->host);
        const struct membership_member *own =
            node ? membership_by_id(node->membership, node->member_id) : NULL;
        if (!own || own->roles != RAFT_VOTER || !own->has_incarnation || world_is_standby(h))
            return false;
    }
    return true;
}

/* The members keep --standby-of, as those of a cluster with standbys do. A majority forms the
 * cluster, and the last one comes at any time, with its restored data or with none. */
static void test_rollback_late(struct scenario_run *s)
{
    enum { GAP_MS_MAX = 30000, RETURN_MS = 90000, STEP_MS = 500 };
    const struct world_flags follows = { .follows = true };
    const struct world_shape shape = { { 3, 1, 1 }, .streams = prng_below(&s->rng, 2) == 0 };
    struct world *w = world_open(s, &shape);
    uint32_t first = (uint32_t)prng_below(&s->rng, 3);
    struct world_host *late = &w->hosts[(first + 2) % 3];
    const struct recovery_target target = {
        .kind = RECOVERY_TARGET_REVISION,
        .revision = node_machine_state(sim_host_node(w->hosts->host))->revision,
    };
    world_advance(w, DECISION_MS);
    scenario_expect(s, archive_restore(w, 0, target), "the restore failed");
    if (prng_below(&s->rng, 4) == 0)
        world_wipe(late);
    for (uint32_t i = 0; i < 3; i++) {
        world_start(&w->hosts[(first + i) % 3], follows);
        world_advance(w, prng_below(&s->rng, GAP_MS_MAX >> prng_below(&s->rng, 4)));
    }
    for (uint32_t ms = 0; !scenario_has_failed(s) && !have_voters(w, 3); ms += STEP_MS) {
        scenario_expect(s, ms < RETURN_MS, "%s does not vote again", late->host->name);
        world_advance(w, STEP_MS);
    }
    recovery_finish(w);
    world_close(w);
}

const struct scenario scenarios_of_operators[] = {
    { "restore-beside-primary", "a test restore does not supersede a live cluster",
      test_restore_beside, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "restore-cut-off", "a restored cluster serves no clients without a timeline record",
      test_restore_cut_off, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-after-promotion", "a forced member of a superseded cluster is fenced",
      test_stale_force, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-beside-majority", "a forced member does not stop a majority that is still archiving",
      test_force_beside, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "force-beside-slowly", "nor does it serve clients while a slow repository is checked",
      test_force_beside_slowly, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "force-cut-short", "a demoted member's timeline begins with its epoch, not at its state",
      test_force_cut_short, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "force-then-demote", "the fenced members that it has left behind can save their writes",
      test_force_demotes, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "force-unrecorded", "a forced member without a timeline record stops no majority",
      test_force_unrecorded, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "restore-then-force", "a leftover --force-new-cluster does not undo a point-in-time recovery",
      test_restore_forced, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "rollback-late-member", "a member that misses the start of a restored cluster votes again",
      test_rollback_late, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "restore-formed-then-force", "nor does one that is added before the first entry",
      test_restore_formed_forced, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unrecorded-twice", "a timeline forks where the first of its unrecorded epochs began",
      test_unrecorded_twice, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unrecorded-twice-fenced", "`standby lost` accounts for an epoch that never had a timeline",
      test_unrecorded_twice_fenced, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unrecorded-parent", "it omits the writes of such an epoch that a forced member has kept",
      test_unrecorded_parent, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "lost-without-base", "it lists the writes of a restored cluster that has no base backup",
      test_lost_without_base, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "outage-ends", "a superseded cluster is fenced soon after a long outage of the repository",
      test_outage_ends, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stale-supersede-flag", "--supersede-timeline gives up only the timeline that it names",
      test_stale_flag, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "promotion-awaits-lease", "with a lease, a cut-off cluster stops before its successor starts",
      test_lease, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "switch-undone", "a cluster that supersedes its successor reuses no revision",
      test_switch_undone, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stale-invitation", "standbys do not join a promotion that they have seen superseded",
      test_stale_invitation, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "slow-return", "a superseded cluster that regains its quorum looks before it serves",
      test_slow_return, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "old-disks", "a cluster on old copies of its disks is fenced until it names what it gives up",
      test_old_disks_superseding, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "old-disk-named", "one that is started with that flag reuses no revision",
      test_old_disk_named, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "old-disk-restored", "a restore replaces it, and has the later writes",
      test_old_disk_restored, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "old-disk-uncompared", "its lease alone does not let it serve", test_old_disk_uncompared,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "copy-beside-primary", "a copy of a running cluster neither serves nor supersedes it",
      test_copy_beside, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "record-lost", "a timeline supersedes its parent even if the repository loses its record",
      test_record_lost, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "record-late", "a standby keeps following the archive until it has stored its record",
      test_record_late, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "promotion-lapses", "an abandoned promotion does not depose the primary later",
      test_promotion_lapses, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "orders-unrenewed", "a request that no command renews has no effect", test_orders_unrenewed,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "doubt-completes", "a record that appears late completes its promotion, even after a restart",
      test_doubt_completes, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "doubt-cancelled", "`unfence` on the primary takes the number of a record that is in doubt",
      test_doubt_cancelled, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "doubt-stands", "an absent record stays in doubt, and only a new command sends it again",
      test_doubt_stands, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "switch-abandoned", "the old cluster rolls an abandoned switchover back",
      test_switch_abandoned, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unfence-lapses", "an abandoned `unfence` does not depose the successor later",
      test_unfence_lapses, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unfence-keeps-lease", "a cluster keeps its lease while it cannot store an unneeded record",
      test_unfence_keeps_lease, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "unfence-in-doubt", "its record completes it if it appears, unless the successor is first",
      test_unfence_in_doubt, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "demoted-alone", "`standby lost` omits what a demoted member has from an earlier epoch",
      test_demoted_alone, .nodes = 5, .backup = ARCHIVE_ONLY },
    { "demotion-interrupted", "a member that crashes just before it becomes a standby tries again",
      test_demotion_interrupted, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "lease-taken", "a cluster has no lease in a repository that an unrelated one has taken over",
      test_lease_taken, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "demotion-denied", "members that may not write to the repository halt until they may",
      test_demotion_denied, .nodes = 5, .backup = ARCHIVE_ONLY },
    { 0 },
};

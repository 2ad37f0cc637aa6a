#include "tests/sim/operator/restorable.h"

#include "backup/format/timelines.h"
#include "base/number.h"
#include "tests/sim/exempt.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

/* ---- the property ---- */

/* Whether the parent's state at the fork was pruned before `child` had a record. */
static bool fork_has_expired(const struct restorable *state, const struct timeline_record *child,
                             const struct timeline_record *parent)
{
    for (const struct restorable_prune *p = state->prunes; p < state->prunes + state->prune_count;
         p++)
        if (p->current < child->number && p->timeline == timeline_number(&parent->id) &&
            child->parent_index < p->kept_index)
            return true;
    return false;
}

/* Returns how many timelines lie between this one and the last base backup of its history, itself
 * included. Returns 0 if there is none, or if a record says that its cluster no longer had the
 * entries after the fork when it began to archive. A restore takes one index without an entry. */
static uint32_t baseless_count(const struct restorable *state, struct repository *r,
                               struct timeline_record timeline)
{
    struct error error;
    struct base base;
    uint64_t below = UINT64_MAX;
    uint32_t count = 0;
    for (; fetch_base_newest(r, &timeline.id, below, &base, &error) != FETCH_OK; count++) {
        const struct timeline_record child = timeline;
        below = min_u64(below, timeline.parent_index + 1);
        if (timeline.begin_index > timeline.parent_index + 1 ||
            timelines_parent(r, &timeline, &error) != FETCH_OK ||
            exempt_if(fork_has_expired(state, &child, &timeline), EXEMPT_RESTORE_FORK_EXPIRED))
            return 0;
    }
    return count;
}

/* Returns the last write that the epoch's cluster has acknowledged up to a revision, or 0. */
static uint32_t last_write_find(const struct oracle *o, uint64_t epoch, int64_t revision)
{
    for (uint32_t i = o->write_count; i-- > 1;) {
        const struct oracle_write *write = &o->writes[i];
        if (write->cluster && write->cluster->epoch == epoch && write->revision <= revision)
            return i;
    }
    return 0;
}

void restorable_check(struct world *w)
{
    struct restorable *state = &w->restorable;
    struct fake_repository *repository = w->sim->fake_repository;
    if (state->stall_us != 0 && w->sim->now_us >= state->stall_us)
        restorable_stall_bases(w, 0);
    if (state->puts == fake_repository_puts(repository) || w->oracle.rolled_back_us != 0)
        return;
    state->puts = fake_repository_puts(repository);
    struct error error;
    struct timeline_end end = {};
    const struct timeline_record current = archive_current(w);
    struct repository *r = fake_repository_reader_open(repository);
    uint32_t count = current.number > 0 ? baseless_count(state, r, current) : 0;
    ASSERT(count == 0 || timelines_end_find(r, &current, &end, &error));
    repository_close(r);
    uint32_t write = last_write_find(&w->oracle, current.epoch, end.pos_revision);
    if (write == 0 || write == state->write)
        return;
    state->write = write;
    tally_add(&w->tally, "restore across a %s: %s", epoch_reason_name(current.reason),
              count > 1 ? "and earlier forks" : "alone");
    if (!oracle_includes(&w->oracle, archive_drill(w), write))
        sim_fail(w->sim, "write %u is archived on timeline %s, but a restore does not return it",
                 write, current.id.name);
}

void restorable_note_prune(struct world *w, const struct base *kept)
{
    struct restorable *state = &w->restorable;
    if (state->prune_count < RESTORABLE_PRUNES_MAX)
        state->prunes[state->prune_count++] =
            (struct restorable_prune){ archive_current(w).number, timeline_number(&kept->timeline),
                                       kept->pos.index };
}

void restorable_stall_bases(struct world *w, uint64_t for_ms)
{
    fake_repository_trap(w->sim->fake_repository,
                         for_ms > 0 ? FAKE_REPOSITORY_FILTERED : FAKE_REPOSITORY_HEALTHY, "/base/");
    w->restorable.stall_us = for_ms > 0 ? w->sim->now_us + for_ms * 1000 : 0;
}

/* ---- scenarios ---- */

constexpr uint64_t FOREVER_MS = 3600000;
constexpr uint64_t TAKEOVER_MS = 60000;

/* Waits until the property has been checked for a later cluster than `before`, and returns that. */
static const struct oracle_cluster *await_checked(struct world *w,
                                                  const struct oracle_cluster *before,
                                                  const char *what)
{
    const struct oracle *o = &w->oracle;
    for (uint64_t ms = 0;
         !w->sim->has_failed &&
         (o->primary == before || o->writes[w->restorable.write].cluster != o->primary);
         ms += 100) {
        scenario_expect(w->run, ms < TAKEOVER_MS, "no write after the %s can be restored", what);
        world_advance(w, 100);
    }
    world_advance(w, ORACLE_NOTICE_US / 1000);
    return o->primary;
}

static void site_stop(struct world *w, uint32_t site)
{
    WORLD_EACH_AT (h, w, site)
        world_stop(h, false);
}

/* Every kind of fork, one after another. The last restore crosses all of them. */
static void test_forks_without_base(struct scenario_run *s)
{
    const struct world_shape shape = { .sizes = { 1, 1, 1 }, .streams = prng_below(&s->rng, 2) };
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct world *w = world_open(s, &shape);
    struct world_host *first = &w->hosts[0], *second = &w->hosts[1], *third = &w->hosts[2];
    const struct oracle_cluster *primary = w->oracle.primary;
    restorable_stall_bases(w, FOREVER_MS);
    struct tool_result r = command_switch(first, second, WORLD_PATIENCE_MS);
    scenario_expect(s, r.code == 0, "the switchover failed: %s", r.output);
    primary = await_checked(w, primary, "switchover");
    site_stop(w, 0);
    site_stop(w, 1);
    r = command_promote(third, (struct promote_flags){ .forces = true }, WORLD_PATIENCE_MS);
    scenario_expect(s, r.code == 0, "the promotion failed: %s", r.output);
    primary = await_checked(w, primary, "promotion");
    world_start(third, (struct world_flags){ .forces = true });
    primary = await_checked(w, primary, "forced restart");
    archive_prune(w, 0);
    site_stop(w, 2);
    scenario_expect(s, archive_restore(w, 0, latest), "the restore failed");
    world_start(first, (struct world_flags){ .follows = false });
    await_checked(w, primary, "restore");
    restorable_stall_bases(w, 0);
    recovery_finish(w);
    world_close(w);
}

/* Each automatic restore replays the ones before it. */
static void test_restores_without_base(struct scenario_run *s)
{
    struct world *w =
        world_open(s, &(struct world_shape){ .sizes = { 3 }, .restoring_initial_count = 3 });
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    const struct oracle_cluster *primary = w->oracle.primary;
    restorable_stall_bases(w, FOREVER_MS);
    for (int loss = 0; loss < 3 && !scenario_has_failed(s); loss++) {
        uint32_t number = archive_current(w).number;
        WORLD_EACH (h, w)
            world_wipe(h);
        WORLD_EACH (h, w)
            world_start(h, (struct world_flags){ .follows = false });
        world_advance(w, 2 * ORACLE_HEARTBEAT_TIMEOUT_MS - 500);
        scenario_expect(s, archive_current(w).number > number,
                        "the restore has waited for the heartbeat timeout twice");
        primary = await_checked(w, primary, "automatic restore");
    }
    world_close(w);
}

/* The restored cluster has stored its record, and is still waiting for the old one's lease. Its
 * timeline stays empty, so the next one must archive its entries. */
static void test_force_after_restore(struct scenario_run *s)
{
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1 }, .has_lease = true });
    struct world_host *member = &w->hosts[0];
    const struct oracle_cluster *primary = w->oracle.primary;
    const uint32_t number = archive_current(w).number;
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    restorable_stall_bases(w, FOREVER_MS);
    site_stop(w, 0);
    scenario_expect(s, archive_restore(w, 0, latest), "the restore failed");
    world_start(member, (struct world_flags){ .follows = false });
    for (uint64_t ms = 0; !scenario_has_failed(s) && archive_current(w).number == number;
         ms += 100) {
        scenario_expect(s, ms < TAKEOVER_MS, "the restored cluster has stored no record");
        world_advance(w, 100);
    }
    scenario_expect(s, w->oracle.primary == primary, "the restored cluster has not waited");
    world_start(member, (struct world_flags){ .forces = true });
    await_checked(w, primary, "forced restart");
    world_close(w);
}

static bool is_restored_epoch_applied(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    return node && node_succession(node->node)->lineage.unrecorded > 0;
}

/* The restored cluster stops before it has a record, so its successor must record the restore. */
static void test_force_unrecorded_restore(struct scenario_run *s)
{
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    const struct world_shape shape = { .sizes = { 3 }, .has_lease = prng_below(&s->rng, 2) };
    struct world *w = world_open(s, &shape);
    const struct oracle_cluster *primary = w->oracle.primary;
    const uint32_t number = archive_current(w).number;
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    restorable_stall_bases(w, FOREVER_MS);
    site_stop(w, 0);
    scenario_expect(s, archive_restore(w, 0, latest), "the restore failed");
    WORLD_EACH (h, w)
        world_start(h, (struct world_flags){ .follows = false });
    for (uint64_t ms = 0; !scenario_has_failed(s) && !is_restored_epoch_applied(w->hosts);
         ms += 10) {
        scenario_expect(s, ms < TAKEOVER_MS, "the restored cluster has not formed");
        world_advance(w, 10);
    }
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS / 4);
    WORLD_EACH (h, w)
        world_stop(h, false);
    scenario_expect(s, archive_current(w).number == number, "the restored cluster has a record");
    world_start(w->hosts, (struct world_flags){ .forces = true });
    if (prng_below(&s->rng, 2)) { /* by then, its store is past the restore */
        world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS / 2);
        world_force_again(w->hosts);
        world_start(w->hosts, (struct world_flags){ .forces = true });
    }
    await_checked(w, primary, "forced restart");
    scenario_expect(s, archive_current(w).reason == EPOCH_FORCE, "the restart was not forced");
    restorable_stall_bases(w, 0);
    recovery_finish(w);
    world_close(w);
}

/* The restored cluster supersedes a later one, so its log begins with a second revision bump. It
 * restarts before its first segment, which then cannot say what the revision was. */
static void test_restart_after_second_bump(struct scenario_run *s)
{
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 } });
    struct world_host *member = &w->hosts[0], *standby = &w->hosts[1];
    const struct oracle_cluster *primary = w->oracle.primary;
    site_stop(w, 0);
    scenario_expect(s, archive_restore(w, 0, latest), "the restore failed");
    command_promote(standby, (struct promote_flags){ .forces = true }, WORLD_PATIENCE_MS);
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    scenario_expect(s, w->oracle.primary != primary, "the promotion failed");
    primary = w->oracle.primary;
    site_stop(w, 1);
    restorable_stall_bases(w, FOREVER_MS);
    world_start(member, (struct world_flags){ .supersedes = archive_current(w).number });
    world_advance(w, 50);
    scenario_expect(s, archive_current(w).reason == EPOCH_RESTORE, "it has stored no record");
    world_start(member, member->flags);
    await_checked(w, primary, "restore");
    world_close(w);
}

/* A cluster starts over while base backups fail, and may be forced before one succeeds. */
static void test_bootstrap_without_base(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1 } });
    struct world_host *member = &w->hosts[0];
    const struct oracle *o = &w->oracle;
    const struct timeline_record old = archive_current(w);
    restorable_stall_bases(w, FOREVER_MS);
    world_wipe(member);
    world_start(member, (struct world_flags){ .start_over = { old.history, old.number } });
    for (uint32_t number = old.number + 1; number <= old.number + 2; number++) {
        world_advance(w, TAKEOVER_MS / 4);
        scenario_expect(s, archive_current(w).number == number, "no timeline has begun");
        scenario_expect(s, o->cluster_count == 1,
                        "a write that cannot be restored was acknowledged");
        if (number == old.number + 1)
            world_start(member, (struct world_flags){ .forces = true });
    }
    restorable_stall_bases(w, 0);
    scenario_expect(s, world_await_primary(w, ORACLE_NOTICE_US, TAKEOVER_MS), "no write succeeds");
    recovery_finish(w);
    world_close(w);
}

/* The record of an abandoned promotion arrives after the primary has archived more writes. The
 * oracle fails a restore that omits them without a warning. */
static void test_restore_after_late_record(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 } });
    struct world_host *standby = &w->hosts[1];
    const struct oracle *o = &w->oracle;
    world_fault_set(standby, WORLD_LATE_PUTS);
    command_promote(standby, (struct promote_flags){ .forces = true }, 1500);
    world_advance(w, TAKEOVER_MS / 3);
    world_fault_set(standby, WORLD_HEALTHY);
    scenario_expect(s, archive_current(w).reason == EPOCH_PROMOTION, "no record has arrived");
    scenario_expect(s, !oracle_includes(o, archive_drill(w), o->archived),
                    "the record does not precede the archived writes");
    recovery_finish(w);
    world_close(w);
}

/* A standby lags by more than the retention window, and is promoted without the archive. Only a
 * base backup can make its writes restorable, and nothing may claim otherwise before that. */
static void test_fork_in_pruned_history(struct scenario_run *s)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 } });
    struct world_host *standby = &w->hosts[1];
    const struct oracle *o = &w->oracle;
    const struct promote_flags flags = { .forces = true, .without_archive = true };
    world_fault_set(standby, WORLD_HUNG);
    world_advance(w, TAKEOVER_MS / 2);
    archive_prune(w, 0);
    scenario_expect(s, w->restorable.prune_count == 1, "no base backup has expired");
    restorable_stall_bases(w, FOREVER_MS);
    site_stop(w, 0);
    command_promote(standby, flags, WORLD_PATIENCE_MS);
    world_heal(w);
    scenario_expect(s, world_await_primary(w, ORACLE_ARCHIVED_US * 2, TAKEOVER_MS),
                    "the promotion failed");
    scenario_expect(s, archive_current(w).reason == EPOCH_PROMOTION, "it has stored no record");
    scenario_expect(s, archive_drill(w) == 0, "a restore has crossed the gap");
    scenario_expect(s, !disaster_try(w, 1, HEALTH_DISASTER_DISKS, &s->rng),
                    "the loss of all disks is said to be survivable");
    const uint32_t write = o->primary->last;
    restorable_stall_bases(w, 0);
    world_advance(w, TAKEOVER_MS);
    scenario_expect(s, oracle_includes(o, archive_drill(w), write), "the gap was not closed");
    world_close(w);
}

/* The standby is at or before the fork, or it has writes that the restore has undone. */
static void standby_after_restore(struct scenario_run *s, bool is_undone)
{
    struct world *w = world_open(s, &(struct world_shape){ .sizes = { 1, 1 } });
    struct world_host *member = &w->hosts[0], *standby = &w->hosts[1];
    const struct oracle *o = &w->oracle;
    const struct recovery_target latest = { .kind = RECOVERY_TARGET_LATEST };
    const struct recovery_target earlier = { .kind = RECOVERY_TARGET_REVISION,
                                             .revision = o->writes[o->primary->last].revision };
    restorable_stall_bases(w, FOREVER_MS);
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    site_stop(w, 0);
    scenario_expect(s, archive_restore(w, 0, is_undone ? earlier : latest), "the restore failed");
    world_start(member, (struct world_flags){ .follows = false });
    const struct oracle_cluster *restored = await_checked(w, o->primary, "restore");
    site_stop(w, 0);
    world_advance(w, TAKEOVER_MS / 3);
    const struct timeline_record current = archive_current(w);
    const struct promote_flags flags = { .confirms = true, .instead_of = current.writer };
    struct tool_result r = command_promote(standby, flags, WORLD_PATIENCE_MS);
    scenario_expect(s, r.code != 0 && strstr(r.output, "run `holdfastctl restore` again"), "%s",
                    r.output);
    scenario_expect(s, archive_restore(w, 0, latest), "the second restore failed");
    world_start(member, (struct world_flags){ .follows = false });
    await_checked(w, restored, "second restore");
    restorable_stall_bases(w, 0);
    recovery_finish(w);
    world_close(w);
}

static void test_standby_after_restore(struct scenario_run *s)
{
    standby_after_restore(s, false);
}

static void test_standby_after_rollback(struct scenario_run *s)
{
    standby_after_restore(s, true);
}

const struct scenario scenarios_of_forks[] = {
    { "forks-without-base", "a restore crosses timelines that have no base backup",
      test_forks_without_base, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "restores-without-base", "so does an automatic one, which waits for the heartbeat only once",
      test_restores_without_base, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-after-restore", "a restore crosses a restored cluster that has archived nothing",
      test_force_after_restore, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "force-unrecorded-restore", "it also crosses one that has not even stored its record",
      test_force_unrecorded_restore, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "restart-after-second-bump", "it tells the restore's revision bump from one in the log",
      test_restart_after_second_bump, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "bootstrap-without-base", "a new cluster accepts no write before its first base backup",
      test_bootstrap_without_base, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "restore-after-late-record", "a restore warns of the writes that a late promotion hides",
      test_restore_after_late_record, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "fork-in-pruned-history", "a fork in expired history is restorable from its own base backup",
      test_fork_in_pruned_history, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "standby-after-restore", "a standby that cannot cross a restore says how to keep its writes",
      test_standby_after_restore, .nodes = 2, .backup = ARCHIVE_ONLY },
    { "standby-after-rollback", "so does one that has writes which the restore has undone",
      test_standby_after_rollback, .nodes = 2, .backup = ARCHIVE_ONLY },
    {},
};

/* Clusters with --if-empty=restore that lose some or all of their disks, while nobody intervenes.
 * The oracle rejects a restore that lacks archived writes or supersedes a live cluster. */
#include "tests/sim/operator/world.h"
#include "tests/sim/scenario.h"

enum {
    LOSSES = 3,
    EVENTS_MAX = 6,
    STEP_MS = 500,
    HEAL_MS = 400000, /* replacements of one member are rate-limited */
    CALM_MS = 3 * ORACLE_HEARTBEAT_TIMEOUT_MS,
};

static uint64_t below(struct world *w, uint64_t limit)
{
    return prng_below(&w->run->rng, limit);
}

static void start(struct world_host *h)
{
    world_start(h, (struct world_flags){ .follows = false });
}

/* The hosts restart at the next step. `survivor` may be NULL. */
static void disks_lose(struct world *w, const struct world_host *survivor)
{
    WORLD_EACH (h, w)
        if (h != survivor)
            world_wipe(h);
    WORLD_EACH (h, w)
        if (h != survivor)
            start(h);
}

static struct world *begin(struct scenario_run *s)
{
    uint32_t count = s->sim->options.node_count;
    return world_open(s, &(struct world_shape){ .sizes = { count },
                                                .has_lease = prng_below(&s->rng, 2),
                                                .restoring_initial_count =
                                                    1 + (uint32_t)prng_below(&s->rng, count) });
}

static bool has_vote(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    const struct membership_member *own =
        node ? membership_by_id(node->membership, node->member_id) : NULL;
    return own && own->roles == RAFT_VOTER;
}

static bool is_voter(const struct world_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h->host);
    return has_vote(h) && node->is_serving &&
           node->membership->member_count == h->world->host_count;
}

static bool is_healed(struct world *w)
{
    WORLD_EACH (h, w)
        if (!is_voter(h))
            return false;
    return oracle_is_live(&w->oracle, 2 * ORACLE_ARCHIVED_US);
}

static void expect_healed(struct world *w)
{
    world_heal(w);
    world_advance(w, ORACLE_SILENCE_US / 1000);
    for (uint32_t ms = 0; !w->sim->has_failed && !is_healed(w); ms += STEP_MS) {
        scenario_expect(w->run, ms < HEAL_MS, "the cluster has not healed: %s",
                        sim_host_waits_for(w->hosts->host));
        world_advance(w, STEP_MS);
    }
}

/* Affects one host, and never costs a majority of the disks. */
static void disturb(struct world *w)
{
    struct world_host *h = &w->hosts[below(w, w->host_count)];
    uint64_t choice = below(w, 4);
    if (choice == 0)
        start(h);
    else if (choice == 1)
        scenario_isolate(w->run, h->host->index);
    else if (choice == 2)
        world_fault_set(h, (enum world_fault)below(w, WORLD_FAULT_COUNT));
    else
        world_heal(w);
    world_advance(w, below(w, ORACLE_HEARTBEAT_TIMEOUT_MS));
}

static void end(struct world *w)
{
    struct oracle_state state;
    expect_healed(w);
    uint32_t last = w->oracle.primary ? w->oracle.primary->last : 0;
    WORLD_EACH (h, w)
        scenario_expect(w->run,
                        w->sim->has_failed || (writers_read(h, &state) &&
                                               oracle_includes(&w->oracle, state.last, last)),
                        "%s lacks an acknowledged write", h->host->name);
    world_close(w);
}

/* One disk fails ahead of the others, so its replacement may be under way. */
static void test_all_disks_lost(struct scenario_run *s)
{
    struct world *w = begin(s);
    for (int loss = 0; loss < LOSSES && !scenario_has_failed(s); loss++) {
        expect_healed(w);
        struct world_host *first = &w->hosts[below(w, w->host_count)];
        world_wipe(first);
        start(first);
        world_advance(w, below(w, 2) ? below(w, 1000) : below(w, CALM_MS));
        disks_lose(w, NULL);
        for (uint64_t events = below(w, EVENTS_MAX); events > 0; events--)
            disturb(w);
    }
    end(w);
}

/* One disk survives, out of reach or switched off, and has writes that the archive lacks. */
static void test_one_disk_survives(struct scenario_run *s)
{
    struct world *w = begin(s);
    expect_healed(w);
    struct world_host *survivor = &w->hosts[below(w, w->host_count)];
    const struct oracle_cluster *primary = w->oracle.primary;
    WORLD_EACH (h, w)
        world_fault_set(h, WORLD_CUT_OFF);
    world_advance(w, STEP_MS);
    WORLD_EACH (h, w)
        if (h != survivor)
            world_wipe(h);
    world_heal(w);
    if (below(w, 2))
        scenario_isolate(s, survivor->host->index);
    else if (below(w, 2))
        world_stop(survivor, false);
    WORLD_EACH (h, w)
        if (h != survivor)
            start(h);
    world_advance(w, 3 * CALM_MS);
    scenario_expect(s, w->oracle.primary == primary, "the cluster was restored without %s",
                    survivor->host->name);
    world_wipe(survivor);
    start(survivor);
    end(w);
}

/* The others form the cluster while one member is still waiting for the repository. */
static void test_late_for_restore(struct scenario_run *s)
{
    struct world *w = begin(s);
    expect_healed(w);
    disks_lose(w, NULL);
    world_fault_set(&w->hosts[below(w, w->host_count)], WORLD_CUT_OFF);
    world_advance(w, 3 * CALM_MS);
    end(w);
}

/* The volumes were only unmounted, and some of them come back at any stage of the restore. */
static void test_volumes_return(struct scenario_run *s)
{
    struct world *w = begin(s);
    struct disk_copy volumes[SIM_NODES_MAX];
    expect_healed(w);
    if (scenario_has_failed(s))
        return;
    const struct oracle_cluster *original = w->oracle.primary;
    world_disks_copy(w, 0, volumes);
    disks_lose(w, NULL);
    world_advance(w, below(w, 2 * CALM_MS));
    bool was_restored = w->oracle.primary != original;
    uint32_t first = (uint32_t)below(w, w->host_count);
    uint32_t count = 1 + (uint32_t)below(w, w->host_count);
    for (uint32_t i = 0; i < count; i++)
        world_stop(&w->hosts[(first + i) % w->host_count], false);
    for (uint32_t i = 0; i < w->host_count; i++) {
        struct world_host *h = &w->hosts[(first + i) % w->host_count];
        if (i >= count) {
            disk_copy_drop(&volumes[h->host->index]);
            continue;
        }
        world_wipe(h);
        disk_copy_install(&volumes[h->host->index], h->host);
        start(h);
    }
    world_advance(w, STEP_MS); /* for a timeline record that was on its way */
    bool is_superseded = archive_current(w).epoch != original->epoch;
    /* Otherwise the cluster that may serve has no majority, and only safety can be checked. */
    if (count > w->host_count / 2 ? !is_superseded : was_restored) {
        end(w);
        return;
    }
    world_advance(w, 3 * CALM_MS);
    world_close(w);
}

/* Returns once the restored cluster has a leader, which still observes the old timeline. It has to,
 * because its first check of the repository fails. */
static struct world *restore_begin(struct scenario_run *s)
{
    struct world *w = begin(s);
    expect_healed(w);
    disks_lose(w, NULL);
    const struct node_debug_state *node = NULL;
    for (uint32_t ms = 0; !scenario_has_failed(s) && !(node && node->may_vote); ms++) {
        scenario_expect(s, ms < HEAL_MS, "nothing was restored");
        world_advance(w, 1);
        node = sim_host_inspect(w->hosts->host);
    }
    WORLD_EACH (h, w)
        world_fault_set(h, WORLD_CUT_OFF);
    for (uint32_t ms = 0; !scenario_has_failed(s) && !(node && node->status.leader != 0);
         ms += STEP_MS) {
        scenario_expect(s, ms < HEAL_MS, "the restored cluster has no leader");
        world_advance(w, STEP_MS);
        node = sim_host_inspect(w->hosts->host);
    }
    world_advance(w, STEP_MS);
    world_heal(w);
    return w;
}

static void test_lost_again(struct scenario_run *s)
{
    struct world *w = restore_begin(s);
    world_advance(w, below(w, ORACLE_HEARTBEAT_TIMEOUT_MS / 2));
    struct world_host *survivor = &w->hosts[below(w, w->host_count)];
    disks_lose(w, survivor);
    end(w);
}

/* The only disk that is left has received the restored state from the leader. */
static void test_rejoined_survives(struct scenario_run *s)
{
    struct world *w = restore_begin(s);
    struct world_host *survivor = &w->hosts[below(w, w->host_count)];
    uint32_t number = archive_current(w).number;
    world_wipe(survivor);
    start(survivor);
    while (!scenario_has_failed(s) && !has_vote(survivor) && archive_current(w).number == number)
        world_advance(w, 1);
    if (archive_current(w).number == number)
        disks_lose(w, survivor);
    end(w);
}

/* The leader stores its timeline record, but can no longer commit the entry that adopts it. */
static void test_lost_while_superseding(struct scenario_run *s)
{
    struct world *w = restore_begin(s);
    uint32_t number = archive_current(w).number;
    const struct node_debug_state *first = sim_host_inspect(w->hosts->host);
    struct world_host *follower = &w->hosts[first && first->status.role == RAFT_LEADER];
    world_advance(w, ORACLE_HEARTBEAT_TIMEOUT_MS - STEP_MS - below(w, STEP_MS));
    if (archive_current(w).number == number) {
        world_wipe(follower);
        world_advance(w, CALM_MS);
        start(follower);
    }
    end(w);
}

/* The archive ends while a member is rejoining, and that member then has the only disk. */
static void test_promoted_unarchived(struct scenario_run *s)
{
    struct world *w = begin(s);
    expect_healed(w);
    struct world_host *lost = &w->hosts[0], *rejoins = &w->hosts[1], *other = &w->hosts[2];
    const struct oracle_cluster *primary = w->oracle.primary;
    world_wipe(rejoins);
    start(rejoins);
    for (uint32_t ms = 0; !scenario_has_failed(s) && rejoins->host->join.cluster_id == 0; ms++) {
        scenario_expect(s, ms < HEAL_MS, "the member was not replaced");
        world_advance(w, 1);
    }
    world_stop(rejoins, false);
    world_advance(w, ORACLE_ARCHIVED_US / 1000);
    WORLD_EACH (h, w)
        world_fault_set(h, WORLD_CUT_OFF);
    start(rejoins);
    world_advance(w, STEP_MS * 4);
    world_stop(rejoins, false);
    world_wipe(lost);
    world_wipe(other);
    world_heal(w);
    start(lost);
    start(other);
    world_advance(w, 3 * CALM_MS);
    scenario_expect(s, w->oracle.primary == primary, "the cluster was restored without a voter");
    world_close(w);
}

/* While archiving fails, a lost disk heals, but a node that the archive lacks gets no vote. */
static void test_grown_unarchived(struct scenario_run *s)
{
    struct world *w =
        world_open(s, &(struct world_shape){ .sizes = { 4 }, .restoring_initial_count = 3 });
    struct world_host *known = &w->hosts[below(w, 3)], *added = &w->hosts[3];
    expect_healed(w);
    if (scenario_has_failed(s))
        return;
    uint64_t id = sim_host_inspect(added->host)->member_id;
    world_wipe(added);
    world_advance(w, CALM_MS);
    enum etcd_error error = ETCD_E_NOT_LEADER;
    for (uint32_t i = 0; i < 3 && error == ETCD_E_NOT_LEADER; i++)
        error = scenario_change(s, i, (struct member_change){ .type = MEMBER_REMOVE, .id = id });
    scenario_expect(s, error == ETCD_OK, "the removal failed: %s", etcd_error_text(error));
    world_advance(w, CALM_MS);
    WORLD_EACH (h, w)
        world_fault_set(h, WORLD_CUT_OFF);
    const struct member_change again = { .type = MEMBER_ADD_LEARNER,
                                         .peer = { 1, { added->host->peer_urls[0] } },
                                         .auto_promote = AUTO_PROMOTE_HIDDEN };
    error = scenario_change(s, scenario_leader(s), again);
    scenario_expect(s, error == ETCD_OK, "the addition failed: %s", etcd_error_text(error));
    start(added);
    world_advance(w, CALM_MS);
    world_wipe(known);
    start(known);
    world_advance(w, 3 * CALM_MS);
    scenario_expect(s, added->host->join.cluster_id != 0, "the new node has not joined");
    scenario_expect(s, !has_vote(added), "a member votes, but the archive lacks its peer URL");
    scenario_expect(s, has_vote(known), "the lost disk has not healed");
    end(w);
}

/* The only disk that survives is switched off, and its peer URL leads to a blank member. */
static void test_survivor_impersonated(struct scenario_run *s)
{
    struct world *w = begin(s);
    expect_healed(w);
    struct world_host *survivor = &w->hosts[w->host_count - 1];
    const struct oracle_cluster *primary = w->oracle.primary;
    world_stop(survivor, false);
    disks_lose(w, survivor);
    w->hosts->host->stale_url = survivor->host->peer_urls[0];
    world_advance(w, 3 * CALM_MS);
    scenario_expect(s, w->oracle.primary == primary, "the cluster was restored without %s",
                    survivor->host->name);
    w->hosts->host->stale_url = NULL;
    world_wipe(survivor);
    start(survivor);
    end(w);
}

const struct scenario scenarios_of_restores[] = {
    { "all-disks-lost", "--if-empty=restore heals a cluster that has grown or replaced members",
      test_all_disks_lost, .nodes = 4, .backup = ARCHIVE_ONLY },
    { "one-disk-survives", "it waits for a voter that may have data", test_one_disk_survives,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "survivor-impersonated", "no other node can confirm that the voter is blank",
      test_survivor_impersonated, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "late-for-restore", "a voter that misses the restore joins the others", test_late_for_restore,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "volumes-return", "the original or the restored cluster serves, but never both",
      test_volumes_return, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "lost-again", "a restore that has not served does not prevent the next one", test_lost_again,
      .nodes = 2, .backup = ARCHIVE_ONLY },
    { "lost-again-of-three", "the same with three members", test_lost_again, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "rejoined-survives", "nor does a member that has joined it", test_rejoined_survives,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "lost-while-superseding", "nor does its timeline record", test_lost_while_superseding,
      .nodes = 2, .backup = ARCHIVE_ONLY },
    { "promoted-unarchived", "it waits for a learner too, which may have become a voter",
      test_promoted_unarchived, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "grown-unarchived", "a member votes only once the archive has its peer URL",
      test_grown_unarchived, .nodes = 4, .backup = ARCHIVE_ONLY },
    { 0 },
};

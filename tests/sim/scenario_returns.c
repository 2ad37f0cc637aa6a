/* The first region is lost while one of its members lacks its data, and returns after the failover.
 * Nobody is left to replace or repair that member, so it must become a standby without help. */
#include "backup/format/heartbeat.h"
#include "backup/format/timelines.h"
#include "operations.pb-c.h"
#include "server/node/inspect.h"
#include "server/node/replica/repair.h"
#include "state/members/epoch.h"
#include "tests/sim/check.h"
#include "tests/sim/directory.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/region.h"
#include "tests/sim/scenario.h"

enum {
    NODES = 3,
    VICTIM = 1,
    NEWCOMER = NODES + 1,
    IDLE_MS = 20000, /* several checks for a successor */
    STEP_US = 100,
    SLOW_BYTES_PER_S = 512 << 10, /* a snapshot then takes seconds */
};

static const struct node_debug_state *victim(struct scenario_run *s)
{
    return sim_host_inspect(scenario_host(s, VICTIM));
}

static bool is_followed(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim) && region_is_caught_up(s->sim);
}

static bool is_promoted(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, NODES));
    return w && w->status.leader != 0 && membership_by_id(w->membership, w->member_id);
}

static bool victim_may_vote(struct scenario_run *s)
{
    return victim(s) && victim(s)->may_vote;
}

static bool victim_has_chunks(struct scenario_run *s)
{
    return victim(s) && victim(s)->snapshot_chunks > 1;
}

static bool victim_has_entries(struct scenario_run *s)
{
    return victim_may_vote(s) && raft_last_pos(victim(s)->raft).index > 0 && !victim(s)->is_writing;
}

static void restart_blank(struct scenario_run *s, uint32_t node)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(h);
    h->damage = DAMAGE_BLANK;
    sim_host_wipe(h);
    scenario_start_node(s, node);
}

static struct region *regions_begin(struct scenario_run *s, bool needs_snapshot)
{
    struct region *region = region_new(s->sim);
    region_heal(region);
    fake_repository_heal(s->sim->fake_repository);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->snapshot_bytes_per_s = SLOW_BYTES_PER_S;
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    if (needs_snapshot)
        scenario_write_bulk(s, scenario_leader(s));
    scenario_wait_region(s, region, is_followed, "the standbys did not catch up");
    return region;
}

static void fail_over(struct scenario_run *s, struct region *region)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    request.promotes = true;
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++)
        sim_host_cut_power(scenario_host(s, i));
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    scenario_await(s, scenario_begin(s, NODES, "/holdfastpb.Operations/Standby", &request.base));
    scenario_wait_region(s, region, is_promoted, "no cluster was formed");
}

static void host_return(struct scenario_run *s, uint32_t node)
{
    scenario_host(s, node)->changes_role = true;
    sim_host_power_on(scenario_host(s, node));
}

/* The victim returns last, or the others might elect a leader that brings it up to date. */
static void fail_over_and_return_others(struct scenario_run *s, struct region *region)
{
    fail_over(s, region);
    for (uint32_t i = 0; i < NODES; i++)
        if (i != VICTIM)
            host_return(s, i);
    scenario_wait_region(s, region, is_followed, "the intact members did not become standbys");
}

static void fail_over_and_return(struct scenario_run *s, struct region *region)
{
    fail_over_and_return_others(s, region);
    host_return(s, VICTIM);
    scenario_wait_region(s, region, is_followed, "the last member did not become a standby");
    struct object_path stray =
        fake_repository_name(s->sim->fake_repository, "-0000000000000000-", 0);
    scenario_expect(s, stray.text[0] == '\0', "a timeline belongs to no history: %s", stray.text);
    region_free(region);
}

/* The member has been replaced before, so its ID is not the one that its flags imply. */
static void test_blank(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member was not replaced");
    scenario_wait_caught_up(s, VICTIM);
    restart_blank(s, VICTIM);
    fail_over_and_return(s, region);
}

/* The member has a term, but only part of its snapshot. */
static void test_added(struct scenario_run *s)
{
    struct region *region = regions_begin(s, true);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member was not replaced");
    scenario_step_until(s, STEP_US, victim_has_chunks, "the member was not sent a snapshot");
    fail_over_and_return(s, region);
}

/* The member has entries, but has not stored a commit index that would let it apply them again. */
static void test_partial_log(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_has_entries, "the member was not sent the log");
    fail_over_and_return(s, region);
}

static bool awaits_repair(const struct sim_host *h)
{
    const struct node_debug_state *w = sim_host_inspect(h);
    return w && node_log_awaits_repair(w->node) && !start_is_read_only(&w->options->start);
}

/* It still reaches the repository. */
static void host_isolate(struct scenario_run *s, const struct sim_host *h)
{
    for (uint32_t i = 0; i < s->sim->host_count; i++) {
        scenario_block(s, h->index, i);
        scenario_block(s, i, h->index);
    }
}

/* Leaves the member isolated, so that it is not repaired. Unless it halts, it sets its store aside
 * without a log position. */
static void store_damage(struct scenario_run *s, uint32_t node, bool halts)
{
    struct sim_host *h = scenario_host(s, node);
    if (scenario_has_failed(s))
        return;
    host_isolate(s, h);
    h->damage = DAMAGE_STORE;
    struct sim_proc *before = sim_proc_enter(h->proc);
    if (halts)
        node_fail_store(sim_host_node(h), sim_host_inspect(h)->kv, KV_E_CORRUPT);
    else
        node_fail_diverged(sim_host_node(h));
    sim_proc_enter(before);
    sim_proc_wake(h->proc, s->sim->now_us);
    scenario_advance(s, IDLE_MS);
    scenario_expect(s, awaits_repair(h), "%s is not a member that awaits repair", h->name);
}

static void store_lose(struct scenario_run *s, uint32_t node)
{
    store_damage(s, node, s->sim->options.seed % 2);
}

/* Unlike an initial member, an added one cannot take a membership from its flags. */
static void test_repairing(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member was not replaced");
    scenario_wait_caught_up(s, VICTIM);
    store_lose(s, VICTIM);
    scenario_unblock_all(s);
    fail_over_and_return(s, region);
}

/* The member's log is empty, and the repository's current timeline is of its own cluster. */
static void test_own_cluster(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    fail_over(s, region);
    scenario_wait_region(s, region, is_followed, "the new cluster was not archived");
    store_lose(s, NODES);
    region_free(region);
}

static bool newcomer_may_vote(struct scenario_run *s)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, NEWCOMER));
    return w && w->may_vote;
}

static bool is_standby(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, node));
    return w && start_is_read_only(&w->options->start);
}

static void expect_member_without_term(struct scenario_run *s, uint32_t node)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, node));
    if (scenario_expect(s, w && !is_standby(s, node), "the member was demoted"))
        scenario_expect(s, w->status.term == 0, "the member has seen a term");
}

/* Likewise, but the member has not even seen a term of its cluster. */
static void test_own_cluster_without_term(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    struct sim_host *h = scenario_host(s, NEWCOMER);
    fail_over(s, region);
    scenario_wait_region(s, region, is_followed, "the new cluster was not archived");
    restart_blank(s, NEWCOMER);
    scenario_step_until(s, STEP_US, newcomer_may_vote, "the member was not replaced");
    host_isolate(s, h);
    scenario_advance(s, IDLE_MS);
    const struct node_debug_state *w = sim_host_inspect(h);
    scenario_expect(s, w && !start_is_read_only(&w->options->start), "the member was demoted");
    region_free(region);
}

static void archive_cut_except(struct scenario_run *s, uint32_t node)
{
    for (uint32_t i = 0; i < s->sim->host_count; i++)
        s->sim->hosts[i].is_cut_off = i != scenario_host(s, node)->index;
}

/* Does not start the new member. */
static void learner_add(struct scenario_run *s, uint32_t via, uint32_t node)
{
    enum { ID_BASE = 100 };
    struct sim_host *h = scenario_host(s, node);
    const struct member_change change = { .type = MEMBER_ADD_LEARNER,
                                          .id = ID_BASE + node,
                                          .peer = { 1, { h->peer_urls[0] } },
                                          .auto_promote = AUTO_PROMOTE_HIDDEN };
    if (scenario_has_failed(s))
        return;
    sim_host_assign_member(h, sim_host_inspect(scenario_host(s, via))->cluster_id, change.id);
    scenario_expect(s, scenario_change(s, via, change) == ETCD_OK, "cannot add a member");
}

static uint32_t promoted_leader(struct scenario_run *s)
{
    for (uint32_t i = NODES; i < NODES + s->sim->options.standby_count; i++) {
        const struct node_debug_state *w = sim_host_inspect(scenario_host(s, i));
        if (w && w->status.role == RAFT_LEADER)
            return i;
    }
    scenario_expect(s, false, "the promoted cluster has no leader");
    return NODES;
}

/* The promoted cluster adds a host of the lost one, but cannot write a heartbeat that lists it. The
 * member and the repository then look as they do in test_added_without_term. */
static void test_new_url_without_term(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    fail_over(s, region);
    scenario_wait_region(s, region, is_followed, "the new cluster was not archived");
    archive_cut_except(s, VICTIM);
    learner_add(s, promoted_leader(s), VICTIM);
    scenario_host(s, VICTIM)->changes_role = true;
    scenario_start_node(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member did not join");
    host_isolate(s, scenario_host(s, VICTIM));
    scenario_advance(s, IDLE_MS);
    expect_member_without_term(s, VICTIM);
    region_free(region);
}

/* The member cannot know that its cluster is the superseded one, so the operator has to act. */
static void test_added_without_term(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member was not replaced");
    fail_over_and_return_others(s, region);
    scenario_host(s, VICTIM)->changes_role = true;
    scenario_start_node(s, VICTIM);
    scenario_advance(s, IDLE_MS);
    expect_member_without_term(s, VICTIM);
    standby_copy_request_if_no_term(scenario_host(s, VICTIM));
    scenario_wait_region(s, region, is_followed, "the last member did not become a standby");
    region_free(region);
}

/* Stores the record and a heartbeat of another cluster with the same ID, which `describe` derives
 * from the current record. Only `node` reaches the repository, so that the others do not react. */
static void timeline_add(struct scenario_run *s, uint32_t node,
                         void (*describe)(struct timeline_record *record))
{
    if (scenario_has_failed(s))
        return;
    archive_cut_except(s, node);
    struct repository *r = fake_repository_operator_open(s->sim->fake_repository);
    struct timeline_record record = { .number = 0 };
    struct heartbeat heartbeat = { .timeout_ms = IDLE_MS };
    struct error error;
    uint64_t cluster_id = sim_host_inspect(scenario_host(s, node))->cluster_id;
    bool ok = timelines_current(r, cluster_id, &record, &error);
    describe(&record);
    epoch_set_add(&record.chain, record.history, 0);
    epoch_set_add(&record.chain, record.history, record.epoch);
    timeline_name(&record, record.number + 1, 0);
    ok = ok && timelines_append(r, &record, &error) &&
         heartbeat_put(r, &record.id, &heartbeat, &error);
    scenario_expect(s, ok, "cannot add a timeline: %s", error.message);
    repository_close(r);
}

static void as_unrelated_promotion(struct timeline_record *record)
{
    record->history ^= 2;
    record->epoch++;
    record->reason = EPOCH_PROMOTION;
}

static void test_other_history(struct scenario_run *s)
{
    struct region *region = regions_begin(s, false);
    restart_blank(s, VICTIM);
    scenario_step_until(s, STEP_US, victim_may_vote, "the member was not replaced");
    scenario_wait_caught_up(s, VICTIM);
    timeline_add(s, VICTIM, as_unrelated_promotion);
    store_lose(s, VICTIM);
    region_free(region);
}

/* A member of the promoted cluster loses its store, and has time to find another timeline. */
static struct region *promoted_without_store_find(struct scenario_run *s,
                                                  void (*describe)(struct timeline_record *record))
{
    struct region *region = regions_begin(s, false);
    fail_over(s, region);
    scenario_wait_region(s, region, is_followed, "the new cluster was not archived");
    store_damage(s, NODES, false);
    timeline_add(s, NODES, describe);
    scenario_advance(s, IDLE_MS);
    return region;
}

/* What a clone finds in the repository of its original after a failover there: a sibling epoch that
 * happens to be higher than its own, and no record of itself. */
static void as_original_of_clone(struct timeline_record *record)
{
    record->epoch++;
    record->chain = (struct epoch_set){ { 0 } };
}

/* The second region stands in for the clone: only the store says how an epoch began. */
static void test_clone(struct scenario_run *s)
{
    struct region *region = promoted_without_store_find(s, as_original_of_clone);
    scenario_expect(s, awaits_repair(scenario_host(s, NODES)), "the member was demoted");
    region_free(region);
}

static void as_restore_to_lower_epoch(struct timeline_record *record)
{
    record->epoch--;
    record->reason = EPOCH_RESTORE;
}

/* A restore that undoes the promotion is later, although its terms are lower. */
static void test_lower_epoch(struct scenario_run *s)
{
    struct region *region = promoted_without_store_find(s, as_restore_to_lower_epoch);
    scenario_expect(s, is_standby(s, NODES), "the member was not demoted");
    region_free(region);
}

/* Writes more than fits in one append, but not so much that the log is trimmed. */
static void long_log_write(struct scenario_run *s)
{
    enum { WRITES = 200, VALUE_BYTES = 12 << 10 };
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    for (uint32_t i = 0; i < WRITES; i++)
        scenario_put(s, scenario_leader(s), "key", value);
}

static bool is_archived(struct scenario_run *s)
{
    return fake_repository_is_caught_up(s->sim);
}

static void blank_member_add(struct scenario_run *s, uint32_t node)
{
    learner_add(s, VICTIM, node);
    scenario_host(s, node)->flags.standby_of = "";
    scenario_start_node(s, node);
    scenario_advance(s, IDLE_MS);
}

/* Forces a new cluster on the victim, which keeps its member ID, and grows it again. */
static void force_and_grow(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, VICTIM);
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    for (uint32_t i = 0; i < NODES && !scenario_has_failed(s); i++) {
        sim_host_kill(scenario_host(s, i));
        if (i != VICTIM)
            sim_host_retire(scenario_host(s, i));
    }
    scenario_advance(s, SCENARIO_HEARTBEAT_MS);
    h->flags.force_new_cluster = true;
    scenario_start_node(s, VICTIM);
    scenario_wait_serving(s, VICTIM);
    h->flags.force_new_cluster = false;
    scenario_advance(s, 2 * IDLE_MS); /* until the old timeline is no longer live */
    for (uint32_t i = 0; i < NODES; i++)
        if (i != VICTIM)
            blank_member_add(s, i);
}

static bool victim_is_refilling(struct scenario_run *s)
{
    return awaits_repair(scenario_host(s, VICTIM)) && raft_awaits_repair(victim(s)->raft) &&
           raft_last_pos(victim(s)->raft).index > 0;
}

/* The repair stops at an entry from before the forced restart, which already lists the member. */
static void test_earlier_epoch(struct scenario_run *s)
{
    struct sim_host *h = scenario_host(s, VICTIM);
    for (uint32_t i = 0; i < NODES; i++)
        scenario_host(s, i)->flags.snapshot_catchup_entries = 5000;
    struct region *region = regions_begin(s, false);
    long_log_write(s);
    scenario_wait_region(s, region, is_archived, "the archive did not catch up");
    force_and_grow(s);
    store_lose(s, VICTIM);
    scenario_unblock_all(s);
    scenario_step_until(s, STEP_US, victim_is_refilling, "the member was not sent the log");
    host_isolate(s, h);
    scenario_advance(s, IDLE_MS);
    scenario_expect(s, awaits_repair(h), "%s is not a member that awaits repair", h->name);
    scenario_expect(s, scenario_has_failed(s) || epoch_of(raft_last_pos(victim(s)->raft).term) == 0,
                    "the repair has reached the current epoch");
    region_free(region);
}

const struct scenario scenarios_of_returns[] = {
    { "return-blank", "a blank member of a superseded cluster becomes a standby", test_blank,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "return-just-added", "so does a member that was added, but has no data yet", test_added,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "return-with-partial-log", "so does one that has only begun to catch up", test_partial_log,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "return-awaiting-repair", "so does an added member that has lost its store", test_repairing,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "return-after-restore", "so does one whose successor has lower terms", test_lower_epoch,
      .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "return-without-term", "one that has seen no term waits for the operator",
      test_added_without_term, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "repair-is-no-demotion", "a member without data does not take its cluster for a successor",
      test_own_cluster, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "joining-is-no-demotion", "nor does one that has not heard from its leader",
      test_own_cluster_without_term, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "new-url-is-no-demotion", "nor does one that no heartbeat lists yet",
      test_new_url_without_term, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "partial-repair-is-no-demotion", "nor does one whose repair is still in an earlier epoch",
      test_earlier_epoch, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "other-history-is-no-successor", "a member without data ignores an unrelated timeline",
      test_other_history, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { "original-is-no-successor", "a clone's member without data ignores the original's timeline",
      test_clone, .nodes = 3, .backup = ARCHIVE_STANDBYS },
    { 0 },
};

/* Archiving when some members cannot reach the repository, during compaction, and at shutdown. */
#include "backup/restore/verify.h"
#include "rpc/loop/loop.h"
#include "server/archiver/archives.h"
#include "server/archiver/internal.h"
#include "server/archiver/prober.h"
#include "server/cluster/change.h"
#include "server/cluster/transfer.h"
#include "state/members/epoch.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum {
    RESUME_MS = 11000, /* from the first write after a cut until the archive has it */
    SETTLE_MS = 15000, /* enough for a transfer by priority */
    QUIET_MS = 30000,  /* without an election */
    TIMEOUT_MS = 30000,
    STEP_MS = 10,
};

static uint32_t node_count(const struct scenario_run *s)
{
    return s->sim->options.node_count;
}

static void wait_archived(struct scenario_run *s, uint32_t within_ms)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !fake_repository_is_caught_up(s->sim);
         ms += STEP_MS) {
        scenario_expect(s, ms < within_ms, "the archive did not catch up within %u ms", within_ms);
        scenario_advance(s, STEP_MS);
    }
}

/* Returns the leader, once the archive has begun. */
static uint32_t begin(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "first");
    wait_archived(s, TIMEOUT_MS);
    scenario_advance(s, prng_below(&s->rng, 3000));
    return scenario_leader(s);
}

static void write_for(struct scenario_run *s, uint32_t for_ms)
{
    for (uint32_t ms = 0; ms < for_ms && !scenario_has_failed(s); ms += 500) {
        scenario_await(s, scenario_begin_put(s, 0, "key", "value")); /* a transfer may fail it */
        scenario_advance(s, 500);
    }
}

static void expect_leader_stays(struct scenario_run *s, uint32_t leader)
{
    uint64_t term = scenario_term(s);
    write_for(s, QUIET_MS);
    scenario_expect(s, scenario_term(s) == term, "there was another election");
    scenario_expect(s, scenario_leader(s) == leader, "node %u does not lead", leader);
}

static void cut(struct scenario_run *s, uint32_t node, bool hangs)
{
    scenario_host(s, node)->is_cut_off = !hangs;
    scenario_host(s, node)->is_repository_hung = hangs;
}

static void reconnect(struct scenario_run *s, uint32_t node)
{
    scenario_host(s, node)->is_cut_off = scenario_host(s, node)->is_repository_hung = false;
}

static void reconnect_all(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        reconnect(s, i);
}

static bool coin(struct scenario_run *s)
{
    return prng_below(&s->rng, 2) == 0;
}

/* ---- the leader cannot reach the repository ---- */

static void test_leader_cut_off(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t able = scenario_other(s, leader, leader);
    cut(s, leader, coin(s));
    cut(s, scenario_other(s, leader, able), coin(s));
    scenario_put(s, leader, "key", "second");
    wait_archived(s, RESUME_MS);
    expect_leader_stays(s, able);
    if (scenario_has_failed(s))
        return;
    const struct archives *archives = daemon_monitor(scenario_host(s, leader)->daemon)->archive;
    scenario_expect(s, archives_status(archives).counters.handovers == 1, "it was not counted");
    reconnect_all(s);
}

static void on_transferred(struct node_transfer *transfer, enum etcd_error error)
{
    (void)transfer, (void)error;
}

static void test_short_terms(struct scenario_run *s)
{
    enum { TERMS = 20, TERM_MS = 600 };
    static struct node_transfer transfers[TERMS];
    begin(s);
    int64_t before = fake_repository_restore(s->sim).revision;
    for (int i = 0; i < TERMS && !scenario_has_failed(s); i++) {
        struct sim_host *leader = scenario_host(s, scenario_leader(s));
        scenario_put(s, leader->index, "key", "value");
        transfers[i] = (struct node_transfer){
            .to = scenario_host(s, (leader->index + 1) % node_count(s))->member_id,
            .done = on_transferred
        };
        struct sim_proc *outer = sim_proc_enter(leader->proc);
        node_transfer(sim_host_node(leader), &transfers[i]);
        sim_proc_enter(outer);
        sim_proc_wake(leader->proc, s->sim->now_us);
        scenario_advance(s, TERM_MS);
    }
    int64_t archived = fake_repository_restore(s->sim).revision - before;
    scenario_expect(s, archived >= TERMS - 3, "only %d of %d writes were archived", (int)archived,
                    TERMS);
}

/* The leader is the last to notice the end of each outage, and the first to notice the next. */
static void test_outage(struct scenario_run *s)
{
    enum { OUTAGES = 4, LAG_MS = 2000 };
    uint32_t leader = begin(s);
    uint64_t term = scenario_term(s);
    for (int outage = 0; outage < OUTAGES; outage++) {
        bool hangs = coin(s);
        cut(s, leader, hangs);
        write_for(s, LAG_MS);
        for (uint32_t i = 0; i < node_count(s); i++)
            cut(s, i, hangs);
        write_for(s, 7000 + (uint32_t)prng_below(&s->rng, 3000));
        for (uint32_t i = 0; i < node_count(s); i++)
            if (i != leader)
                reconnect(s, i);
        write_for(s, LAG_MS);
        reconnect(s, leader);
        write_for(s, 7000);
    }
    scenario_expect(s, scenario_term(s) == term, "an outage for every member caused an election");
}

static void test_slow_leader_in_outage(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        cut(s, i, false);
    write_for(s, RESUME_MS);
    scenario_host(s, leader)->disk_faults.slow_us = 200 * 1000;
    write_for(s, SETTLE_MS);
    scenario_expect(s, scenario_leader(s) != leader, "the slow leader stayed");
    reconnect_all(s);
}

/* Replaces the leader, after the other members have gone without one for seconds. Returns whether
 * the successor skipped terms. */
static bool slow_failover_skips_terms(struct scenario_run *s, uint32_t leader)
{
    uint64_t term = scenario_term(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_isolate(s, i);
    if (!scenario_has_failed(s))
        sim_host_kill(scenario_host(s, leader));
    scenario_advance(s, RESUME_MS);
    scenario_unblock_all(s);
    scenario_advance(s, SETTLE_MS);
    scenario_wait_serving(s, scenario_leader_except(s, leader));
    bool has_skipped = scenario_term(s) >= term + EPOCH_SKIP_MIN;
    reconnect_all(s);
    scenario_heal(s);
    return has_skipped;
}

static void test_followers_restart_in_outage(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        cut(s, i, coin(s));
    write_for(s, RESUME_MS);
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++) {
        if (i == leader)
            continue;
        sim_host_kill(scenario_host(s, i));
        scenario_advance(s, 100);
        scenario_start_node(s, i);
        scenario_wait_serving(s, i);
    }
    scenario_advance(s, 100); /* for the read that makes a follower ready */
    scenario_expect(s, !slow_failover_skips_terms(s, leader), "a running cluster skipped terms");
}

/* The first leader dies while it still waits for the repository. */
static void test_all_restart_in_outage(struct scenario_run *s)
{
    begin(s);
    scenario_advance(s, SETTLE_MS);
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++) {
        cut(s, i, true);
        sim_host_kill(scenario_host(s, i));
    }
    scenario_advance(s, 100);
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_start_node(s, i);
    uint32_t leader = scenario_leader(s);
    scenario_advance(s, 200);
    scenario_expect(s, slow_failover_skips_terms(s, leader), "a restarted cluster reuses terms");
}

static void test_first_repository_decides(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++) {
        struct options_urls *urls = &scenario_host(s, i)->flags.backup_repositories;
        urls->texts[urls->count++] = FAKE_REPOSITORY_SECOND_URL;
    }
    uint32_t leader = begin(s);
    uint32_t with_first = scenario_other(s, leader, leader);
    uint32_t third = scenario_other(s, leader, with_first);
    cut(s, leader, false);
    cut(s, third, false);
    scenario_host(s, with_first)->is_cut_off_from_second = true;
    write_for(s, RESUME_MS);
    expect_leader_stays(s, with_first);
    reconnect(s, third); /* now it reaches both */
    write_for(s, RESUME_MS);
    expect_leader_stays(s, third);
    scenario_host(s, with_first)->is_cut_off_from_second = false;
    reconnect_all(s);
}

static void test_priority(struct scenario_run *s)
{
    enum { PREFERRED = 1, SECOND = 2 };
    scenario_host(s, PREFERRED)->flags.leader_priority = 2;
    scenario_host(s, SECOND)->flags.leader_priority = 1;
    begin(s);
    write_for(s, SETTLE_MS);
    scenario_expect(s, scenario_leader(s) == PREFERRED, "the preferred member does not lead");
    cut(s, PREFERRED, coin(s));
    write_for(s, RESUME_MS);
    expect_leader_stays(s, SECOND);
    for (uint32_t i = 0; i < node_count(s); i++)
        cut(s, i, false);
    expect_leader_stays(s, SECOND);
    reconnect_all(s);
    write_for(s, SETTLE_MS);
    scenario_expect(s, scenario_leader(s) == PREFERRED, "the preferred member did not return");
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    request->change_count = error == ETCD_OK ? 0 : request->change_count;
}

static void maintenance_begin(struct scenario_run *s, uint32_t leader, uint32_t node)
{
    static struct member_change change;
    static struct member_change_request request;
    struct sim_host *h = scenario_host(s, leader);
    write_for(s, SETTLE_MS); /* a new leader rejects changes at first */
    if (scenario_has_failed(s))
        return;
    change = (struct member_change){ .type = MEMBER_SET_MAINTENANCE,
                                     .id = scenario_host(s, node)->member_id,
                                     .is_in_maintenance = true };
    request =
        (struct member_change_request){ .changes = &change, .change_count = 1, .done = on_changed };
    struct sim_proc *before = sim_proc_enter(h->proc);
    node_change_members(sim_host_node(h), &request);
    sim_proc_enter(before);
    scenario_advance(s, 2000);
    scenario_expect(s, request.change_count == 0, "could not set maintenance mode");
}

/* A member in maintenance does not lead, even if no other member reaches the repository. */
static void test_maintenance(struct scenario_run *s)
{
    uint32_t first = begin(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        if (i != first)
            cut(s, i, false);
    maintenance_begin(s, first, first);
    expect_leader_stays(s, scenario_leader_except(s, first));
    reconnect_all(s);
}

/* ---- flushes that wait for the archive ---- */

static const struct store_state *published(struct scenario_run *s, uint32_t node)
{
    return store_published(sim_host_inspect(scenario_host(s, node))->store);
}

/* Writes for longer than a flush waits for the archive, and too often for the archive to catch up.
 * Returns the last revision. */
static int64_t overwrite(struct scenario_run *s, uint32_t leader, bool expects_archived_stores)
{
    enum { STEPS = 24, PUTS = 25 };
    int64_t revision = 0;
    for (int step = 0; step < STEPS && !scenario_has_failed(s); step++) {
        for (int i = 0; i < PUTS; i++) {
            revision = scenario_put(s, leader, "key", "value");
            scenario_advance(s, STEP_MS);
        }
        if (!expects_archived_stores || scenario_has_failed(s))
            continue;
        int64_t archived = fake_repository_restore(s->sim).revision;
        for (uint32_t i = 0; i < node_count(s); i++)
            scenario_expect(s, published(s, i)->revision <= archived,
                            "node %u has flushed changes that the archive lacks", i);
    }
    return revision;
}

/* Each compaction takes dozens of jobs. They must not wait for the archive, or the stores would
 * grow for as long as the writes continue, and so they must not flush anything. */
static void test_compaction_keeps_up(struct scenario_run *s)
{
    enum { COMPACTIONS = 3 };
    s->sim->options.segment_bytes = 4 << 20; /* a journal that is half full forces a flush */
    for (uint32_t i = 0; i < node_count(s); i++) {
        scenario_host(s, i)->compact_rows_max = 20;
        scenario_host(s, i)->memtable_bytes_max = 1 << 20; /* a full one would end the wait */
    }
    uint32_t leader = begin(s);
    int64_t previous = 0;
    int64_t revision = overwrite(s, leader, false);
    for (int round = 0; round < COMPACTIONS; round++) {
        scenario_await(s, scenario_begin_compact(s, leader, revision, false));
        int64_t next = overwrite(s, leader, true);
        for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++)
            scenario_expect(s, published(s, i)->compacted_revision >= previous,
                            "node %u has compacted only up to revision %lld of %lld", i,
                            (long long)published(s, i)->compacted_revision, (long long)previous);
        previous = revision;
        revision = next;
    }
}

/* ---- shutdown ---- */

static void stop(struct scenario_run *s, uint32_t node)
{
    if (!scenario_has_failed(s))
        sim_host_terminate(scenario_host(s, node));
}

static void wait_stopped(struct scenario_run *s, uint32_t node, uint32_t within_ms)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && sim_host_node(scenario_host(s, node)); ms++) {
        scenario_expect(s, ms < within_ms, "node %u did not stop within %u ms", node, within_ms);
        scenario_advance(s, 1);
    }
}

static void expect_restorable(struct scenario_run *s, int64_t revision)
{
    if (scenario_has_failed(s))
        return;
    struct fake_repository_restored r = fake_repository_restore(s->sim);
    scenario_expect(s, r.is_ok && r.revision >= revision,
                    "revision %lld was acknowledged, but the archive ends at %lld: %s",
                    (long long)revision, (long long)r.revision, r.messages);
}

enum { PROMPT_MS = 4000 }; /* below --backup-shutdown-timeout */

/* Stops the members in a random order, up to apart_ms apart, while clients write to all of them.
 * Returns the highest acknowledged revision. */
static int64_t stop_all(struct scenario_run *s, uint32_t apart_ms)
{
    static struct scenario_op *ops[SCENARIO_CALLS_MAX];
    size_t count = 0;
    uint32_t first = (uint32_t)prng_below(&s->rng, node_count(s));
    int64_t revision = scenario_put(s, first, "key", "value");
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++) {
        uint64_t pause_ms = prng_below(&s->rng, apart_ms + 1);
        for (uint64_t ms = 0; ms <= pause_ms; ms += 20) {
            uint32_t running = i + (uint32_t)prng_below(&s->rng, node_count(s) - i);
            ops[count++] = scenario_begin_put(s, (first + running) % node_count(s), "key", "value");
            scenario_advance(s, apart_ms > 0 ? 20 : 0);
        }
        stop(s, (first + i) % node_count(s));
    }
    for (uint32_t i = 0; i < node_count(s); i++)
        wait_stopped(s, i, PROMPT_MS);
    for (size_t i = 0; i < count && !scenario_has_failed(s); i++) {
        const struct scenario_response *response = scenario_await(s, ops[i]);
        if (response->is_ok && response->revision > revision)
            revision = response->revision;
    }
    return revision;
}

static void test_stop_at_once(struct scenario_run *s)
{
    begin(s);
    expect_restorable(s, stop_all(s, 0));
}

static void test_stop_in_turn(struct scenario_run *s)
{
    begin(s);
    expect_restorable(s, stop_all(s, coin(s) ? 100 : 2000));
}

/* Nothing can be restored before the first base backup is complete. */
static void test_stop_new_cluster(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    expect_restorable(s, stop_all(s, 0));
}

/* The last member has no quorum, so it will never be the leader. */
static void test_stop_without_leader(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    uint32_t last = scenario_other(s, leader, leader);
    scenario_put(s, last, "key", "archived, but perhaps not according to the slot");
    scenario_advance(s, 1000 + prng_below(&s->rng, 5));
    int64_t revision = scenario_put(s, last, "key", "not archived");
    for (uint32_t i = 0; i < node_count(s) && !scenario_has_failed(s); i++)
        if (i != last)
            sim_host_kill(scenario_host(s, i));
    stop(s, last);
    wait_stopped(s, last, PROMPT_MS);
    expect_restorable(s, revision);
    /* The next leader continues after the segment that the follower wrote. */
    scenario_advance(s, 100);
    scenario_heal(s);
    scenario_reconnect(s);
    revision = scenario_put(s, last, "key", "after the restart");
    scenario_advance(s, 10 * STEP_MS); /* a follower may apply it before the leader does */
    wait_archived(s, TIMEOUT_MS);
    expect_restorable(s, revision);
    scenario_expect(s, fake_repository_timelines(s->sim->fake_repository) == 1,
                    "a new timeline was started");
}

static void test_stop_with_leader_cut_off(struct scenario_run *s)
{
    uint32_t leader = begin(s);
    cut(s, leader, coin(s));
    int64_t revision = scenario_put(s, scenario_other(s, leader, leader), "key", "value");
    for (uint32_t i = 0; i < node_count(s); i++)
        stop(s, i);
    for (uint32_t i = 0; i < node_count(s); i++)
        wait_stopped(s, i, TIMEOUT_MS);
    expect_restorable(s, revision);
    reconnect_all(s);
}

static void test_stop_in_time(struct scenario_run *s)
{
    enum { CLOSE_MS = 1500 }; /* mostly for a leadership transfer that finds no target */
    uint32_t leader = begin(s);
    bool hangs = coin(s);
    for (uint32_t i = 0; i < node_count(s); i++)
        cut(s, i, hangs);
    scenario_put(s, leader, "key", "value");
    for (uint32_t i = 0; i < node_count(s); i++)
        stop(s, i);
    scenario_advance(s, scenario_host(s, leader)->flags.backup_shutdown_timeout_ms + CLOSE_MS);
    for (uint32_t i = 0; i < node_count(s); i++)
        wait_stopped(s, i, 0);
    reconnect_all(s);
}

/* ---- expiry rules ---- */

/* The second time, the next leader has never read the record. */
static void test_records_expire(struct scenario_run *s)
{
    static const char *const records[] = { "/timelines/00000001", "/timelines/00000002" };
    struct fake_repository *v = s->sim->fake_repository;
    uint32_t leader = begin(s);
    write_for(s, SETTLE_MS);
    for (int round = 0; round < 2 && !scenario_has_failed(s); round++) {
        if (round == 1)
            sim_host_kill(scenario_host(s, leader));
        fake_repository_expire(v);
        scenario_advance(s, SETTLE_MS);
        int64_t revision = scenario_put(s, scenario_leader(s), "key", "after");
        wait_archived(s, TIMEOUT_MS);
        scenario_expect(s, fake_repository_name(v, records[round], 0).text[0] != '\0',
                        "%s is missing", records[round]);
        expect_restorable(s, revision);
    }
    scenario_heal(s);
}

/* The first scan of the timeline overlaps the upload. */
static void test_first_base(struct scenario_run *s)
{
    fake_repository_traits_set(s->sim->fake_repository,
                               (struct fake_repository_traits){ .request_us = 1000 });
    begin(s);
    scenario_advance(s, SETTLE_MS);
    const struct archives *archives = daemon_monitor(scenario_host(s, 0)->daemon)->archive;
    scenario_expect(s, archives_status(archives).counters.bases == 1, "it was taken again");
}

/* ---- failed verifications ---- */

static void on_problem(void *owner, const char *text)
{
    sim_trace_line(owner, "verify: %s", text);
}

/* Runs `backup verify`, or `backup check` if `days` is 0, on a machine whose clock is far ahead. */
static void verify(struct scenario_run *s, uint32_t days)
{
    struct repository *r = fake_repository_operator_open(s->sim->fake_repository);
    struct catalog c;
    struct damage_check check;
    struct damage_record record;
    struct verify_result result;
    struct error error;
    const struct verify_options options = { .catalog = &c,
                                            .worker_pool = { fake_repository_loop_open(), &r, 1 },
                                            .sample.days = days,
                                            .damage = &check,
                                            .problem = on_problem,
                                            .owner = s->sim };
    ASSERT(catalog_open(&c, r, "", "", &error) && catalog_extend(&c, CATALOG_ALL));
    damage_check_begin(&check, r, c.timeline.id.cluster_id, timeline_number(&c.timeline.id),
                       2 * SIM_WALL_START_MS);
    ASSERT(verify_run(&options, &result, &error));
    ASSERT(damage_check_end(&check, r, &record) == REPOSITORY_OK);
    catalog_done(&c);
    loop_close(options.worker_pool.loop);
    repository_close(r);
}

static struct archive_status leader_status(struct scenario_run *s)
{
    struct sim_host *leader = scenario_host(s, scenario_leader(s));
    return scenario_has_failed(s) ? (struct archive_status){ 0 }
                                  : archives_status(daemon_monitor(leader->daemon)->archive);
}

/* Returns the leader, which takes no regular base backups in the time of these scenarios. */
static uint32_t begin_without_bases(struct scenario_run *s)
{
    for (uint32_t i = 0; i < node_count(s); i++)
        scenario_host(s, i)->flags.backup_base_interval_ms = 24 * 3600 * 1000;
    return begin(s);
}

static void base_damage(struct scenario_run *s)
{
    struct fake_repository *v = s->sim->fake_repository;
    fake_repository_flip(v, fake_repository_name(v, "/rows-", 0).text, 200);
}

static void test_verification_fails(struct scenario_run *s)
{
    enum { NOTICE_MS = ARCHIVE_SCAN_MS + 5000 };
    struct fake_repository *v = s->sim->fake_repository;
    uint32_t leader = begin_without_bases(s);
    size_t bases = fake_repository_bases(v);
    if (scenario_has_failed(s))
        return;
    base_damage(s);
    verify(s, 1);
    verify(s, 0);
    if (coin(s)) {
        scenario_advance(s, prng_below(&s->rng, NOTICE_MS));
        sim_host_kill(scenario_host(s, leader));
        scenario_leader_except(s, leader);
        scenario_heal(s);
    }
    scenario_advance(s, 4 * NOTICE_MS);
    scenario_expect(s, fake_repository_bases(v) == bases + 1, "the leader took %zu base backups",
                    fake_repository_bases(v) - bases);
    scenario_expect(s, leader_status(s).failed_verification_age_ms > 0,
                    "the failure was resolved without a verification");
    verify(s, 1);
    scenario_advance(s, NOTICE_MS);
    const struct archive_status status = leader_status(s);
    scenario_expect(s, status.failed_verification_age_ms == 0 && status.damage_age_ms > 0,
                    "only the damage to the old base backup should remain");
}

/* Each new base backup is damaged in turn, after a verification that it has passed. */
static void test_verification_keeps_failing(struct scenario_run *s)
{
    enum { MINUTES = 20, ROUND_MS = 10000 };
    struct fake_repository *v = s->sim->fake_repository;
    begin_without_bases(s);
    size_t first = fake_repository_bases(v), damaged = 0;
    for (uint32_t ms = 0; ms < MINUTES * 60000 && !scenario_has_failed(s); ms += ROUND_MS) {
        if (damaged < fake_repository_bases(v)) {
            damaged = fake_repository_bases(v);
            verify(s, 1);
            scenario_advance(s, coin(s) ? ARCHIVE_SCAN_MS : 0);
            base_damage(s);
            verify(s, 1);
        }
        scenario_advance(s, ROUND_MS);
    }
    size_t repairs = fake_repository_bases(v) - first;
    scenario_expect(s, repairs == 4, "%zu base backups, after waits of 1, 2, 4 and 8 minutes",
                    repairs);
}

static void expect_verdict(struct scenario_run *s, enum probe_verdict verdict)
{
    enum { RECALLED_MS = 65000 };
    scenario_advance(s, RECALLED_MS);
    const struct sim_host *leader = scenario_host(s, scenario_leader(s));
    if (scenario_has_failed(s))
        return;
    enum probe_verdict found = daemon_monitor(leader->daemon)->prober->targets[0].verdict;
    scenario_expect(s, found == verdict, "the leader's verdict is %d, not %d", found, verdict);
}

static void test_racy(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_traits_set(repository, (struct fake_repository_traits){ .is_racy = true });
    uint32_t leader = begin(s);
    expect_verdict(s, PROBE_FAULTY);
    fake_repository_traits_set(repository, (struct fake_repository_traits){ .is_racy = false });
    scenario_isolate(s, leader);
    scenario_leader_except(s, leader);
    scenario_heal(s);
    expect_verdict(s, PROBE_FAULTY);
    if (!scenario_has_failed(s))
        fake_repository_remove(repository, PROBE_FAULT_NAME);
    expect_verdict(s, PROBE_PASSED);
}

const struct scenario scenarios_of_archiving[] = {
    { "records-expire", "archiving continues after the timeline records have expired",
      test_records_expire, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "leader-cut-off", "archiving moves to a member that can reach the repository",
      test_leader_cut_off, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "outage-for-all", "an outage for every member causes no election", test_outage, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "outage-slow-leader", "but a slow leader still gives way", test_slow_leader_in_outage,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "outage-followers-restart", "a member that rejoined a running cluster skips no terms",
      test_followers_restart_in_outage, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "outage-all-restart", "but one that has only followed a suspended leader does",
      test_all_restart_in_outage, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "short-terms", "archiving keeps up while leaders change more than once a second",
      test_short_terms, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "first-repository", "leadership follows the first repository, and then the second",
      test_first_repository_decides, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "priority-cut-off", "a preferred member leads only while it can reach the repository",
      test_priority, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "maintenance-cut-off", "archiving does not move to a member in maintenance", test_maintenance,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "compaction-keeps-up", "waiting for the archive does not starve compaction",
      test_compaction_keeps_up, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-at-once", "members that stop together archive every write", test_stop_at_once,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-in-turn", "members that stop one by one archive every write", test_stop_in_turn,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-five", "the same with five members", test_stop_in_turn, .nodes = 5,
      .backup = ARCHIVE_ONLY },
    { "stop-single", "the same with one member", test_stop_at_once, .nodes = 1,
      .backup = ARCHIVE_ONLY },
    { "stop-new-cluster", "a new cluster completes its base backup before it stops",
      test_stop_new_cluster, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-without-leader", "a follower without a quorum archives its writes before it stops",
      test_stop_without_leader, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-leader-cut-off", "at shutdown, followers archive what the leader cannot",
      test_stop_with_leader_cut_off, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-in-time", "an unreachable repository delays a shutdown only up to the limit",
      test_stop_in_time, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "first-base-backup", "a new cluster does not mistake its first base backup for a lost one",
      test_first_base, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "verification-fails", "any leader takes one new base backup, and reports the failure",
      test_verification_fails, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "verification-keeps-failing", "it waits longer before each further one",
      test_verification_keeps_failing, .nodes = 1, .backup = ARCHIVE_ONLY },
    { "archive-racy", "a faulty repository takes backups, and stays faulty until it is cleared",
      test_racy, .nodes = 3, .backup = ARCHIVE_ONLY },
    { 0 },
};

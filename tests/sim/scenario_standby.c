/* Timelines and promotions: exactly one cluster results, and it has all the data. */
#include "operations.pb-c.h"
#include "server/archiver/archives.h"
#include "server/node/inspect.h"
#include "tests/sim/directory.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum { FIRST_TERM = 1000000, TIMEOUT_MS = 60000 };

/* Makes a member a standby or, with a plan, a promoted one. */
static void role_set(struct scenario_run *s, uint32_t node, const struct promotion_plan *plan)
{
    if (!scenario_has_failed(s))
        data_directory_forge(scenario_host(s, node), plan ? STATE_PROMOTED : STATE_STANDBY, plan);
}

static bool is_member(struct scenario_run *s, uint32_t node, uint32_t members)
{
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, node));
    return w && w->membership->member_count == members &&
           membership_by_id(w->membership, w->member_id) != NULL && w->status.term >= FIRST_TERM;
}

static void wait_members(struct scenario_run *s, uint32_t count)
{
    for (uint32_t ms = 0; !scenario_has_failed(s); ms += 10) {
        uint32_t members = 0;
        for (uint32_t i = 0; i < count; i++)
            members += is_member(s, i, count);
        if (members == count)
            return;
        scenario_expect(s, ms < TIMEOUT_MS, "%u of %u are members of the new cluster", members,
                        count);
        scenario_advance(s, 10);
    }
}

static void wait_archived(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !fake_repository_is_caught_up(s->sim);
         ms += 100) {
        scenario_expect(s, ms < TIMEOUT_MS, "the archive did not catch up");
        scenario_advance(s, 100);
    }
}

/* The cluster is lost, and its data is reused for three standbys. Two are promoted independently at
 * the same time. The third is down, and learns of the promotion from the archive. */
static void test_two_are_promoted(struct scenario_run *s)
{
    const struct promotion_plan initial_member = { .first_term = FIRST_TERM, .bumps = true };
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    int64_t before = scenario_put(s, scenario_leader(s), "key", "before");
    wait_archived(s);
    uint32_t late = (uint32_t)prng_below(&s->rng, 3);
    for (uint32_t i = 0; i < 3; i++)
        role_set(s, i, i == late ? NULL : &initial_member);
    for (uint32_t i = 0; i < 3 && !scenario_has_failed(s); i++)
        sim_host_kill(scenario_host(s, i));
    scenario_advance(s, 100);
    for (uint32_t i = 0; i < 3; i++)
        if (i != late && !scenario_has_failed(s) && !scenario_host(s, i)->proc)
            scenario_start_node(s, i);
    scenario_advance(s, prng_below(&s->rng, 5000));
    if (!scenario_has_failed(s) && !scenario_host(s, late)->proc)
        scenario_start_node(s, late);
    wait_members(s, 3);
    scenario_heal(s);
    scenario_reconnect(s);
    struct scenario_response response = scenario_get(s, late, "key");
    scenario_expect(s, strcmp(response.value, "before") == 0, "the new cluster lost a write");
    scenario_expect(s, response.revision > before + 999999999, "revisions could be reused");
    scenario_put(s, late, "key", "after");
}

/* The leader has signed a new timeline record, but cannot store it. Then the reason for the new
 * timeline disappears. */
static void test_record_is_not_stored(struct scenario_run *s)
{
    struct fake_repository *fake_repository = s->sim->fake_repository;
    fake_repository_heal(fake_repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    wait_archived(s);
    size_t objects = fake_repository_objects(fake_repository);
    fake_repository_plant_segments(s->sim);
    size_t planted = fake_repository_objects(fake_repository) - objects;
    fake_repository_trap(fake_repository, FAKE_REPOSITORY_TAKEN, "/timeline");
    scenario_put(s, scenario_leader(s), "key", "after");
    for (uint32_t ms = 0; !scenario_has_failed(s) && fake_repository_trapped(fake_repository) == 0;
         ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "no new timeline was started");
        scenario_advance(s, 1);
    }
    for (size_t i = 0; i < planted; i++)
        fake_repository_remove(fake_repository,
                               fake_repository_name(fake_repository, "/log/", 0).text);
    fake_repository_trap(fake_repository, FAKE_REPOSITORY_HEALTHY, "");
    wait_archived(s);
    scenario_expect(s, fake_repository_timelines(fake_repository) == 2,
                    "the leader returned to the old timeline");
}

/* A member that may also become a standby is forced into a new cluster, and starts a new timeline.
 * It dies before its state records that, and must not mistake the timeline for another
 * cluster's. */
static void test_own_timeline(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, 0, "key", "before"); /* a client of another member could not reconnect */
    wait_archived(s);
    for (uint32_t i = 0; i < 3 && !scenario_has_failed(s); i++)
        sim_host_kill(scenario_host(s, i));
    for (uint32_t i = 1; i < 3; i++)
        sim_host_retire(scenario_host(s, i));
    scenario_advance(s, 100);
    scenario_host(s, 0)->flags.force_new_cluster = true;
    scenario_start_node(s, 0);
    for (uint32_t n = 0;
         !scenario_has_failed(s) && fake_repository_timelines(s->sim->fake_repository) == 1; n++) {
        scenario_expect(s, n < TIMEOUT_MS * 10, "no new timeline was started");
        scenario_advance_us(s, 100);
    }
    sim_host_kill(scenario_host(s, 0));
    scenario_advance(s, 100);
    scenario_start_node(s, 0);
    scenario_wait_serving(s, 0);
    scenario_advance(s, TIMEOUT_MS + 10000); /* long enough to poll for other clusters */
    scenario_reconnect(s);
    scenario_put(s, 0, "key", "after");
}

/* A leader starts the archive's timeline, and is then partitioned from its peers but not from the
 * archive. The next leader starts another timeline. Readers must find that one, even if the
 * abandoned timeline's name sorts later. */
static void test_timeline_is_left(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_host(s, i)->clock_offset_ms = (int64_t)prng_below(&s->rng, 3) * 3600000;
        sim_host_start_later(scenario_host(s, i), 0);
    }
    for (uint32_t n = 0;
         !scenario_has_failed(s) && fake_repository_timelines(s->sim->fake_repository) == 0; n++) {
        scenario_expect(s, n < TIMEOUT_MS * 10, "no timeline was started");
        scenario_advance_us(s, 100);
    }
    uint32_t left = scenario_leader(s);
    scenario_isolate(s, left);
    scenario_put(s, scenario_leader_except(s, left), "key", "value");
    scenario_heal(s);
    wait_archived(s);
    if (!scenario_has_failed(s))
        fake_repository_check(s->sim);
}

/* The archive loses segments whose entries the members have already discarded. One new base backup
 * must close the gap. More must not follow every minute, even though there are no writes. */
static void test_gap_while_idle(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "value");
    wait_archived(s);
    uint64_t puts = fake_repository_puts(s->sim->fake_repository);
    scenario_write_bulk(s, scenario_leader(s));
    wait_archived(s);
    fake_repository_lose(s->sim->fake_repository, puts);
    for (uint32_t ms = 0;
         !scenario_has_failed(s) && fake_repository_bases(s->sim->fake_repository) == 1;
         ms += 100) {
        scenario_expect(s, ms < 2 * TIMEOUT_MS, "the loss was not detected");
        scenario_advance(s, 100);
    }
    scenario_advance(s, TIMEOUT_MS / 2);
    size_t bases = fake_repository_bases(s->sim->fake_repository);
    scenario_advance(s, 5 * TIMEOUT_MS);
    scenario_expect(s, fake_repository_bases(s->sim->fake_repository) == bases,
                    "%zu more base backups were taken",
                    fake_repository_bases(s->sim->fake_repository) - bases);
}

/* The log is trimmed during an outage, and the leader dies after it has resumed archiving, but
 * before its base backup is complete. The next leader must not settle for the one before the gap.
 */
static void test_gap_and_leader_change(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_heal(repository);
    for (uint32_t i = 0; i < 3; i++)
        scenario_host(s, i)->log_archive_bytes_max = 64 << 10;
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "before");
    wait_archived(s);
    fake_repository_trap(repository, FAKE_REPOSITORY_DOWN, ".seg");
    scenario_write_bulk(s, leader);
    fake_repository_trap(repository, FAKE_REPOSITORY_FILTERED, "/manifest");
    scenario_advance(s, 10000);
    const uint64_t index = fake_repository_index(s->sim);
    for (uint32_t ms = 0; !scenario_has_failed(s) && (fake_repository_has_base(s->sim) ||
                                                      fake_repository_index(s->sim) == index);
         ms += 100) {
        scenario_expect(s, ms < TIMEOUT_MS, "archiving did not resume after a gap");
        scenario_put(s, leader, "key", "after");
        scenario_advance(s, 100);
    }
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, leader));
    fake_repository_trap(repository, FAKE_REPOSITORY_HEALTHY, "");
    scenario_advance(s, TIMEOUT_MS / 2);
    scenario_expect(s, fake_repository_bases(repository) > 1, "no base backup closed the gap");
}

/* The repository loses its newest segment, and the leader dies after one more write, before its
 * next scan. A segment after the gap would make the archive look complete to the next leader. */
static void test_loss_and_leader_change(struct scenario_run *s)
{
    enum { SHIP_MS = 5000 }; /* several segments, but much less than the time between scans */
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_heal(repository);
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "before");
    wait_archived(s);
    scenario_put(s, leader, "key", "lost");
    wait_archived(s);
    if (scenario_has_failed(s))
        return;
    fake_repository_remove(repository, fake_repository_name(repository, "/log/", 0).text);
    scenario_put(s, leader, "key", "after the loss");
    scenario_advance(s, SHIP_MS);
    if (scenario_has_failed(s))
        return;
    sim_host_kill(scenario_host(s, leader));
    int64_t revision = scenario_put(s, scenario_leader_except(s, leader), "key", "last");
    wait_archived(s);
    if (scenario_has_failed(s))
        return;
    struct fake_repository_restored r = fake_repository_restore(s->sim);
    scenario_expect(s, r.is_ok && r.revision == revision, "the archive has a gap: %s", r.messages);
}

/* A segment whose upload got no response counts like any other. Otherwise the next scan would find
 * the expected number of segments although one has been lost. */
static void test_loss_after_lost_response(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_heal(repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "value");
    scenario_advance(s, TIMEOUT_MS + 5000); /* a leader's first scan checks more than the count */
    fake_repository_trap(repository, FAKE_REPOSITORY_NO_RESPONSE, ".seg");
    scenario_put(s, scenario_leader(s), "key", "value");
    while (!scenario_has_failed(s) && fake_repository_trapped(repository) == 0)
        scenario_advance(s, 10);
    for (int i = 0; i < 4; i++) { /* the first one makes the retried segment differ */
        scenario_put(s, scenario_leader(s), "key", "value");
        wait_archived(s);
    }
    if (scenario_has_failed(s))
        return;
    fake_repository_remove(repository, fake_repository_name(repository, "/log/", 1).text);
    scenario_advance(s, 3 * TIMEOUT_MS / 2);
    scenario_expect(s, fake_repository_bases(repository) == 2, "the loss was not detected");
}

/* The leader restarts the log on a new timeline, but cannot commit the slot update that says so.
 * The next leader would know nothing of segments that were shipped meanwhile. */
static void test_slot_before_segments(struct scenario_run *s)
{
    enum { STALL_MS = 5000 };
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_heal(repository);
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "before");
    wait_archived(s);
    fake_repository_plant_segments(s->sim);
    const struct object_path last = fake_repository_name(repository, "/log/", 0);
    scenario_put(s, leader, "key", "after");
    for (uint32_t i = 0; i < 3; i++)
        if (i != leader)
            scenario_stall_disk(s, i, STALL_MS);
    scenario_advance(s, STALL_MS - 100);
    scenario_expect(s, fake_repository_timelines(repository) == 2, "no new timeline was started");
    scenario_expect(s, strcmp(fake_repository_name(repository, "/log/", 0).text, last.text) == 0,
                    "a segment was shipped before the slot was updated");
    wait_archived(s);
}

static uint64_t gaps_of(struct scenario_run *s, uint32_t node)
{
    return archives_status(daemon_monitor(scenario_host(s, node)->daemon)->archive).counters.gaps;
}

/* The same after a gap. A write commits while the base backup's snapshot is being taken, so there
 * is an entry to ship when the followers stall. With a few seeds the snapshot needs no flush, and
 * the slot is updated before they stall. */
static void test_slot_after_gap(struct scenario_run *s)
{
    enum { EXPORT_MS = 500, STALL_MS = 3000 };
    struct fake_repository *repository = s->sim->fake_repository;
    fake_repository_heal(repository);
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    scenario_put(s, leader, "key", "before");
    wait_archived(s);
    uint64_t puts = fake_repository_puts(repository);
    scenario_write_bulk(s, leader);
    wait_archived(s);
    fake_repository_lose(repository, puts);
    const struct object_path last = fake_repository_name(repository, "/log/", 0);
    scenario_put(s, leader, "key", "after the loss");
    for (uint32_t ms = 0; !scenario_has_failed(s) && fake_repository_bases(repository) == 1; ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the loss was not detected");
        scenario_advance(s, 1);
    }
    scenario_advance(s, EXPORT_MS); /* the trimmed entries are due a second after the scan */
    scenario_put(s, leader, "key", "in the base backup");
    const uint64_t slot_index = fake_repository_index(s->sim);
    scenario_host(s, leader)->disk_faults.slow_us = EXPORT_MS * 1000;
    for (uint32_t ms = 0; !scenario_has_failed(s) && gaps_of(s, leader) == 0; ms++) {
        scenario_expect(s, ms < TIMEOUT_MS, "the gap was not detected");
        scenario_advance(s, 1);
    }
    scenario_advance(s, 10); /* the flush has been queued, and stays slow */
    scenario_host(s, leader)->disk_faults.slow_us = 0;
    scenario_put(s, leader, "key", "after the base backup");
    for (uint32_t i = 0; i < 3; i++)
        if (i != leader)
            scenario_stall_disk(s, i, STALL_MS);
    scenario_advance(s, STALL_MS - 100);
    scenario_expect(s,
                    fake_repository_index(s->sim) > slot_index ||
                        strcmp(fake_repository_name(repository, "/log/", 0).text, last.text) == 0,
                    "a segment was shipped before the slot was updated");
    scenario_advance(s, STALL_MS);
    scenario_expect(s, strcmp(fake_repository_name(repository, "/log/", 0).text, last.text) != 0,
                    "archiving did not resume");
}

/* ---- several groups ---- */

/* Promotes the standby, unless it already follows a promoted cluster. */
static void promote(struct scenario_run *s, uint32_t node)
{
    Holdfastpb__StandbyRequest request = HOLDFASTPB__STANDBY_REQUEST__INIT;
    const struct node_debug_state *w = sim_host_inspect(scenario_host(s, node));
    if (!w || w->status.term >= FIRST_TERM) /* the request would supersede the winner */
        return;
    request.promotes = true;
    scenario_begin(s, node, "/holdfastpb.Operations/Standby", &request.base);
}

/* Waits until one standby has become a cluster, and returns it. */
static uint32_t wait_for_one(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s); ms += 10) {
        for (uint32_t i = 0; i < 3; i++)
            if (is_member(s, i, 1))
                return i;
        scenario_expect(s, ms < TIMEOUT_MS, "no standby was promoted");
        scenario_advance(s, 10);
    }
    return 0;
}

/* The cluster is lost, and its data is reused for three standbys in separate groups that do not
 * know of each other. All are promoted within seconds. */
static void test_three_groups(struct scenario_run *s)
{
    static const char *const groups[] = { "n1=http://10.0.0.1:2380", "n2=http://10.0.0.2:2380",
                                          "n3=http://10.0.0.3:2380" };
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    scenario_put(s, scenario_leader(s), "key", "before");
    wait_archived(s);
    for (uint32_t i = 0; i < 3; i++)
        role_set(s, i, NULL);
    for (uint32_t i = 0; i < 3 && !scenario_has_failed(s); i++) {
        sim_host_kill(scenario_host(s, i));
        scenario_host(s, i)->flags.initial_cluster = groups[i];
    }
    scenario_advance(s, 100);
    for (uint32_t i = 0; i < 3; i++)
        scenario_start_node(s, i);
    scenario_advance(s, 2000);
    scenario_reconnect(s);
    for (uint32_t i = 0; i < 3; i++) {
        promote(s, i);
        scenario_advance(s, prng_below(&s->rng, 3) * prng_below(&s->rng, 3000));
    }
    uint32_t winner = wait_for_one(s);
    scenario_advance(s, 30000);
    scenario_reconnect(s);
    scenario_put(s, winner, "key", "after");
    scenario_advance(s, 30000);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_expect(s, i == winner || !is_member(s, i, 1), "two clusters accept writes");
        scenario_expect(s, strcmp(scenario_get_serializable(s, i, "key").value, "after") == 0,
                        "%s does not follow the promoted cluster", scenario_host(s, i)->name);
    }
    scenario_expect(
        s, scenario_has_failed(s) || fake_repository_timelines(s->sim->fake_repository) == 2,
        "a second promotion superseded the first");
}

/* A member that shuts down while the archive is caught up flushes everything, so its next start
 * need not replay the log. */
static void test_stop(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t node = scenario_other(s, leader, leader);
    scenario_put(s, leader, "key", "value");
    wait_archived(s);
    scenario_advance(s, 1000); /* let the followers learn of it */
    scenario_restart_flushed(s, node);
}

const struct scenario scenarios_of_standbys[] = {
    { "timeline-abandoned", "a restore uses the timeline in which the log continues",
      test_timeline_is_left, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "timeline-record-not-stored", "a leader does not return to a timeline that it has left",
      test_record_is_not_stored, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "gap-while-idle", "one base backup closes a gap in the archive", test_gap_while_idle,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "gap-and-leader-change", "the next leader takes the base backup that closes a gap",
      test_gap_and_leader_change, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "loss-and-leader-change", "no upload hides a lost segment from the next leader",
      test_loss_and_leader_change, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "loss-after-a-lost-response", "an upload without a response does not hide a lost segment",
      test_loss_after_lost_response, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "slot-before-segments", "a restarted log is shipped only once the slot records its start",
      test_slot_before_segments, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "slot-after-a-gap", "the same when the log restarts after a gap", test_slot_after_gap,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "own-timeline-after-a-crash",
      "a member does not mistake its own timeline for another cluster's", test_own_timeline,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "stop-with-an-archive", "the final flush includes everything that is archived", test_stop,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "three-groups-promoted", "one of three promotions wins, and the other groups follow it",
      test_three_groups, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "two-standbys-promoted", "two promoted standbys form one cluster, which the third joins",
      test_two_are_promoted, .nodes = 3, .backup = ARCHIVE_ONLY },
    { 0 },
};

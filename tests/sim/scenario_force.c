/* --force-new-cluster on a member that lacks entries which the archive has.
 *
 * The checker fails any run in which the new cluster forks before the last applied entry, unless
 * the scenario allows that. */
#include <inttypes.h>

#include "rpc.pb-c.h"
#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/directory.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/scenario.h"

enum { TIMEOUT_MS = 60000 };

static void wait_archived(struct scenario_run *s)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !fake_repository_is_caught_up(s->sim);
         ms += 100) {
        scenario_expect(s, ms < TIMEOUT_MS, "the archive did not catch up");
        scenario_advance(s, 100);
    }
}

/* Starts an archived cluster, and returns a follower that has every entry. */
static uint32_t begin(struct scenario_run *s)
{
    fake_repository_heal(s->sim->fake_repository);
    scenario_start(s);
    uint32_t leader = scenario_leader(s);
    uint32_t follower = scenario_other(s, leader, leader);
    scenario_put(s, leader, "key", "first");
    wait_archived(s);
    scenario_wait_caught_up(s, follower);
    return follower;
}

/* The others write and archive without the survivor. Returns the last revision. */
static int64_t write_without(struct scenario_run *s, uint32_t survivor)
{
    uint32_t leader = scenario_leader_except(s, survivor);
    scenario_put(s, leader, "key", "second");
    wait_archived(s);
    int64_t revision = scenario_put(s, leader, "key", "last");
    wait_archived(s);
    return revision;
}

/* Stops all members, for good except for the survivor, which gets the flag. The entries that only
 * record the archive's progress are not archived. */
static void lose_quorum(struct scenario_run *s, uint32_t survivor)
{
    if (scenario_has_failed(s))
        return;
    sim_check_may_lose(s->sim, fake_repository_end(s->sim));
    for (uint32_t i = 0; i < 3; i++) {
        sim_host_kill(scenario_host(s, i));
        if (i != survivor)
            sim_host_retire(scenario_host(s, i));
    }
    scenario_unblock_all(s);
    scenario_advance(s, 100);
    scenario_host(s, survivor)->flags.force_new_cluster = true;
}

static void expect_recovered(struct scenario_run *s, uint32_t survivor, const char *value,
                             int64_t revision)
{
    scenario_wait_serving(s, survivor);
    scenario_advance(s, TIMEOUT_MS / 2); /* until the old timeline is no longer live */
    scenario_reconnect(s);
    int64_t next = scenario_put(s, survivor, "other", "after");
    struct scenario_response response = scenario_get(s, survivor, "key");
    scenario_expect(s, strcmp(response.value, value) == 0, "the key is \"%s\" instead of \"%s\"",
                    response.value, value);
    scenario_expect(s, next > revision + (int64_t)SUCCESSION_REVISION_BUMP,
                    "revision %" PRId64 " follows %" PRId64, next, revision);
}

static void test_behind(struct scenario_run *s)
{
    uint32_t survivor = begin(s);
    scenario_isolate(s, survivor);
    int64_t revision = write_without(s, survivor);
    lose_quorum(s, survivor);
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "last", revision);
}

/* The replay takes several flushes, and power failures interrupt it. */
static void test_interrupted(struct scenario_run *s)
{
    uint32_t survivor = begin(s);
    struct sim_host *h = scenario_host(s, survivor);
    scenario_isolate(s, survivor);
    scenario_write_bulk(s, scenario_leader_except(s, survivor));
    int64_t revision = write_without(s, survivor);
    uint64_t end = fake_repository_end(s->sim);
    lose_quorum(s, survivor);
    for (uint64_t part = 1; part < 4 && !scenario_has_failed(s); part++) {
        scenario_start_node(s, survivor);
        for (uint32_t n = 0; !scenario_has_failed(s); n++) {
            const struct node_debug_state *node = sim_host_inspect(h);
            if (node && node->state->applied.index >= end * part / 4)
                break;
            scenario_expect(s, n < TIMEOUT_MS * 10, "the archive was not replayed");
            scenario_advance_us(s, 100);
        }
        sim_host_cut_power(h);
        scenario_advance(s, 100);
    }
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "last", revision);
}

/* The survivor is a deposed leader, whose uncommitted entries may extend beyond the archive. */
static void test_conflict(struct scenario_run *s)
{
    begin(s);
    uint32_t survivor = scenario_leader(s);
    scenario_isolate(s, survivor);
    for (uint64_t n = 1 + 30 * prng_below(&s->rng, 2); n > 0; n--)
        scenario_begin_put(s, survivor, "key", "uncommitted");
    scenario_leader_except(s, survivor);
    if (!scenario_has_failed(s))
        sim_host_pause(scenario_host(s, survivor));
    int64_t revision = write_without(s, survivor);
    lose_quorum(s, survivor);
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "last", revision);
}

static void test_ahead(struct scenario_run *s)
{
    uint32_t survivor = begin(s);
    for (uint32_t i = 0; i < 3; i++)
        scenario_host(s, i)->is_cut_off = true;
    int64_t revision = scenario_put(s, scenario_leader(s), "key", "unarchived");
    scenario_wait_caught_up(s, survivor);
    lose_quorum(s, survivor);
    scenario_host(s, survivor)->is_cut_off = false;
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "unarchived", revision);
}

/* The archive has the survivor's own removal, followed by enough entries that it is flushed. */
static void test_removed(struct scenario_run *s)
{
    Etcdserverpb__MemberRemoveRequest removal = ETCDSERVERPB__MEMBER_REMOVE_REQUEST__INIT;
    uint32_t survivor = begin(s);
    struct sim_host *h = scenario_host(s, survivor);
    if (scenario_has_failed(s))
        return;
    removal.id = sim_host_inspect(h)->member_id;
    scenario_isolate(s, survivor);
    scenario_advance(s, 10 * SCENARIO_ELECTION_MS);
    uint32_t leader = scenario_leader_except(s, survivor);
    const char *path = "/etcdserverpb.Cluster/MemberRemove";
    scenario_expect(s, scenario_await(s, scenario_begin(s, leader, path, &removal.base))->is_ok,
                    "the member was not removed");
    scenario_write_bulk(s, leader);
    int64_t revision = write_without(s, survivor);
    lose_quorum(s, survivor);
    scenario_start_node(s, survivor);
    for (uint32_t n = 0; !scenario_has_failed(s); n++) {
        const struct node_debug_state *node = sim_host_inspect(h);
        if (node && node->state->revision >= revision)
            break;
        scenario_expect(s, n < TIMEOUT_MS * 10, "the archive was not replayed");
        scenario_advance_us(s, 100);
    }
    sim_host_kill(h);
    scenario_advance(s, 100);
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "last", revision);
}

static void test_standby(struct scenario_run *s)
{
    uint32_t survivor = begin(s);
    struct sim_host *h = scenario_host(s, survivor);
    if (scenario_has_failed(s))
        return;
    data_directory_forge(h, STATE_STANDBY, NULL);
    sim_host_kill(h);
    scenario_advance(s, 100);
    scenario_start_node(s, survivor);
    scenario_wait_serving(s, survivor);
    sim_host_pause(h);
    int64_t revision = write_without(s, survivor);
    lose_quorum(s, survivor);
    h->flags.standby_of = "";
    scenario_start_node(s, survivor);
    expect_recovered(s, survivor, "last", revision);
}

/* After a refusal, the member can still rejoin the others, without taking them to a new epoch. */
static void test_damaged(struct scenario_run *s)
{
    struct fake_repository *repository = s->sim->fake_repository;
    uint32_t survivor = begin(s);
    struct sim_host *h = scenario_host(s, survivor);
    scenario_isolate(s, survivor);
    write_without(s, survivor);
    if (scenario_has_failed(s))
        return;
    const struct object_path last = fake_repository_name(repository, "/log/", 0);
    fake_repository_flip(repository, last.text, prng_below(&s->rng, 1000));
    uint64_t term = scenario_term(s);
    sim_host_kill(h);
    scenario_advance(s, 100);
    h->flags.force_new_cluster = true;
    scenario_start_node(s, survivor);
    scenario_wait_exit(s, survivor, EXIT_CODE_USAGE);
    h->flags.force_new_cluster = false;
    h->expected_exit_code = EXIT_CODE_OK;
    scenario_heal(s);
    scenario_expect(s, scenario_term(s) < term + 100, "the refused member began an epoch");
}

/* Returns the survivor, which is stopped and lacks archived writes. */
static uint32_t begin_behind(struct scenario_run *s)
{
    uint32_t survivor = begin(s);
    scenario_isolate(s, survivor);
    write_without(s, survivor);
    lose_quorum(s, survivor);
    return survivor;
}

static void expect_waiting(struct scenario_run *s, uint32_t survivor)
{
    scenario_start_node(s, survivor);
    scenario_advance(s, 3 * TIMEOUT_MS);
    const struct node *node = sim_host_node(scenario_host(s, survivor));
    scenario_expect(s, node && node_status(node).new_cluster_due,
                    "A2: the member gave up on the archive");
}

static void test_unreachable(struct scenario_run *s)
{
    uint32_t survivor = begin_behind(s);
    scenario_host(s, survivor)->is_cut_off = true;
    expect_waiting(s, survivor);
    scenario_host(s, survivor)->is_cut_off = false;
    expect_recovered(s, survivor, "last", 0);
}

static void test_hung(struct scenario_run *s)
{
    uint32_t survivor = begin_behind(s);
    scenario_host(s, survivor)->is_repository_hung = true;
    expect_waiting(s, survivor);
    scenario_host(s, survivor)->is_repository_hung = false;
    expect_recovered(s, survivor, "last", 0);
}

static void test_slow(struct scenario_run *s)
{
    uint32_t survivor = begin_behind(s);
    struct sim_host *h = scenario_host(s, survivor);
    h->lookup_ms = 5000 + (uint32_t)prng_below(&s->rng, TIMEOUT_MS / 4);
    h->repository_call_us = (uint32_t)prng_below(&s->rng, 1000000);
    scenario_start_node(s, survivor);
    /* Observing the old timeline takes one job for each second of its heartbeat timeout. */
    scenario_advance(s, 40 * (h->lookup_ms + FAKE_REPOSITORY_DELAY_US_MAX / 1000));
    expect_recovered(s, survivor, "last", 0);
    h->lookup_ms = h->repository_call_us = 0;
}

const struct scenario scenarios_of_forcing[] = {
    { "force-behind-archive", "a forced member first replays the archive", test_behind, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "force-interrupted", "the replay resumes after a crash", test_interrupted, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "force-conflicting-tail", "the archive prevails over uncommitted entries", test_conflict,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-ahead-of-archive", "a forced member keeps what the archive lacks", test_ahead,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-removed-member", "a forced member replays its own removal", test_removed, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "force-former-standby", "a forced standby first replays the archive", test_standby,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-damaged-archive", "a forced member refuses to drop archived writes", test_damaged,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-without-repository", "a forced member waits for an unreachable repository",
      test_unreachable, .nodes = 3, .backup = ARCHIVE_ONLY },
    { "force-hung-repository", "and for one that hangs", test_hung, .nodes = 3,
      .backup = ARCHIVE_ONLY },
    { "force-slow-repository", "it uses one that is slow, or slow to resolve", test_slow,
      .nodes = 3, .backup = ARCHIVE_ONLY },
    { 0 },
};

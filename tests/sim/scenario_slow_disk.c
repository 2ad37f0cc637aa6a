/* A member applies committed entries before its own journal has them, and only its flush waits for
 * that (I3). */
#include <stdio.h>
#include <stdlib.h>

#include "server/node/inspect.h"
#include "tests/sim/check.h"
#include "tests/sim/scenario.h"
#include "tests/sim/watchers.h"

enum { SLOW_US = 200 * 1000, STALL_US = 900 * 1000 }; /* both within the election timeout */

static const struct node_debug_state *state_of(struct scenario_run *s, uint32_t node)
{
    return sim_host_inspect(scenario_host(s, node));
}

static uint64_t flushes_of(struct scenario_run *s, uint32_t node)
{
    return node_counters(sim_host_node(scenario_host(s, node))).flushes;
}

/* Starts the cluster, and returns the leader or a follower, as the seed decides. */
static uint32_t start_and_pick(struct scenario_run *s, uint64_t memtable_bytes)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_host(s, i)->memtable_bytes_max = memtable_bytes;
        scenario_host(s, i)->slices = (struct keyspace_slices)KEYSPACE_SLICES_DEFAULT;
    }
    scenario_start(s);
    scenario_put(s, 0, "key", "value");
    scenario_advance(s, SCENARIO_ELECTION_MS); /* for the entries that every start causes */
    uint32_t leader = scenario_leader(s);
    return prng_below(&s->rng, 2) == 0 ? leader : scenario_other(s, leader, leader);
}

/* ---- latency ---- */

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Sends 500 puts a second, and as many linearizable reads. Returns the worse of the two medians. */
static uint64_t median_us(struct scenario_run *s, uint32_t node)
{
    enum { COUNT = 1000, PAUSE_MS = 1 };
    static struct scenario_op *ops[2][COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        ops[0][i] = scenario_begin_put(s, node, "key", "value");
        scenario_advance(s, PAUSE_MS);
        ops[1][i] = scenario_begin_get(s, node, "key");
        scenario_advance(s, PAUSE_MS);
    }
    uint64_t worse_us = 0;
    for (size_t kind = 0; kind < 2; kind++) {
        uint64_t times[COUNT];
        for (size_t i = 0; i < COUNT; i++) {
            const struct scenario_response *response = scenario_await(s, ops[kind][i]);
            scenario_expect(s, response->is_ok, "a request failed: %s", response->text);
            times[i] = ops[kind][i]->ended_us - ops[kind][i]->began_us;
        }
        qsort(times, COUNT, sizeof times[0], compare_u64);
        worse_us = times[COUNT / 2] > worse_us ? times[COUNT / 2] : worse_us;
    }
    return worse_us;
}

static void test_latency(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 4 << 20);
    uint64_t normal_us = median_us(s, node);
    scenario_host(s, node)->disk_faults.journal_slow_us = SLOW_US;
    uint64_t slow_us = median_us(s, node);
    sim_trace_line(s->sim, "median: %lu us, with a slow disk %lu us", (unsigned long)normal_us,
                   (unsigned long)slow_us);
    scenario_expect(s, slow_us <= 2 * normal_us, "the median rose from %lu to %lu us",
                    (unsigned long)normal_us, (unsigned long)slow_us);
}

/* ---- flushes ---- */

static void put_large(struct scenario_run *s, uint32_t node, int count)
{
    static char value[4096];
    memset(value, 'v', sizeof value - 1);
    for (int i = 0; i < count; i++)
        scenario_put(s, node, "large", value);
}

/* The journal never catches up with what is applied, but flushes must go on. */
static void test_steady_load(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 16 << 10);
    if (scenario_has_failed(s))
        return;
    uint64_t flushes = flushes_of(s, node);
    scenario_host(s, node)->disk_faults.journal_slow_us = SLOW_US;
    for (int i = 0; i < 100; i++) {
        put_large(s, node, 1);
        scenario_advance(s, 20);
    }
    scenario_expect(s, flushes_of(s, node) >= flushes + 2, "flushes have starved");
}

/* The others commit more than the member's journal holds. Had it applied all of that, its flush
 * would wait for the journal, and the journal for a flush. */
static void test_full_journal(struct scenario_run *s)
{
    start_and_pick(s, 4 << 20);
    uint32_t leader = scenario_leader(s);
    uint32_t node = scenario_other(s, leader, leader);
    scenario_stall_disk(s, node, 10 * SCENARIO_ELECTION_MS);
    scenario_host(s, node)->disk_faults.is_full = prng_below(&s->rng, 2) == 0;
    put_large(s, leader, 700);
    scenario_advance(s, 9 * SCENARIO_ELECTION_MS);
    scenario_host(s, node)->disk_faults.is_full = false;
    put_large(s, leader, 700);
    scenario_heal(s);
    scenario_restart_flushed(s, node);
}

/* ---- crashes ---- */

/* Stalls the member's journal, but not its store, and has the member acknowledge enough writes to
 * make a flush due. Returns the last revision. */
static int64_t apply_early(struct scenario_run *s, uint32_t node)
{
    if (scenario_has_failed(s))
        return 0;
    uint64_t flushes = flushes_of(s, node);
    scenario_host(s, node)->disk_faults.journal_slow_us = STALL_US;
    for (int i = 0; i < 30 && !scenario_has_failed(s) && !state_of(s, node)->is_flushing; i++)
        put_large(s, node, 1);
    int64_t revision = scenario_put(s, node, "key", "early");
    scenario_advance(s, 2 * SCENARIO_HEARTBEAT_MS);
    if (scenario_has_failed(s))
        return 0;
    const struct node_debug_state *n = state_of(s, node);
    scenario_expect(s, n->state->applied.index > raft_durable_index(n->raft) && n->is_flushing,
                    "no flush is waiting for the journal");
    scenario_expect(s, flushes_of(s, node) == flushes, "a flush did not wait for the journal");
    scenario_host(s, node)->disk_faults.journal_slow_us = 0;
    return revision;
}

static void expect_early_write(struct scenario_run *s, uint32_t node, int64_t revision)
{
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_expect(s, scenario_get(s, node, "key").mod_revision == revision,
                    "an acknowledged write is lost");
}

static void on_closed(void *owner)
{
    *(bool *)owner = true;
}

/* The member restarts without entries that it had acknowledged and sent to a watcher. The watcher
 * resumes there, at a revision that the member has yet to reach again. */
static void test_power_loss(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 64 << 10);
    struct watchers *w = watchers_open_at(s->sim, node, 0);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    int64_t revision = apply_early(s, node);
    bool is_everywhere = prng_below(&s->rng, 2) == 0;
    for (uint32_t i = 0; i < s->sim->options.node_count && !scenario_has_failed(s); i++) {
        if (i == node || is_everywhere)
            sim_host_cut_power(scenario_host(s, i));
    }
    scenario_isolate(s, node);
    scenario_start_node(s, node);
    scenario_advance(s, 4 * SCENARIO_ELECTION_MS);
    if (scenario_has_failed(s))
        return;
    scenario_expect(s, state_of(s, node)->state->revision < revision, "nothing was lost");
    expect_early_write(s, node, revision);
    scenario_put(s, node, "key", "later");
    for (int i = 0; i < 3000 && !scenario_has_failed(s) && !watchers_are_caught_up(w); i++)
        scenario_advance(s, 10);
    if (!scenario_expect(s, watchers_are_caught_up(w), "the watcher is missing events"))
        return;
    bool is_closed = false;
    watchers_close(w, on_closed, &is_closed);
    while (!is_closed && !scenario_has_failed(s))
        scenario_advance(s, 10);
}

/* A spill publishes nothing, but leaves rows of its entry in the store. */
static void test_spill(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 16 << 10);
    for (int i = 0; i < 600; i++) {
        char key[128];
        snprintf(key, sizeof key, "many/%0100d", i);
        scenario_put(s, node, key, "value");
    }
    scenario_restart_flushed(s, node);
    scenario_heal(s);
    scenario_reconnect(s);
    scenario_advance(s, SCENARIO_ELECTION_MS);
    if (scenario_has_failed(s))
        return;
    uint64_t flushes = flushes_of(s, node);
    scenario_host(s, node)->disk_faults.journal_slow_us = STALL_US;
    struct scenario_op *op = scenario_begin_delete(s, node, "many/", "many0");
    scenario_advance_us(s, STALL_US * 3 / 4);
    scenario_expect(s, state_of(s, node)->is_flushing && flushes_of(s, node) == flushes,
                    "no spill is waiting for the journal");
    scenario_host(s, node)->disk_faults.journal_slow_us = 0;
    sim_host_cut_power(scenario_host(s, node));
    scenario_await(s, op);
    scenario_heal(s);
}

static void test_write_error(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 64 << 10);
    int64_t revision = apply_early(s, node);
    scenario_host(s, node)->disk_faults.write_errors_ppm = 1000000;
    scenario_wait_exit(s, node, EXIT_CODE_IO);
    scenario_host(s, node)->disk_faults.write_errors_ppm = 0;
    expect_early_write(s, node, revision);
}

static void test_shutdown(struct scenario_run *s)
{
    uint32_t node = start_and_pick(s, 64 << 10);
    apply_early(s, node);
    scenario_restart_flushed(s, node);
}

/* The random workload and its checkers, while one member after another loses what it has applied.
 */
static void test_crashes(struct scenario_run *s)
{
    scenario_start(s);
    scenario_load(s);
    for (int round = 0; round < 5 && !scenario_has_failed(s); round++) {
        struct sim_host *h =
            scenario_host(s, (uint32_t)prng_below(&s->rng, s->sim->options.node_count));
        h->disk_faults.journal_slow_us = SLOW_US;
        scenario_advance(s, 300 + prng_below(&s->rng, 1000));
        h->disk_faults.journal_slow_us = 0;
        if (!scenario_has_failed(s))
            sim_host_cut_power(h);
        scenario_heal(s);
    }
    scenario_load_end(s);
}

const struct scenario scenarios_of_slow_disks[] = {
    { "slow-disk-latency", "a disk that takes 200 ms does not delay its own member's clients",
      test_latency, .nodes = 3 },
    { "early-apply-steady-load", "flushes continue although the journal is always behind",
      test_steady_load, .nodes = 3 },
    { "early-apply-full-journal", "a full journal and a flush never wait for each other",
      test_full_journal, .nodes = 3 },
    { "early-apply-power-loss", "a member loses entries that it has applied, but no client does",
      test_power_loss, .nodes = 3 },
    { "early-apply-spill", "a spill waits for the journal", test_spill, .nodes = 3 },
    { "early-apply-write-error", "the journal write of an applied entry fails", test_write_error,
      .nodes = 3 },
    { "early-apply-shutdown", "a shutdown writes and flushes all that was applied", test_shutdown,
      .nodes = 3 },
    { "early-apply-crashes", "members with slow journals lose power under load", test_crashes,
      .nodes = 3 },
    { 0 },
};

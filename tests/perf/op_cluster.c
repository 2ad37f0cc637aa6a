/* End-to-end operations on a simulated three-member cluster without faults. Clients send 1 or 64
 * concurrent requests to one member. The counts include all three members and the simulated
 * environment, but not its checkers and disks, nor the clients' sessions and response handling. */
#include <stdio.h>
#include <string.h>

#include "server/incident/detector.h"
#include "server/node/replica/state.h"
#include "tests/perf/operations.h"
#include "tests/sim/scenario_run.h"

enum { KEYS = 1000, SETTLE_MS = 5000, STEP_LEAD_MS = 15, SINGLE_ROUNDS = 100, BATCH_ROUNDS = 40 };

#define HARNESS_FUNCTIONS                                                                \
    "sim_check_turn sim_trace sim_h2_submit sim_h2_fill sim_h2_receive notify_finished " \
    "fake_disk_write sim_check_split_brain"

static struct scenario_run scenario_run;
static uint32_t leader;
static uint32_t follower;
static struct prng rng;
static uint64_t detector_due_ms;
static uint64_t steps_before_skip; /* of the detector */

static uint64_t detector_steps(void)
{
    return node_counters(daemon_node(scenario_host(&scenario_run, leader)->daemon)).incident_steps;
}

static uint64_t now_ms(void)
{
    return io_now_ms(daemon_node(scenario_host(&scenario_run, leader)->daemon)->io);
}

static const char *key_of(uint32_t number)
{
    static char key[PERF_KEY_BYTES + 1];
    snprintf(key, sizeof key, "k%07u", number);
    return key;
}

static uint32_t key_number(void)
{
    return (uint32_t)prng_below(&rng, KEYS);
}

static struct scenario_op *put(uint32_t node, uint32_t number)
{
    char value[PERF_VALUE_BYTES + 1];
    memset(value, 'a' + (int)prng_below(&rng, 26), PERF_VALUE_BYTES);
    value[PERF_VALUE_BYTES] = '\0';
    return scenario_begin_put(&scenario_run, node, key_of(number), value);
}

static void cluster_open(void)
{
    scenario_run_open(&scenario_run, &(struct scenario_run_options){
                                         .seed = 1, .node_count = 3, .uses_defaults = true });
    scenario_run.sim->is_measured = true;
    scenario_start(&scenario_run);
    leader = scenario_leader(&scenario_run);
    follower = (leader + 1) % 3;
    rng = prng_seeded(3);
    struct scenario_op *last = NULL;
    for (uint32_t number = 0; number < KEYS; number++) {
        last = put(number % 3, number);
        if (number % PERF_BATCH == 0)
            ASSERT(scenario_await(&scenario_run, last)->is_ok);
    }
    ASSERT(scenario_await(&scenario_run, last)->is_ok);
    put(leader, 0); /* an overwrite, which reveals when the detector's steps are due */
    while (detector_steps() == 0)
        scenario_advance(&scenario_run, 1);
    detector_due_ms = now_ms() + SETTLE_MS + DETECTOR_INTERVAL_MS;
    scenario_advance(&scenario_run, SETTLE_MS); /* finishes the resulting flushes and trims */
}

static void cluster_close(void)
{
    ASSERT(detector_steps() > steps_before_skip);
    ASSERT(scenario_run_close(&scenario_run));
}

static struct scenario_op *begin_put(uint32_t node)
{
    return put(node, key_number());
}

static struct scenario_op *begin_get(uint32_t node)
{
    return scenario_begin_get(&scenario_run, node, key_of(key_number()));
}

static struct scenario_op *ops[PERF_BATCH];
static uint32_t op_count;

static void prepare(struct scenario_op *(*begin)(uint32_t node), uint32_t node, uint32_t count)
{
    for (op_count = 0; op_count < count; op_count++)
        ops[op_count] = begin(node);
}

/* All rounds together are shorter than the incident detector's interval. After as many as are
 * counted, time skips to just before the step that samples their puts. The warm-up has left
 * enough rounds for that step to fall in one of them. */
static void puts_prepare(uint32_t node, uint32_t count, uint32_t rounds)
{
    static uint32_t round;
    if (++round == rounds) {
        scenario_advance(&scenario_run, detector_due_ms - now_ms() - STEP_LEAD_MS);
        steps_before_skip = detector_steps();
    }
    prepare(begin_put, node, count);
}

static void put_1_at_leader(void)
{
    puts_prepare(leader, 1, SINGLE_ROUNDS);
}

static void put_64_at_leader(void)
{
    puts_prepare(leader, PERF_BATCH, BATCH_ROUNDS);
}

static void put_64_at_follower(void)
{
    puts_prepare(follower, PERF_BATCH, BATCH_ROUNDS);
}

static void get_64_at_leader(void)
{
    prepare(begin_get, leader, PERF_BATCH);
}

static void get_64_at_follower(void)
{
    prepare(begin_get, follower, PERF_BATCH);
}

/* Runs until every request has a response and its effects have reached all members. */
static void run(void)
{
    for (uint32_t i = 0; i < op_count; i++)
        ASSERT(scenario_await(&scenario_run, ops[i])->is_ok);
    scenario_advance(&scenario_run, 2);
}

const struct perf_operation perf_cluster_operations[] = {
    { .name = "cluster-put-1-at-leader",
      .rounds = SINGLE_ROUNDS,
      .ops_per_round = 1,
      .without = HARNESS_FUNCTIONS,
      .open = cluster_open,
      .prepare = put_1_at_leader,
      .round = run,
      .close = cluster_close },
    { .name = "cluster-put-64-at-leader",
      .rounds = BATCH_ROUNDS,
      .ops_per_round = PERF_BATCH,
      .without = HARNESS_FUNCTIONS,
      .open = cluster_open,
      .prepare = put_64_at_leader,
      .round = run,
      .close = cluster_close },
    { .name = "cluster-put-64-at-follower",
      .rounds = BATCH_ROUNDS,
      .ops_per_round = PERF_BATCH,
      .without = HARNESS_FUNCTIONS,
      .open = cluster_open,
      .prepare = put_64_at_follower,
      .round = run,
      .close = cluster_close },
    { .name = "cluster-get-64-at-leader",
      .rounds = BATCH_ROUNDS,
      .ops_per_round = PERF_BATCH,
      .without = HARNESS_FUNCTIONS,
      .open = cluster_open,
      .prepare = get_64_at_leader,
      .round = run,
      .close = cluster_close },
    { .name = "cluster-get-64-at-follower",
      .rounds = BATCH_ROUNDS,
      .ops_per_round = PERF_BATCH,
      .without = HARNESS_FUNCTIONS,
      .open = cluster_open,
      .prepare = get_64_at_follower,
      .round = run,
      .close = cluster_close },
    { 0 },
};

#include "tests/sim/scenario_run.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/node/inspect.h"
#include "tests/check/revision.h"
#include "tests/sim/check.h"
#include "tests/sim/run.h"

enum {
    STEP_US = 1000,
    TIMEOUT_MS = 30000, /* virtual time to wait for an expected event */
    START_APART_US = 200000,
    STEP_TIMEOUT_US = 10000000,
    REGION_STEP_MS = 100,
    REGION_TIMEOUT_MS = 60000,
};

/* ---- lifecycle ---- */

void scenario_run_open(struct scenario_run *s, const struct scenario_run_options *options)
{
    *s = (struct scenario_run){ 0 };
    run_scratch_enter();
    list_init(&s->ops);
    s->sim = sim_new(&(struct sim_options){
        .seed = options->seed,
        .node_count = options->node_count,
        .spare_count = options->spare_count,
        .client_host_count = 1,
        .standby_count = options->standby_count,
        .follows_members = options->follows_members,
        .must_archive = options->is_archived,
        .has_witness = options->has_witness,
        .is_traced = options->is_traced,
        .is_logged = options->is_logged,
        .uses_defaults = options->uses_defaults,
        .scratch = ".",
        .heartbeat_ms = SCENARIO_HEARTBEAT_MS,
        .election_ms = SCENARIO_ELECTION_MS,
    });
    s->rng = sim_rng(s->sim, SIM_RNG_PLAN, 0, 0);
}

void scenario_run_enter(struct scenario_run *s, struct sim *sim)
{
    *s = (struct scenario_run){ .sim = sim, .rng = sim_rng(sim, SIM_RNG_REGION, 0, 0) };
    list_init(&s->ops);
}

static void on_client_closed(void *owner)
{
    ((struct scenario_run *)owner)->clients_open--;
}

static bool clients_are_closed(struct scenario_run *s)
{
    return s->clients_open == 0;
}

static uint32_t daemon_count(const struct scenario_run *s)
{
    return s->sim->options.node_count + s->sim->options.standby_count;
}

static bool has_ended(struct scenario_run *s)
{
    for (uint32_t i = 0; i < daemon_count(s); i++) {
        if (scenario_host(s, i)->proc)
            return false;
    }
    return true;
}

static void wait_until(struct scenario_run *s, bool (*condition)(struct scenario_run *s),
                       const char *what);

static void calls_end(struct scenario_run *s)
{
    struct list *node;
    for (size_t i = 0; i < SIM_DAEMONS_MAX; i++) {
        if (s->clients[i] && !scenario_has_failed(s))
            sim_client_close(s->clients[i], on_client_closed, s);
    }
    wait_until(s, clients_are_closed, "the clients did not close");
    while (!scenario_has_failed(s) && (node = list_pop_front(&s->ops)) != NULL) {
        struct scenario_op *op = LIST_ENTRY(node, struct scenario_op, link);
        sim_call_done(&op->call);
        free(op);
    }
}

void scenario_run_leave(struct scenario_run *s)
{
    calls_end(s);
}

bool scenario_run_close(struct scenario_run *s)
{
    calls_end(s);
    s->sim->is_ending = true;
    for (uint32_t i = 0; i < daemon_count(s) && !scenario_has_failed(s); i++)
        sim_host_terminate(scenario_host(s, i));
    wait_until(s, has_ended, "not all members exited after SIGTERM");
    bool is_good = !scenario_has_failed(s);
    if (is_good)
        sim_free(s->sim);
    run_scratch_remove(getpid());
    return is_good;
}

/* ---- time ---- */

bool scenario_has_failed(const struct scenario_run *s)
{
    return s->sim->has_failed;
}

void scenario_advance_us(struct scenario_run *s, uint64_t for_us)
{
    sim_run_until(s->sim, s->sim->now_us + for_us);
}

void scenario_advance(struct scenario_run *s, uint64_t for_ms)
{
    scenario_advance_us(s, for_ms * 1000);
}

static void wait_until(struct scenario_run *s, bool (*condition)(struct scenario_run *s),
                       const char *what)
{
    for (uint64_t ms = 0; !scenario_has_failed(s) && !condition(s); ms++) {
        if (ms == TIMEOUT_MS)
            sim_fail(s->sim, "%s within %d s", what, TIMEOUT_MS / 1000);
        scenario_advance_us(s, STEP_US);
    }
}

bool scenario_expect(struct scenario_run *s, bool holds, const char *format, ...)
{
    if (holds || scenario_has_failed(s))
        return holds;
    char text[256];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_fail(s->sim, "%s", text);
    return false;
}

/* ---- the cluster ---- */

struct sim_host *scenario_host(struct scenario_run *s, uint32_t node)
{
    const struct sim_options *o = &s->sim->options;
    ASSERT(node < daemon_count(s));
    return &s->sim->hosts[node < o->node_count ? node : node + o->client_host_count];
}

static bool node_serves(struct scenario_run *s, uint32_t i)
{
    const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
    return node && node->is_serving && node->status.leader != 0;
}

static bool all_serve(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        if (!node_serves(s, i))
            return false;
    }
    return true;
}

void scenario_start(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        sim_host_start_later(scenario_host(s, i), prng_below(&s->rng, START_APART_US));
    wait_until(s, all_serve, "no leader was elected");
}

/* Also restarts any nodes that have exited in the meantime. */
static bool has_converged(struct scenario_run *s)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        if (!scenario_host(s, i)->proc && !event_is_set(&scenario_host(s, i)->restart))
            scenario_start_node(s, i);
    }
    return sim_check_has_converged(s->sim);
}

void scenario_heal(struct scenario_run *s)
{
    if (scenario_has_failed(s))
        return;
    scenario_unblock_all(s);
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        struct sim_host *h = scenario_host(s, i);
        h->disk_faults.stalled_until_us = 0;
        sim_host_resume(h);
        sim_host_cancel_kill(h);
    }
    wait_until(s, has_converged, "the members did not converge");
}

/* Returns the leader that a majority follows, or SCENARIO_NO_NODE. */
static uint32_t leader_now(struct scenario_run *s)
{
    uint32_t leader = SCENARIO_NO_NODE;
    uint64_t term = 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && node->status.role == RAFT_LEADER && node->status.term > term) {
            leader = i;
            term = node->status.term;
        }
    }
    uint32_t followers = 0, used = 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        followers += node && node->status.term == term && node->status.leader != 0;
        used += scenario_host(s, i)->is_used;
    }
    bool has_witness = leader != SCENARIO_NO_NODE &&
                       raft_witness_half(sim_host_inspect(scenario_host(s, leader))->raft);
    return 2 * followers + has_witness > used ? leader : SCENARIO_NO_NODE;
}

uint32_t scenario_leader_except(struct scenario_run *s, uint32_t but)
{
    for (uint64_t ms = 0; !scenario_has_failed(s); ms++) {
        uint32_t leader = leader_now(s);
        if (leader != SCENARIO_NO_NODE && leader != but)
            return leader;
        if (ms == TIMEOUT_MS)
            sim_fail(s->sim, "no leader within %d s", TIMEOUT_MS / 1000);
        scenario_advance_us(s, STEP_US);
    }
    return 0;
}

uint32_t scenario_leader(struct scenario_run *s)
{
    return scenario_leader_except(s, SCENARIO_NO_NODE);
}

uint32_t scenario_other(struct scenario_run *s, uint32_t a, uint32_t b)
{
    uint32_t n = s->sim->options.node_count;
    uint32_t i = (uint32_t)prng_below(&s->rng, n);
    while (i == a || i == b)
        i = (i + 1) % n;
    return i;
}

uint64_t scenario_term(struct scenario_run *s)
{
    uint64_t term = 0;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && node->status.term > term)
            term = node->status.term;
    }
    return term;
}

void scenario_wait_serving(struct scenario_run *s, uint32_t node)
{
    for (uint64_t ms = 0; !scenario_has_failed(s) && !node_serves(s, node); ms++) {
        if (ms == TIMEOUT_MS)
            sim_fail(s->sim, "%s did not start serving within %d s", scenario_host(s, node)->name,
                     TIMEOUT_MS / 1000);
        scenario_advance_us(s, STEP_US);
    }
}

void scenario_wait_exit(struct scenario_run *s, uint32_t node, enum exit_code code)
{
    struct sim_host *h = scenario_host(s, node);
    h->expected_exit_code = code;
    for (uint64_t ms = 0; !scenario_has_failed(s) &&
                          (h->proc || h->exit_code != code || h->exit_event == EVENT_ASSIGNED);
         ms++) {
        if (ms == TIMEOUT_MS)
            sim_fail(s->sim, "%s did not exit with code %d within %d s", h->name, (int)code,
                     TIMEOUT_MS / 1000);
        scenario_advance_us(s, STEP_US);
    }
}

void scenario_restart_flushed(struct scenario_run *s, uint32_t node)
{
    if (scenario_has_failed(s))
        return;
    struct sim_host *h = scenario_host(s, node);
    uint64_t applied = sim_host_inspect(h)->state->applied.index;
    sim_host_terminate(h);
    scenario_wait_exit(s, node, EXIT_CODE_OK);
    scenario_start_node(s, node);
    scenario_wait_serving(s, node);
    if (!scenario_has_failed(s))
        scenario_expect(s, store_published(sim_host_inspect(h)->store)->applied.index >= applied,
                        "%s did not flush before it exited", h->name);
}

void scenario_wait_caught_up(struct scenario_run *s, uint32_t i)
{
    for (uint64_t ms = 0; !scenario_has_failed(s); ms++) {
        const struct node_debug_state *node = sim_host_inspect(scenario_host(s, i));
        if (node && node->state->applied.index == sim_check_applied(s->sim))
            return;
        if (ms == TIMEOUT_MS)
            sim_fail(s->sim, "%s did not catch up within %d s", scenario_host(s, i)->name,
                     TIMEOUT_MS / 1000);
        scenario_advance_us(s, STEP_US);
    }
}

void scenario_step_until(struct scenario_run *s, uint32_t step_us,
                         bool (*condition)(struct scenario_run *s), const char *what)
{
    for (uint64_t us = 0; !scenario_has_failed(s) && !condition(s); us += step_us) {
        scenario_expect(s, us < STEP_TIMEOUT_US, "%s", what);
        scenario_advance_us(s, step_us);
    }
}

void scenario_wait_region(struct scenario_run *s, struct region *region,
                          bool (*condition)(struct scenario_run *s), const char *what)
{
    for (uint32_t ms = 0; !scenario_has_failed(s) && !condition(s); ms += REGION_STEP_MS) {
        scenario_expect(s, ms < REGION_TIMEOUT_MS, "%s", what);
        region_turn(region);
        scenario_advance(s, REGION_STEP_MS);
    }
}

uint64_t scenario_snapshots_received(struct scenario_run *s, uint32_t node)
{
    const struct node *n = sim_host_node(scenario_host(s, node));
    return n ? node_counters(n).snapshots_received : 0;
}

/* ---- faults ---- */

void scenario_block(struct scenario_run *s, uint32_t from, uint32_t to)
{
    uint64_t bit = (uint64_t)1 << to;
    if (from == to || (s->blocked[from] & bit))
        return;
    s->blocked[from] |= bit;
    sim_net_link(&s->sim->net, from, to)->blocked++;
    sim_trace_line(s->sim, "%s no longer reaches %s", s->sim->hosts[from].name,
                   s->sim->hosts[to].name);
}

void scenario_isolate(struct scenario_run *s, uint32_t node)
{
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        scenario_block(s, node, i);
        scenario_block(s, i, node);
    }
}

void scenario_unblock_all(struct scenario_run *s)
{
    for (uint32_t from = 0; from < s->sim->host_count; from++) {
        for (uint32_t to = 0; to < s->sim->host_count; to++) {
            if (s->blocked[from] & (uint64_t)1 << to)
                sim_net_link(&s->sim->net, from, to)->blocked--;
        }
        s->blocked[from] = 0;
    }
    sim_trace_line(s->sim, "all links are restored");
}

void scenario_start_node(struct scenario_run *s, uint32_t node)
{
    if (scenario_has_failed(s))
        return;
    sim_host_power_on(scenario_host(s, node));
    sim_host_start_later(scenario_host(s, node), 1000);
}

bool scenario_delay_job(struct scenario_run *s, uint32_t node, enum io_pool pool, uint64_t for_ms)
{
    enum { POLL_US = 10, WAIT_US = 100 * 1000 };
    struct sim_proc *p = scenario_host(s, node)->proc;
    for (int us = 0; us < WAIT_US && !scenario_has_failed(s); us += POLL_US) {
        for (struct sim_job *j = p->jobs; j < p->jobs + PROC_JOBS; j++) {
            if (j->job && j->job->pool == pool && j->has_run && event_is_set(&j->due)) {
                event_set(&s->sim->events, &j->due, s->sim->now_us + for_ms * 1000);
                return true;
            }
        }
        scenario_advance_us(s, POLL_US);
    }
    return false;
}

void scenario_stall_disk(struct scenario_run *s, uint32_t node, uint64_t for_ms)
{
    sim_trace_line(s->sim, "the disk of %s stalls", scenario_host(s, node)->name);
    scenario_host(s, node)->disk_faults.stalled_until_us = s->sim->now_us + for_ms * 1000;
}

/* ---- concurrent workload ---- */

static void load_begin(struct scenario_run *s, struct workload_options o)
{
    if (scenario_has_failed(s))
        return;
    struct io_addr addrs[SIM_NODES_MAX];
    for (uint32_t i = 0; i < s->sim->options.node_count; i++)
        addrs[i] = scenario_host(s, i)->client_addr;
    o.io = sim_host_io(&s->sim->hosts[s->sim->options.node_count]);
    o.endpoints = addrs;
    o.endpoint_count = s->sim->options.node_count;
    o.seed = prng_next(&s->rng);
    s->workload = workload_open(&o);
    ASSERT(s->workload);
    workload_start(s->workload);
}

void scenario_load(struct scenario_run *s)
{
    load_begin(s, workload_options_default());
}

void scenario_load_uncompacted(struct scenario_run *s)
{
    struct workload_options o = workload_options_default();
    o.weights[WORKLOAD_COMPACT] = 0;
    load_begin(s, o);
}

static bool load_is_over(struct scenario_run *s)
{
    return workload_is_drained(s->workload);
}

static void on_load_closed(void *owner)
{
    ((struct scenario_run *)owner)->workload = NULL;
}

static bool load_is_closed(struct scenario_run *s)
{
    return !s->workload;
}

void scenario_load_end(struct scenario_run *s)
{
    if (scenario_has_failed(s))
        return;
    workload_stop(s->workload);
    wait_until(s, load_is_over, "client requests did not complete");
    if (scenario_has_failed(s))
        return;
    struct check_report report;
    enum check_verdict verdict = check_revision(workload_history(s->workload), 1, &report);
    scenario_expect(s, verdict == CHECK_VALID, "invalid history: %s: %s",
                    report.rule ? report.rule : "?", report.text);
    const struct workload_counters *counters = workload_counters(s->workload);
    scenario_expect(s, counters->malformed == 0, "%" PRIu64 " malformed responses",
                    counters->malformed);
    scenario_expect(s, counters->ok > 0, "no operation succeeded");
    if (scenario_has_failed(s))
        return;
    workload_close(s->workload, on_load_closed, s);
    wait_until(s, load_is_closed, "the clients did not close");
}

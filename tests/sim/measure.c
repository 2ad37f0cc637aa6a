#include "tests/sim/measure.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/number.h"
#include "tests/sim/check.h"
#include "tests/sim/load.h"
#include "tests/sim/run.h"
#include "tests/sim/scenario_run.h"
#include "tests/sim/timing.h"

enum {
    RUNS = 500,
    RUNS_MAX = 100000,
    WRITE_EACH_US = 1000,
    WARM_UP_ROUNDS = 500,
    TIMEOUT_MS = 60000,
    SPEED_CLIENTS = 64,
    SPEED_SECONDS = 10,
    SLOW_CLIENTS = 8,
    SLOW_THINK_MS = 500,
    SLOW_SECONDS = 200,
};

/* ---- kinds of leader loss ---- */

static void lose_power(struct scenario_run *s, uint32_t leader)
{
    sim_host_cut_power(scenario_host(s, leader));
}

static void kill_it(struct scenario_run *s, uint32_t leader)
{
    sim_host_kill(scenario_host(s, leader));
}

static void pause_it(struct scenario_run *s, uint32_t leader)
{
    sim_host_pause(scenario_host(s, leader));
}

static void terminate(struct scenario_run *s, uint32_t leader)
{
    sim_host_terminate(scenario_host(s, leader));
}

static const struct loss {
    const char *name;
    void (*inject)(struct scenario_run *s, uint32_t leader);
    uint64_t p99_ms_max; /* the target, besides the round trips and fsyncs of a distant cluster */
    bool is_distant;     /* draws the members, their distances and their disks from the seed */
} losses[] = {
    { "kill -9", kill_it, 50, false },
    { "distant", kill_it, 50, true },
    { "SIGTERM", terminate, 50, false },
    { "power cut", lose_power, 3 * SCENARIO_ELECTION_MS / 2, false },
    { "partition", scenario_isolate, 3 * SCENARIO_ELECTION_MS / 2, false },
    { "pause", pause_it, 3 * SCENARIO_ELECTION_MS / 2, false },
};

/* ---- a continuous writer ---- */

struct writer {
    struct scenario_run *scenario_run;
    uint32_t leader; /* the leader that fails */
    uint64_t lost_us;
    uint64_t served_us; /* when the first write started since then was acknowledged; 0: not yet */
    uint64_t each_us;
    uint64_t count;
};

static void on_written(struct scenario_op *op)
{
    struct writer *w = op->owner;
    if (op->response.is_ok && w->lost_us > 0 && w->served_us == 0 && op->began_us >= w->lost_us)
        w->served_us = op->ended_us;
}

/* Starts one write on each node except the leader, without waiting for earlier writes. */
static void write_round(struct writer *w)
{
    struct scenario_run *s = w->scenario_run;
    for (uint32_t i = 0; i < s->sim->options.node_count; i++) {
        if (i == w->leader)
            continue;
        char key[16];
        snprintf(key, sizeof key, "k%02u", (unsigned)(w->count++ % 100));
        struct scenario_op *op = scenario_begin_put(s, i, key, "value");
        op->done = on_written;
        op->owner = w;
    }
    scenario_advance_us(s, w->each_us);
}

/* Returns the failover time in virtual microseconds, or UINT64_MAX if the run failed. That of a
 * distant cluster excludes 7 round trips, 4 fsyncs and any write that was already in progress, and
 * a second term counts as a timeout. */
static uint64_t failover_us(const struct loss *loss, uint64_t seed, bool is_traced)
{
    struct scenario_run s;
    uint32_t node_count = loss->is_distant && seed % 2 == 0 ? 5 : 3;
    scenario_run_open(&s, &(struct scenario_run_options){ .seed = seed,
                                                          .node_count = node_count,
                                                          .is_traced = is_traced,
                                                          .uses_defaults = loss->is_distant });
    scenario_start(&s);
    struct timing t = loss->is_distant ? timing_of(s.sim) : (struct timing){ 0 };
    if (loss->is_distant)
        timing_apply(s.sim, &t);
    s.patience_ms = loss->is_distant ? TIMEOUT_MS : 0;
    bool is_idle = loss->is_distant && seed % 4 < 2;
    uint64_t allowed_us = 7 * (uint64_t)t.rtt_us_max + (5 - is_idle) * (uint64_t)t.fsync_us_max;
    struct writer w = { .scenario_run = &s,
                        .leader = SCENARIO_NO_NODE,
                        .each_us = WRITE_EACH_US + allowed_us / 100 };
    uint64_t rounds = WARM_UP_ROUNDS + prng_below(&s.rng, 2 * SCENARIO_HEARTBEAT_MS);
    for (uint64_t i = 0; i < (loss->is_distant ? rounds / 4 : rounds); i++)
        write_round(&w);
    /* The members write once more, about a second after the last request. */
    uint64_t rest_us = is_idle ? 2 * allowed_us + 2000000 : 0;
    scenario_advance_us(&s, prng_below(&s.rng, WRITE_EACH_US) + rest_us);
    w.leader = scenario_leader(&s);
    w.lost_us = s.sim->now_us;
    uint64_t term = scenario_term(&s);
    loss->inject(&s, w.leader);
    while (s.sim->now_us < w.lost_us + TIMEOUT_MS * 1000 && w.served_us == 0 &&
           !scenario_has_failed(&s))
        write_round(&w);
    scenario_expect(&s, w.served_us > 0, "no write succeeded within %d s", TIMEOUT_MS / 1000);
    uint64_t us = w.served_us - w.lost_us;
    if (is_traced)
        printf("%u members, RTT %lu us, fsync %lu us: %lu us, %lu terms\n", node_count,
               (unsigned long)t.rtt_us_max, (unsigned long)t.fsync_us_max, (unsigned long)us,
               (unsigned long)(scenario_term(&s) - term));
    if (loss->is_distant)
        us = scenario_term(&s) > term + 1 ? TIMEOUT_MS * 1000 : us - min_u64(us, allowed_us);
    scenario_heal(&s);
    return scenario_run_close(&s) ? us : UINT64_MAX;
}

/* ---- statistics ---- */

static int compare_us(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Runs one measurement in its own process, like a scenario. */
static uint64_t failover_in_child(const struct loss *loss, uint64_t seed)
{
    int ends[2];
    ASSERT(pipe(ends) == 0);
    fflush(stdout);
    pid_t pid = fork();
    ASSERT(pid >= 0);
    if (pid == 0) {
        uint64_t us = failover_us(loss, seed, false);
        run_child_exit(write(ends[1], &us, sizeof us) == sizeof us && us != UINT64_MAX ? 0 : 1);
    }
    close(ends[1]);
    uint64_t us = UINT64_MAX;
    bool has_result = read(ends[0], &us, sizeof us) == sizeof us;
    close(ends[0]);
    int status;
    ASSERT(waitpid(pid, &status, 0) == pid);
    run_scratch_remove(pid);
    return has_result && status == 0 ? us : UINT64_MAX;
}

static double ms_of(uint64_t us)
{
    return (double)us / 1000;
}

/* Returns the p-th percentile of a sorted array, by the nearest-rank method. */
static uint64_t percentile(const uint64_t *us, size_t count, size_t p)
{
    return us[(count * p + 99) / 100 - 1];
}

static bool measure_loss(const struct loss *loss, uint32_t runs)
{
    uint64_t *us = calloc(runs, sizeof *us);
    ASSERT(us);
    for (uint32_t i = 0; i < runs; i++)
        us[i] = failover_in_child(loss, i + 1);
    uint64_t slowest = 0;
    for (uint32_t i = 0; i < runs; i++)
        slowest = us[i] > us[slowest] ? i : slowest;
    uint64_t slowest_seed = slowest + 1;
    qsort(us, runs, sizeof *us, compare_us);
    bool is_good = us[runs - 1] != UINT64_MAX && percentile(us, runs, 99) < loss->p99_ms_max * 1000;
    printf("%-10s median %8.1f ms, p90 %8.1f, p99 %8.1f, max %8.1f (seed %lu)%s\n", loss->name,
           ms_of(percentile(us, runs, 50)), ms_of(percentile(us, runs, 90)),
           ms_of(percentile(us, runs, 99)), ms_of(us[runs - 1]), (unsigned long)slowest_seed,
           is_good ? "" : ": TOO SLOW");
    fflush(stdout);
    free(us);
    return is_good;
}

static int usage(void)
{
    fputs("--measure failover [RUNS]\n--measure failover NAME SEED\n--measure speed\n", stderr);
    return 2;
}

static bool measure_failover(uint32_t runs)
{
    size_t count = sizeof losses / sizeof losses[0], good = 0;
    for (size_t i = 0; i < count; i++)
        good += measure_loss(&losses[i], runs);
    printf("%zu passed, %zu failed\n", good, count - good);
    return good == count;
}

/* Repeats one run, with a trace. */
static int failover_again(const char *name, uint64_t seed)
{
    for (size_t i = 0; i < sizeof losses / sizeof losses[0]; i++) {
        if (strcmp(name, losses[i].name) != 0)
            continue;
        uint64_t us = failover_us(&losses[i], seed, true);
        printf("%s, seed %lu: %.1f ms\n", name, (unsigned long)seed, ms_of(us));
        return us == UINT64_MAX;
    }
    return usage();
}

/* ---- speed ---- */

static double wall_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static bool measure_speed_of(const char *what, uint32_t clients, uint32_t think_ms,
                             uint32_t seconds)
{
    struct scenario_run s;
    scenario_run_open(&s, &(struct scenario_run_options){ .seed = 1, .node_count = 3 });
    scenario_start(&s);
    struct load *load = load_open(s.sim, clients, think_ms);
    scenario_advance(&s, 1000);
    uint64_t ops = load_ops(load);
    double began_s = wall_s();
    scenario_advance(&s, (uint64_t)seconds * 1000);
    double took_s = wall_s() - began_s;
    ops = load_ops(load) - ops;
    printf("%-14s %u clients: %.0f operations and %.1f simulated seconds per wall-clock second\n",
           what, clients, (double)ops / took_s, seconds / took_s);
    load_stop(load);
    load_close(load);
    return scenario_run_close(&s);
}

static bool measure_speed(void)
{
    return measure_speed_of("busy clients", SPEED_CLIENTS, 0, SPEED_SECONDS) &&
           measure_speed_of("slow clients", SLOW_CLIENTS, SLOW_THINK_MS, SLOW_SECONDS);
}

int measure_main(int argc, char **argv)
{
    const char *what = argc > 0 ? argv[0] : "";
    if (strcmp(what, "speed") == 0)
        return measure_speed() ? 0 : 1;
    if (strcmp(what, "failover") != 0)
        return usage();
    if (argc > 2)
        return failover_again(argv[1], strtoull(argv[2], NULL, 10));
    unsigned long runs = argc > 1 ? strtoul(argv[1], NULL, 10) : RUNS;
    if (runs == 0 || runs > RUNS_MAX)
        return usage();
    return measure_failover((uint32_t)runs) ? 0 : 1;
}

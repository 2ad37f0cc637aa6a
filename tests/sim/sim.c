#include "tests/sim/sim.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "base/log.h"
#include "tests/sim/check.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/fake_witness.h"
#include "tests/sim/host.h"
#include "tests/sim/lease_clients.h"

struct prng sim_rng(const struct sim *sim, enum sim_rng purpose, uint64_t a, uint64_t b)
{
    uint64_t seed = checksum_u64(sim->options.seed, (uint64_t)purpose);
    seed = checksum_u64(seed, a);
    return prng_seeded(checksum_u64(seed, b));
}

/* Restores and holdfastctl run on a real event loop. What they draw, such as the seed of a store's
 * count tree, ends up in data directories, and so affects the members that use them. Each thread
 * counts its own draws, so that scheduling does not matter. */
static const struct sim *running;
static _Thread_local uint64_t draw_count;

ssize_t __real_getrandom(void *to, size_t size, unsigned flags);
ssize_t __wrap_getrandom(void *to, size_t size, unsigned flags);

ssize_t __wrap_getrandom(void *to, size_t size, unsigned flags)
{
    if (!running)
        return __real_getrandom(to, size, flags);
    struct prng rng = sim_rng(running, SIM_RNG_KERNEL, running->now_us, draw_count++);
    for (size_t i = 0; i < size; i++)
        ((uint8_t *)to)[i] = (uint8_t)prng_next(&rng);
    return (ssize_t)size;
}

/* The store preloads pages after a major fault, which depends on the machine's page cache. That
 * would change the profile with which a release is optimised. */
int __wrap_getrusage(int who, struct rusage *ret_usage);

int __wrap_getrusage(int who, struct rusage *ret_usage)
{
    (void)who;
    *ret_usage = (struct rusage){ 0 };
    return 0;
}

/* Timestamps log lines with the clock of the process that writes them. This runs once before each
 * line, so it also prints the virtual time and the host, to match the trace. */
static uint64_t log_wall_ms(void *owner)
{
    (void)owner;
    struct sim_proc *p = sim_proc_current();
    if (p && running && running->options.is_logged) {
        fflush(stdout);
        fprintf(stderr, "%12.6f %s ", (double)running->now_us / 1e6, p->host->name);
    }
    if (p)
        return p->io.ops->wall_ms(&p->io);
    return running ? running->now_us / 1000 : 0;
}

/* Without --log, lines are still built and then discarded. Reading a clock takes simulated time, so
 * a run would otherwise depend on whether the arguments of its log lines are evaluated. */
static void log_open(struct sim *sim)
{
    log_setup(&(struct log_options){
        .level_min = LOG_INFO,
        .format = LOG_CONSOLE,
        .fds = { fileno(stderr) },
        .fd_count = sim->options.is_logged ? 1 : 0,
        .wall_ms = log_wall_ms,
    });
}

struct sim *sim_new(const struct sim_options *options)
{
    struct sim *sim = calloc(1, sizeof *sim);
    ASSERT(sim);
    ASSERT(options->node_count > 0 && options->node_count <= SIM_NODES_MAX);
    sim->options = *options;
    running = sim;
    draw_count = 0;
    sim->trace.is_shown = options->is_traced;
    uint32_t first_standby = options->node_count + options->client_host_count;
    sim->host_count = first_standby + options->standby_count;
    ASSERT(sim->host_count <= SIM_HOSTS_MAX);
    ASSERT(options->standby_count == 0 || sim->host_count <= SIM_DAEMONS_MAX);
    sim->hosts = calloc(sim->host_count, sizeof *sim->hosts);
    ASSERT(sim->hosts);
    log_open(sim);
    sim->now_us = SIM_START_US;
    sim_net_init(&sim->net, sim);
    sim->check = sim_check_new(sim);
    bool may_archive = options->may_archive || options->must_archive || options->standby_count > 0;
    sim->fake_repository = may_archive ? fake_repository_new(sim) : NULL;
    sim->fake_witness = options->has_witness ? fake_witness_new(sim) : NULL;
    for (uint32_t i = 0; i < sim->host_count; i++)
        sim_host_init(&sim->hosts[i], sim, i,
                      i < options->node_count ? SIM_HOST_NODE
                      : i < first_standby     ? SIM_HOST_CLIENTS
                                              : SIM_HOST_STANDBY);
    return sim;
}

const char *sim_token(const struct sim *sim)
{
    return sim->token[0] != '\0' ? sim->token : NULL;
}

void sim_free(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->host_count; i++)
        sim_host_done(&sim->hosts[i]);
    lease_clients_free(sim->lease_clients);
    sim_net_done(&sim->net);
    sim_check_free(sim->check);
    fake_repository_free(sim->fake_repository);
    fake_witness_free(sim->fake_witness);
    events_done(&sim->events);
    free(sim->hosts);
    free(sim);
    running = NULL;
}

void sim_run_until(struct sim *sim, uint64_t until_us)
{
    struct event *event;
    while (!sim->has_failed && (event = events_pop(&sim->events, until_us)) != NULL) {
        if (event->at_us > sim->now_us)
            sim->now_us = event->at_us;
        sim->event_count++;
        event->fn(event->owner);
    }
    if (!sim->has_failed)
        sim->now_us = until_us;
}

void sim_fail(struct sim *sim, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_trace_line(sim, "FAILED: %s", text);
    if (!sim->has_failed)
        fprintf(stderr, "seed %lu: at %lu.%06lu: %s\n", (unsigned long)sim->options.seed,
                (unsigned long)(sim->now_us / 1000000), (unsigned long)(sim->now_us % 1000000),
                text);
    sim->has_failed = true;
}

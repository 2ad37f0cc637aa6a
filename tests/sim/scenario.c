#include "tests/sim/scenario.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/times.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "tests/sim/drill.h"
#include "tests/sim/exempt.h"
#include "tests/sim/run.h"

enum { EXIT_GOOD, EXIT_BAD, EXIT_USAGE, JOBS_MAX = 16, STANDBYS = 3 };

static const struct scenario *const tables[] = {
    scenarios_of_alarms,      scenarios_of_archiving,   scenarios_of_budgets,
    scenarios_of_compression, scenarios_of_damage,      scenarios_of_disks,
    scenarios_of_elections,   scenarios_of_fences,      scenarios_of_forcing,
    scenarios_of_gaps,        scenarios_of_groups,      scenarios_of_healing,
    scenarios_of_health,      scenarios_of_histories,   scenarios_of_incidents,
    scenarios_of_integrity,   scenarios_of_leases,      scenarios_of_locks,
    scenarios_of_long_lived,  scenarios_of_members,     scenarios_of_moves,
    scenarios_of_operators,   scenarios_of_placement,   scenarios_of_quotas,
    scenarios_of_reads,       scenarios_of_regions,     scenarios_of_removals,
    scenarios_of_restores,    scenarios_of_returns,     scenarios_of_root_user,
    scenarios_of_round_trips, scenarios_of_sites,       scenarios_of_slow_disks,
    scenarios_of_spares,      scenarios_of_stale_disks, scenarios_of_standbys,
    scenarios_of_storage,     scenarios_of_switchovers, scenarios_of_upgrades,
    scenarios_of_users,       scenarios_of_watches,     scenarios_of_writes,
    scenarios_of_years,       scenarios_of_disasters,   scenarios_of_turns,
    scenarios_of_redirects,   scenarios_of_downloads,   scenarios_of_promotions,
    scenarios_of_forks,
};

static const char DRILLS[] = "drills";

struct run_args {
    uint64_t seed_first;
    uint64_t seed_last;
    bool is_traced;
    bool is_logged;
};

static bool run_one(const struct scenario *c, const struct run_args *r, uint64_t seed)
{
    const struct scenario_run_options options = {
        .seed = seed,
        .node_count = c->nodes,
        .spare_count = c->spares,
        .standby_count = c->backup >= ARCHIVE_STANDBYS ? STANDBYS : 0,
        .follows_members = c->backup == STREAMING_STANDBYS,
        .is_archived = c->backup == ARCHIVE_ONLY,
        .has_witness = c->has_witness,
        .is_traced = r->is_traced,
        .is_logged = r->is_logged,
    };
    struct scenario_run s;
    scenario_run_open(&s, &options);
    if (!c->run)
        drill_run(&s, c->name);
    else
        c->run(&s);
    return scenario_run_close(&s);
}

/* Runs a scenario in a child process, because a failed simulation is not torn down. */
static pid_t run_in_child(const struct scenario *c, const struct run_args *r, uint64_t seed)
{
    fflush(stdout);
    pid_t pid = fork();
    ASSERT(pid >= 0);
    if (pid > 0)
        return pid;
    bool is_good = run_one(c, r, seed);
    run_child_exit(is_good ? EXIT_GOOD : EXIT_BAD);
}

struct child {
    pid_t pid; /* 0: none */
    uint64_t seed;
};

/* Waits for one of the children. Returns true if it failed. */
static bool child_end(const struct scenario *c, struct child *children, size_t count)
{
    int status;
    pid_t pid = wait(&status);
    ASSERT(pid > 0);
    run_scratch_remove(pid);
    size_t i = 0;
    while (i < count - 1 && children[i].pid != pid)
        i++;
    children[i].pid = 0;
    if (status != 0)
        printf("  build/holdfast-sim --scenario %s %lu --trace\n", c->name,
               (unsigned long)children[i].seed);
    return status != 0;
}

static double children_cpu_s(void)
{
    struct tms used;
    times(&used);
    return (double)(used.tms_cutime + used.tms_cstime) / (double)sysconf(_SC_CLK_TCK);
}

/* Runs a scenario with all seeds, one process per CPU. */
static bool run_seeds(const struct scenario *c, const struct run_args *r)
{
    struct child children[JOBS_MAX] = { 0 };
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    size_t jobs = processors < 1 ? 1 : processors > JOBS_MAX ? JOBS_MAX : (size_t)processors;
    size_t running = 0;
    unsigned bad = 0;
    double began_s = children_cpu_s();
    uint64_t seed_last = c->is_long ? r->seed_first : r->seed_last;
    for (uint64_t seed = r->seed_first; seed <= seed_last; seed++) {
        if (running == jobs) {
            bad += child_end(c, children, jobs);
            running--;
        }
        size_t i = 0;
        while (children[i].pid != 0)
            i++;
        children[i] = (struct child){ run_in_child(c, r, seed), seed };
        running++;
    }
    for (; running > 0; running--)
        bad += child_end(c, children, jobs);
    if (bad == 0)
        printf("%s: good, %.1f s\n", c->name, children_cpu_s() - began_s);
    else
        printf("%s: FAILED with %u of %lu seeds\n", c->name, bad,
               (unsigned long)(seed_last - r->seed_first + 1));
    return bad == 0;
}

static int list_all(void)
{
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++) {
        for (const struct scenario *c = tables[t]; c->name; c++)
            printf("%-26s %s\n", c->name, c->about);
    }
    printf("%-26s %s\n", DRILLS, "the archive is restored after each of these faults:");
    for (size_t i = 0; drill_name(i); i++)
        puts(drill_name(i));
    return EXIT_GOOD;
}

static int run_named(const char *name, const struct run_args *r)
{
    bool is_all = strcmp(name, "all") == 0;
    unsigned good = 0, bad = 0;
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++) {
        for (const struct scenario *c = tables[t]; c->name; c++) {
            if (!is_all && strcmp(name, c->name) != 0)
                continue;
            bool is_good = run_seeds(c, r);
            good += is_good;
            bad += !is_good;
        }
    }
    for (size_t i = 0; drill_name(i); i++) {
        if (!is_all && strcmp(name, DRILLS) != 0 && strcmp(name, drill_name(i)) != 0)
            continue;
        const struct scenario drill = { .name = drill_name(i), .nodes = 3, .backup = ARCHIVE_ONLY };
        bool is_good = run_seeds(&drill, r);
        good += is_good;
        bad += !is_good;
    }
    if (good + bad == 0) {
        fprintf(stderr, "unknown scenario \"%s\"\n", name);
        return EXIT_USAGE;
    }
    exempt_print(stdout);
    printf("%u passed, %u failed\n", good, bad);
    return bad == 0 ? EXIT_GOOD : EXIT_BAD;
}

int scenario_main(int argc, char **argv)
{
    struct run_args r = { .seed_first = 1, .seed_last = SCENARIO_SEEDS };
    const char *name = argc > 0 ? argv[0] : "list";
    for (int i = 1; i < argc; i++) {
        char *end;
        if (strcmp(argv[i], "--trace") == 0) {
            r.is_traced = true;
        } else if (strcmp(argv[i], "--log") == 0) {
            r.is_logged = true;
        } else {
            r.seed_first = r.seed_last = strtoull(argv[i], &end, 10);
            if (*end == '-')
                r.seed_last = strtoull(end + 1, &end, 10);
            if (*end != '\0' || end == argv[i] || r.seed_last < r.seed_first) {
                fprintf(stderr, "invalid seed \"%s\"\n", argv[i]);
                return EXIT_USAGE;
            }
        }
    }
    return strcmp(name, "list") == 0 ? list_all() : run_named(name, &r);
}

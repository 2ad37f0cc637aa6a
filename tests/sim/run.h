/* run.h: one randomized run, from a seed to a result.
 *
 * The members start, and clients send requests while faults are injected (fault.h). In some runs, a
 * healthy majority must next serve despite permanent faults outside it (majority.h). Then all
 * faults are cleared, and the cluster must elect a leader, commit and converge within a limit of
 * virtual time. Finally the clients stop and their history is checked. All members must have the
 * same state and shut down cleanly. */
#ifndef TESTS_SIM_RUN_H
#define TESTS_SIM_RUN_H

#include <sys/types.h>

#include "tests/sim/fault.h"
#include "tests/sim/tally.h"

enum { RUN_LEFT_OUT_MAX = SIM_FAULTS_MAX, RUN_CLIENTS = 8 };

struct run_options {
    uint64_t seed;
    uint32_t node_count;
    uint32_t seconds; /* virtual duration of the fault phase */
    uint64_t steps;   /* end that phase after this many events; 0: no limit */
    uint32_t client_count;
    uint32_t think_ms;      /* the longest pause between a client's operations */
    uint32_t fault_percent; /* of the profile's fault rate */
    const struct sim_profile *profile;
    bool checks_majority; /* has the phase of majority.h, and production sizes */
    bool is_traced;
    bool is_logged;
    bool prints_plan;
    const char *history_path;            /* for the clients' history, as EDN; NULL: not written */
    uint32_t left_out[RUN_LEFT_OUT_MAX]; /* indexes into the fault plan */
    uint32_t left_out_count;
};

struct run_result {
    bool is_good;
    uint64_t hash; /* of all events */
    uint64_t event_count;
    uint64_t virtual_us;
    uint64_t op_count;
    uint64_t watch_event_count; /* events delivered to watchers */
    uint64_t applied_count;
    uint32_t fault_count;
    struct tally tally;
};

struct run_result run(const struct run_options *options);

/* Generates the fault plan that the run would use. */
void run_plan(const struct run_options *options, struct sim_plan *ret_plan);

/* Creates a scratch directory for this process and changes to it. Nodes log their paths, so these
 * must be relative to be the same in every run. */
void run_scratch_enter(void);

/* Removes any files that a run in that process left behind. */
void run_scratch_remove(pid_t pid);

/* Ends a forked child. If `code` is 0, a sanitized build first checks for leaks, which _exit alone
 * would skip. A failed run is not torn down, so it always leaks. */
_Noreturn void run_child_exit(int code);

#endif

/* batch.h: runs seeds in parallel, either a fixed range or for a number of minutes.
 *
 * Each seed has its own process, so a violated invariant or a crash affects only that seed, and no
 * run inherits another's memory. */
#ifndef TESTS_SIM_BATCH_H
#define TESTS_SIM_BATCH_H

#include <stdio.h>

#include "tests/sim/run.h"

enum { BATCH_JOBS_MAX = 64 };

struct batch_options {
    struct run_options run; /* shared by all runs, except for the seed and its draws (mix.h) */
    uint64_t seed_first;
    uint64_t seed_last;    /* UINT64_MAX: until the time limit */
    uint32_t minutes;      /* of wall time; 0: no limit */
    uint32_t jobs;         /* concurrent runs */
    bool is_mixed;         /* draw the profile and cluster size too */
    bool stops_on_failure; /* start no more seeds after a failure */
};

/* Returns the number of failed runs. */
uint64_t batch_run(const struct batch_options *options);

/* Runs one seed in its own process. Returns false if it fails or crashes. */
bool batch_run_one(const struct run_options *options, bool is_quiet, struct run_result *ret_result);

/* Prints the command that reproduces the run. */
void batch_print_command(const struct run_options *options, FILE *to);

#endif

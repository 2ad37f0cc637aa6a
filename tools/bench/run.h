/* run.h: one benchmark run, a warm-up followed by the measurement, on a single event loop.
 *
 * Owner:  the caller owns the result, which holds no pointers to other memory.
 * Thread: one run at a time per process, since it handles SIGINT and SIGTERM.
 * Errors: returns false and sets `error` if the benchmark could not run at all. */
#ifndef TOOLS_BENCH_RUN_H
#define TOOLS_BENCH_RUN_H

#include "base/error.h"
#include "tools/bench/flags.h"
#include "tools/bench/tally.h"
#include "tools/bench/usage.h"

struct bench_result {
    struct bench_tally tally;
    double seconds;
    uint64_t client_cpu_us;
    struct bench_usage servers; /* during the measurement */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t unfinished; /* calls in flight at the end; in an open loop also those not sent yet */
    uint64_t unfinished_oldest_ns; /* how long the oldest unfinished one has waited */
    uint64_t watches;              /* open on the server */
    uint64_t events;               /* watch events received during the measurement */
    uint64_t missing;              /* connections that were down at the end */
    struct error missing_why;      /* the error of one of them */
    bool is_interrupted;
};

/* *result must be zeroed. */
bool bench_run(const struct bench_options *options, struct bench_result *result,
               struct error *error) MUST_USE;

#endif

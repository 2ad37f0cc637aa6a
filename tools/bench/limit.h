/* limit.h: measures the lower bound on the latency of a replicated put on this machine.
 *
 * Three threads stand in for three nodes. Each writes 4 KiB blocks to its own preallocated file,
 * with O_DIRECT and RWF_DSYNC. Round trips use TCP over loopback. The measurements are:
 *
 *   - own_write: one node's write.
 *   - round: one round trip.
 *   - total: the leader's write, in parallel with a round trip and a write on the faster of two
 *     followers.
 *   - echo: a small unary call, one at a time, to our event loop and gRPC server in another
 *     process.
 *
 * Thread: the process must be single-threaded at the start, since this forks. */
#ifndef TOOLS_BENCH_LIMIT_H
#define TOOLS_BENCH_LIMIT_H

#include "tools/bench/flags.h"
#include "tools/bench/hist.h"

struct bench_limit {
    struct bench_hist own_write;
    struct bench_hist round;
    struct bench_hist total;
    struct bench_hist echo;
};

/* Runs all measurements. *limit must be zeroed. Exits with a message on a disk or socket error. */
void bench_limit_run(const struct bench_options *options, struct bench_limit *limit);

#endif

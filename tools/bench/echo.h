/* echo.h: measures one in-flight call against a minimal server, which only responds. The server is
 * rpc/loop/loop and rpc/http/grpc in a child process that lives as long as the measurement.
 *
 * Thread: the process must be single-threaded, since this forks. */
#ifndef TOOLS_BENCH_ECHO_H
#define TOOLS_BENCH_ECHO_H

#include "base/error.h"
#include "tools/bench/flags.h"
#include "tools/bench/hist.h"

/* Runs options->rounds calls, each limited by call_timeout_ms. On failure, returns false and sets
 * `error`. */
bool bench_echo_run(const struct bench_options *options, struct bench_hist *ret_times,
                    struct error *error) MUST_USE;

#endif

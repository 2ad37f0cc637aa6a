/* echo.h: the echo workload: one call in flight, against a server of ours that does nothing but
 * answer. The server is rpc/loop/loop and rpc/http/grpc in a child process, which ends with the
 * measurement.
 *
 * Thread: the process must have no other thread, since this forks. */
#ifndef TOOLS_BENCH_ECHO_H
#define TOOLS_BENCH_ECHO_H

#include "base/error.h"
#include "tools/bench/flags.h"
#include "tools/bench/hist.h"

/* Uses options' rounds and call_timeout_ms. False: `error` says what failed. */
bool bench_echo_run(const struct bench_options *options, struct bench_hist *ret_times,
                    struct error *error) MUST_USE;

#endif

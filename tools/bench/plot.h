/* plot.h: plots latency by percentile, and throughput over time, with gnuplot.
 *
 * Errors: returns false and sets `error` if gnuplot is missing or cannot write the file. */
#ifndef TOOLS_BENCH_PLOT_H
#define TOOLS_BENCH_PLOT_H

#include "base/error.h"
#include "tools/bench/run.h"

bool bench_plot(const char *path, const struct bench_options *options,
                const struct bench_result *result, struct error *error) MUST_USE;

#endif

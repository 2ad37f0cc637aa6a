/* report.h: prints the results of a run, as text or JSON.
 *
 * Thread: the owner's. The caller checks the stream for errors when closing it. */
#ifndef TOOLS_BENCH_REPORT_H
#define TOOLS_BENCH_REPORT_H

#include <stdio.h>

#include "tools/bench/limit.h"
#include "tools/bench/run.h"

struct bench_progress {
    uint64_t shown_ns;
    uint64_t operations;
    bool is_shown; /* a progress line is shown and will be overwritten */
};

/* Updates a progress line on stderr once a second, if stderr is a terminal. */
void bench_progress_show(struct bench_progress *p, const struct bench_tally *t, uint64_t now_ns);
void bench_progress_clear(struct bench_progress *p);

void bench_report_text(FILE *out, const struct bench_options *options,
                       const struct bench_result *result);

/* Writes one JSON object on one line. */
void bench_report_json(FILE *out, const struct bench_options *options,
                       const struct bench_result *result);

void bench_report_limit_text(FILE *out, const struct bench_limit *limit);
void bench_report_limit_json(FILE *out, const struct bench_limit *limit);

#endif

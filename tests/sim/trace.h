/* trace.h: the event trace, which is always hashed and optionally printed.
 *
 * The hash covers every event with its time, host and arguments, so that runs of one seed can be
 * compared across builds. Each printed line shows a notable event and one column per node: its role
 * (L, F, C, p; '-' down, 'z' paused), term and commit/applied index. */
#ifndef TESTS_SIM_TRACE_H
#define TESTS_SIM_TRACE_H

#include "base/assert.h"

#include <stdbool.h>
#include <stdint.h>

enum sim_trace_kind {
    TRACE_TURN = 1,
    TRACE_RECV,
    TRACE_SEND,
    TRACE_CONNECT,
    TRACE_DISK,
    TRACE_JOB,
    TRACE_STATE,
    TRACE_HOST,
    TRACE_FAULT,
    TRACE_APPLIED,
};

struct sim_trace {
    uint64_t hash;
    uint64_t count;
    bool is_shown;
};

struct sim;

void sim_trace(struct sim *sim, enum sim_trace_kind kind, uint64_t host, uint64_t a, uint64_t b);

/* Adds a human-readable line, whose text is also hashed. */
void sim_trace_line(struct sim *sim, const char *format, ...) PRINTF_FORMAT(2, 3);

#endif

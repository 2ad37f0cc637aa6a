/* pace.h: schedules the start of operations.
 *
 * In a closed loop (rate 0), an operation starts whenever a call is free. In an open loop,
 * operations are scheduled at fixed intervals regardless of the server's progress. If the server
 * stalls, the latency of every operation scheduled meanwhile includes the delay, which avoids
 * coordinated omission.
 *
 * A plain value with no side effects. Times are CLOCK_MONOTONIC nanoseconds. */
#ifndef TOOLS_BENCH_PACE_H
#define TOOLS_BENCH_PACE_H

#include <stdbool.h>
#include <stdint.h>

struct bench_pace {
    uint64_t rate; /* operations per second; 0: closed loop */
    uint64_t begin_ns;
    uint64_t taken; /* number of operations started */
};

/* Returns whether an operation may start now, and sets *ret_start_ns to its scheduled start. */
bool bench_pace_take(struct bench_pace *p, uint64_t now_ns, uint64_t *ret_start_ns);

/* Returns the scheduled start of the next operation. */
uint64_t bench_pace_next_ns(const struct bench_pace *p);

/* Returns the number of operations that are due but have not started; 0 in a closed loop. */
uint64_t bench_pace_backlog(const struct bench_pace *p, uint64_t now_ns);

#endif

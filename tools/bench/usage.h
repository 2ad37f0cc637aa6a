/* usage.h: cumulative resource usage of this process (getrusage) and of servers (/proc).
 *
 * Plain values; subtract two samples to get the usage in between. */
#ifndef TOOLS_BENCH_USAGE_H
#define TOOLS_BENCH_USAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct bench_usage {
    bool is_known;   /* false: a process has exited, or permission was denied */
    uint64_t cpu_us; /* user and system time */
    uint64_t written_bytes;
};

struct bench_usage bench_usage_self(void); /* does not set written_bytes */

/* Returns the total usage of the processes, which is unknown if there are none. */
struct bench_usage bench_usage_of(const pid_t *pids, size_t count);

#endif

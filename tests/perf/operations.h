/* operations.h: the named operations whose instructions `make perf-check` counts.
 *
 * An operation repeats a round in memory. The round contains only the code to be measured; all
 * setup belongs in `open` and `prepare`. Inputs are seeded, so two runs of one binary execute
 * almost exactly the same instructions.
 *
 * Owner:    each process runs one operation, whose state is static in its file. */
#ifndef TESTS_PERF_OPERATIONS_H
#define TESTS_PERF_OPERATIONS_H

#include <stdint.h>

#include "base/assert.h"

enum { PERF_BATCH = 64, PERF_KEY_BYTES = 8, PERF_VALUE_BYTES = 256 };

struct perf_operation {
    const char *name;
    uint32_t rounds;        /* measured rounds; a quarter as many run first as warm-up */
    uint32_t ops_per_round; /* number of operations in one round */
    /* space-separated test functions to exclude, with their callees; they must not call each other.
     * NULL: none */
    const char *without;
    void (*open)(void);
    void (*prepare)(void); /* called before each round; may be NULL */
    void (*round)(void);
    void (*close)(void);
};

/* Each array ends with an operation that has no name. */
extern const struct perf_operation perf_rpc_operations[];
extern const struct perf_operation perf_log_operations[];
extern const struct perf_operation perf_raft_operations[];
extern const struct perf_operation perf_machine_operations[];
extern const struct perf_operation perf_kv_operations[];
extern const struct perf_operation perf_cluster_operations[];

#endif

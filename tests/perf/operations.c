/* operations: runs one of the operations whose instructions tests/perf/check counts.
 *
 *   operations --list    prints each operation's name and the functions that it excludes
 *   operations NAME      runs the operation, and prints how many times it was measured
 *
 * callgrind collects only inside perf_round.
 */
#include "tests/perf/operations.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void perf_round(const struct perf_operation *op);

#if __has_attribute(noipa)
#define NEVER_INLINE __attribute__((noipa))
#else
#define NEVER_INLINE __attribute__((noinline))
#endif

/* Must be neither inlined nor compiled to a tail call, so that callgrind sees it. */
NEVER_INLINE void perf_round(const struct perf_operation *op)
{
    op->round();
    __asm__ volatile("");
}

static const struct perf_operation *const groups[] = {
    perf_rpc_operations,     perf_log_operations, perf_raft_operations,
    perf_machine_operations, perf_kv_operations,  perf_cluster_operations,
};

static void run(const struct perf_operation *op)
{
    op->open();
    for (uint32_t i = 0; i < op->rounds / 4 + op->rounds; i++) {
        if (op->prepare)
            op->prepare();
        if (i < op->rounds / 4)
            op->round(); /* warms up caches, tables and free lists */
        else
            perf_round(op);
    }
    op->close();
    printf("%" PRIu64 "\n", (uint64_t)op->rounds * op->ops_per_round);
}

int main(int argc, char **argv)
{
    const char *wanted = argc == 2 ? argv[1] : "";
    bool is_list = strcmp(wanted, "--list") == 0;
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        for (const struct perf_operation *op = groups[i]; op->name; op++) {
            if (is_list)
                printf("%s %s\n", op->name, op->without ? op->without : "");
            if (strcmp(wanted, op->name) != 0)
                continue;
            run(op);
            return 0;
        }
    }
    if (!is_list)
        fputs("usage: operations --list | NAME\n", stderr);
    return is_list ? 0 : 2;
}

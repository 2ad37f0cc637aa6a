/* flags.h: holdfast-bench's flags, all from one table, and the options that they set.
 *
 * Owner:  parsed texts are views of the arguments.
 * Thread: any. Nothing global changes.
 * Errors: one line for the user; the program then ends with BENCH_EXIT_USAGE. */
#ifndef TOOLS_BENCH_FLAGS_H
#define TOOLS_BENCH_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/assert.h"
#include "base/error.h"
#include "base/slice.h"

enum { BENCH_EXIT_OK = 0, BENCH_EXIT_FAILED = 1, BENCH_EXIT_USAGE = 2 };

#define BENCH_WORKLOADS(X)                                                               \
    X(PUT, "put", "puts, keys in order")                                                 \
    X(PUT_RANDOM, "put-random", "puts, keys at random")                                  \
    X(PUT_ONE, "put-one", "puts of one key")                                             \
    X(TXN, "txn", "transactions: if the key has the mod_revision last seen, put it")     \
    X(GET, "get", "linearizable reads of one key, at random")                            \
    X(GET_SERIALIZABLE, "get-serializable", "the same, serializable")                    \
    X(RANGE, "range", "a page of --limit keys of all from a key at random on (--first)") \
    X(COUNT, "count", "the number of all keys")                                          \
    X(MIXED, "mixed", "nine of ten a linearizable read, one a put, both at random")      \
    X(LOAD, "load", "puts each of --keys once, in random order, and ends")               \
    X(KUBERNETES, "kubernetes",                                                          \
      "objects created, updated and deleted by their mod_revision, lists by --limit")    \
    X(LEASE, "lease", "grants the leases 1 to --keys, each once, and ends")              \
    X(KEEP_ALIVE, "keep-alive", "keeps one of these leases alive, at random")            \
    X(LOCK, "lock", "locks one of --keys names, at random, and unlocks it; needs lease") \
    X(LOG_IN, "log-in", "log-ins as --user")                                             \
    X(ECHO, "echo", "grpc.health.v1.Health/Check: what an answer costs without a store") \
    X(LIMIT, "limit", "no server: durable writes and round trips alone, as a put needs them")

enum bench_workload {
#define X(id, name, help) BENCH_##id,
    BENCH_WORKLOADS(X)
#undef X
        BENCH_WORKLOAD_COUNT,
};

struct bench_workload_name {
    const char *name;
    const char *help;
};

extern const struct bench_workload_name bench_workloads[BENCH_WORKLOAD_COUNT];

enum {
    BENCH_ENDPOINTS_MAX = 16,
    BENCH_PIDS_MAX = 16,
    BENCH_CALLS_MAX = 1 << 20, /* in flight on all connections together */
    BENCH_KEY_BYTES_MAX = 1024,
    BENCH_VALUE_BYTES_MAX = 16 << 20,
    BENCH_USER_BYTES_MAX = 256, /* of a name, and of a password */
};

struct bench_options {
    enum bench_workload workload;
    const char *endpoints; /* as given; bench_endpoints_resolve parses them */
    const char *cacert;
    const char *cert;
    const char *key;
    bool skips_verify;
    const char *user; /* as given */
    const char *password;
    const char *server_pids;
    const char *json;
    const char *plot;
    const char *key_prefix;
    const char *dir;
    uint64_t connections;
    uint64_t in_flight; /* calls per connection */
    uint64_t rate;      /* operations per second; 0: closed loop */
    uint64_t seconds;
    uint64_t total; /* number of operations, instead of seconds; 0: not set */
    uint64_t warm_up_s;
    uint64_t keys;
    uint64_t key_bytes; /* digits after the prefix */
    uint64_t value_bytes;
    uint64_t limit;
    uint64_t seed;
    uint64_t call_timeout_ms;
    uint64_t rounds;
    uint64_t ttl_s;      /* of leases */
    uint64_t watches;    /* open during the run, on all connections together */
    uint64_t watch_from; /* the revision at which they begin; 0: now */
    bool watch_keys;     /* each watch is of one key */
    bool serializable;
    bool first; /* range: always the first page of all keys */
    bool quiet;
    bool help;
    pid_t pids[BENCH_PIDS_MAX]; /* parsed from server_pids */
    size_t pid_count;
    struct slice user_name; /* parsed from user, like the password behind its colon */
};

/* argv does not include the program's name. False: error says what is wrong. With --help the other
 * flags are not checked. */
bool bench_flags_parse(struct bench_options *ret_options, char *const *argv, int argc,
                       struct error *error) MUST_USE;

void bench_flags_help(FILE *out);

#endif

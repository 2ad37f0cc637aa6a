/* flags.h: holdfast-bench's flag table, and the options that it sets.
 *
 * Owner:  parsed strings point into the arguments.
 * Thread: any. No global state is modified.
 * Errors: a one-line message for the user; the program then exits with BENCH_EXIT_USAGE. */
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

#define BENCH_WORKLOADS(X)                                                           \
    X(PUT, "put", "puts of sequential keys")                                         \
    X(PUT_RANDOM, "put-random", "puts of random keys")                               \
    X(PUT_ONE, "put-one", "puts of a single key")                                    \
    X(TXN, "txn", "transactions that put a key if its mod_revision is unchanged")    \
    X(GET, "get", "linearizable reads of random keys")                               \
    X(GET_SERIALIZABLE, "get-serializable", "serializable reads of random keys")     \
    X(RANGE, "range", "range reads of --limit keys from a random key (see --first)") \
    X(COUNT, "count", "count-only reads of all keys")                                \
    X(MIXED, "mixed", "90% linearizable reads and 10% puts, of random keys")         \
    X(LOAD, "load", "puts each of --keys keys once, in random order, then exits")    \
    X(KUBERNETES, "kubernetes",                                                      \
      "the requests of an API server, on --keys objects of 0.7 to 2.5 KB")           \
    X(KUBERNETES_LARGE, "kubernetes-large",                                          \
      "the same with objects of 10 to 70 KB and node leases")                        \
    X(LEASE, "lease", "grants leases 1 to --keys, then exits")                       \
    X(KEEP_ALIVE, "keep-alive", "renews random leases; run lease first")             \
    X(LOCK, "lock", "acquires and releases one of --keys locks; run lease first")    \
    X(LOGIN, "log-in", "logins as --user")                                           \
    X(ECHO, "echo", "grpc.health.v1.Health/Check: RPC overhead without the store")   \
    X(LIMIT, "limit", "no server: the disk and network latency that a put cannot avoid")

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
    BENCH_CALLS_MAX = 1 << 20, /* in flight, over all connections */
    BENCH_KEY_BYTES_MAX = 1024,
    BENCH_VALUE_BYTES_MAX = 16 << 20,
    BENCH_USER_BYTES_MAX = 256, /* for each of the name and the password */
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
    uint64_t in_flight;   /* calls per connection */
    uint64_t concurrency; /* calls over all connections; 0: no limit */
    uint64_t compact_s;   /* 0: never */
    uint64_t rate;        /* operations per second; 0: closed loop */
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
    uint64_t watches;    /* kept open during the run, over all connections */
    uint64_t watch_from; /* their start revision; 0: now */
    bool watch_keys;     /* each watch covers a single key */
    bool serializable;
    bool first; /* range: always the first page of all keys */
    bool quiet;
    bool help;
    pid_t pids[BENCH_PIDS_MAX]; /* parsed from server_pids */
    size_t pid_count;
    struct slice user_name; /* parsed from `user`, as is a password after its colon */
};

static inline bool bench_is_kubernetes(const struct bench_options *o)
{
    return o->workload == BENCH_KUBERNETES || o->workload == BENCH_KUBERNETES_LARGE;
}

/* Parses argv, which excludes the program name. On failure, returns false and sets `error`. With
 * --help, the other flags are not validated. */
bool bench_flags_parse(struct bench_options *ret_options, char *const *argv, int argc,
                       struct error *error) MUST_USE;

void bench_flags_help(FILE *out);

#endif

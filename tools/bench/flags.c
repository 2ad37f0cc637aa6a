#include "tools/bench/flags.h"

#include <string.h>

#include "base/flags.h"
#include "base/number.h"
#include "tools/bench/kubernetes.h"

const struct bench_workload_name bench_workloads[BENCH_WORKLOAD_COUNT] = {
#define X(id, name, help) { name, help },
    BENCH_WORKLOADS(X)
#undef X
};

#define OPTION(...) FLAG_FIELD(struct bench_options, __VA_ARGS__)

static const struct flag *const flags[] = {
    OPTION(endpoints, "endpoints", FLAG_TEXT, "127.0.0.1:2379",
           "HOST:PORT,...; connections are spread over them"),
    OPTION(cacert, "cacert", FLAG_TEXT, "", "TLS: CA bundle for verifying the servers"),
    OPTION(cert, "cert", FLAG_TEXT, "", "TLS: client certificate file"),
    OPTION(key, "key", FLAG_TEXT, "", "TLS: client key file"),
    OPTION(skips_verify, "insecure-skip-tls-verify", FLAG_BOOL, "false",
           "TLS: do not verify server certificates"),
    OPTION(user, "user", FLAG_TEXT, "", "name:password for authentication"),
    OPTION(password, "password", FLAG_TEXT, "", "password, if not given in --user"),
    OPTION(connections, "connections", FLAG_UINT, "16", "HTTP/2 connections", .min = 1,
           .max = 10000),
    OPTION(in_flight, "in-flight", FLAG_UINT, "4", "maximum concurrent requests per connection",
           .min = 1, .max = 10000),
    OPTION(concurrency, "concurrency", FLAG_UINT, "0",
           "maximum concurrent requests over all connections; 0: no limit", .max = BENCH_CALLS_MAX),
    OPTION(rate, "rate", FLAG_UINT, "0",
           "open loop: total requests/s, timed from their scheduled start; 0: closed loop",
           .max = 10000000),
    OPTION(seconds, "seconds", FLAG_UINT, "10", "duration of the measurement", .min = 1,
           .max = 86400),
    OPTION(total, "total", FLAG_UINT, "0", "number of operations to run, instead of --seconds",
           .max = INT64_MAX),
    OPTION(warm_up_s, "warm-up", FLAG_UINT, "1",
           "seconds of unmeasured load before the measurement", .max = 3600),
    OPTION(keys, "keys", FLAG_UINT, "100000", "number of distinct keys", .min = 1,
           .max = 1000000000),
    OPTION(key_bytes, "key-bytes", FLAG_UINT, "8", "number of decimal digits after the key prefix",
           .min = 1, .max = BENCH_KEY_BYTES_MAX),
    OPTION(key_prefix, "key-prefix", FLAG_TEXT, "", "prefix of all keys"),
    OPTION(value_bytes, "value-bytes", FLAG_UINT, "256", "value size in bytes",
           .max = BENCH_VALUE_BYTES_MAX),
    OPTION(limit, "limit", FLAG_UINT, "100", "keys per range read", .min = 1, .max = 1000000000),
    OPTION(first, "first", FLAG_BOOL, "false",
           "range: start at the first key instead of a random one"),
    OPTION(serializable, "serializable", FLAG_BOOL, "false",
           "range, count: use serializable reads"),
    OPTION(compact_s, "compact-every", FLAG_UINT, "300",
           "kubernetes: seconds between compactions; 0: never", .max = 86400),
    OPTION(ttl_s, "ttl", FLAG_UINT, "3600", "lease: TTL in seconds", .min = 1, .max = 1000000000),
    OPTION(watches, "watches", FLAG_UINT, "0",
           "number of watches to keep open, each on all keys (put-one: on its key; kubernetes: on "
           "one of 91 resource types)",
           .max = 10000000),
    OPTION(watch_keys, "watch-keys", FLAG_BOOL, "false", "make each watch cover a single key"),
    OPTION(watch_from, "watch-from", FLAG_UINT, "0", "start revision of the watches; 0: now",
           .max = INT64_MAX),
    OPTION(seed, "seed", FLAG_UINT, "1", "random seed for choosing keys", .max = INT64_MAX),
    OPTION(call_timeout_ms, "call-timeout", FLAG_UINT, "10000", "request timeout in milliseconds",
           .min = 1, .max = 3600000),
    OPTION(server_pids, "server-pids", FLAG_TEXT, "",
           "PID,...: report the servers' CPU time and bytes written per operation"),
    OPTION(json, "json", FLAG_TEXT, "", "write the result to this file; -: to stdout"),
    OPTION(plot, "plot", FLAG_TEXT, "", "plot the latencies to this SVG file; needs gnuplot"),
    OPTION(quiet, "quiet", FLAG_BOOL, "false", "do not show progress"),
    OPTION(dir, "dir", FLAG_TEXT, ".", "limit: directory on the disk to measure"),
    OPTION(rounds, "rounds", FLAG_UINT, "2000", "limit: samples per measurement", .min = 1,
           .max = 1000000),
    OPTION(help, "help", FLAG_BOOL, "false", "show this help"),
};

static const struct flag_set flag_set = { .flags = flags, .count = sizeof flags / sizeof flags[0] };

static bool workload_set(void *owner, const char *word, struct error *error)
{
    struct bench_options *options = owner;
    if (options->workload != BENCH_WORKLOAD_COUNT)
        return error_set(error, "more than one workload given: %s and %s",
                         bench_workloads[options->workload].name, word);
    for (size_t i = 0; i < BENCH_WORKLOAD_COUNT; i++) {
        if (strcmp(bench_workloads[i].name, word) == 0) {
            options->workload = (enum bench_workload)i;
            return true;
        }
    }
    return error_set(error, "unknown workload \"%s\"; --help lists them", word);
}

static bool pids_parse(struct bench_options *options, struct error *error)
{
    const char *at = options->server_pids;
    while (*at != '\0') {
        char digits[16];
        size_t size = strcspn(at, ",");
        int64_t pid;
        const char *why;
        if (options->pid_count == BENCH_PIDS_MAX)
            return error_set(error, "--server-pids: at most %d processes are allowed",
                             BENCH_PIDS_MAX);
        if (size >= sizeof digits)
            return error_set(error, "--server-pids \"%s\": expected process IDs", at);
        memcpy(digits, at, size);
        digits[size] = '\0';
        if (!number_parse_int(digits, 10, &pid, &why) || pid < 1 || pid > INT32_MAX)
            return error_set(error, "--server-pids \"%s\": expected process IDs", at);
        options->pids[options->pid_count++] = (pid_t)pid;
        at += size + (at[size] == ',');
    }
    return true;
}

static bool user_parse(struct bench_options *options, struct error *error)
{
    size_t size = strlen(options->user);
    const char *colon = options->password[0] == '\0' ? strchr(options->user, ':') : NULL;
    if (colon) {
        size = (size_t)(colon - options->user);
        options->password = colon + 1;
    }
    options->user_name = slice_of(options->user, size);
    if (size > BENCH_USER_BYTES_MAX || strlen(options->password) > BENCH_USER_BYTES_MAX)
        return error_set(error, "--user, --password: at most %d bytes are allowed",
                         BENCH_USER_BYTES_MAX);
    if (size > 0 && options->password[0] == '\0')
        return error_set(error, "--user needs a password: --user name:password");
    return true;
}

/* Checks the rules that involve several flags. */
static bool check(const struct bench_options *o, struct error *error)
{
    uint64_t keys_max = 1;
    for (uint64_t i = 0; i < o->key_bytes && keys_max < o->keys; i++)
        keys_max *= 10;
    if (o->keys > keys_max)
        return error_set(error, "--keys %llu do not fit in --key-bytes %llu digits",
                         (unsigned long long)o->keys, (unsigned long long)o->key_bytes);
    if (strlen(o->key_prefix) > BENCH_KEY_BYTES_MAX)
        return error_set(error, "--key-prefix: at most %d bytes are allowed", BENCH_KEY_BYTES_MAX);
    if (o->connections * o->in_flight > BENCH_CALLS_MAX)
        return error_set(error, "--connections times --in-flight must not exceed %d",
                         BENCH_CALLS_MAX);
    uint64_t slots = o->connections * o->in_flight;
    uint64_t keys_min = bench_is_kubernetes(o) ? bench_kubernetes_keys_min(slots) : slots;
    if ((o->workload == BENCH_TXN || bench_is_kubernetes(o)) && o->keys < keys_min)
        return error_set(
            error, "%s: each in-flight request needs its own keys, so --keys must be at least %llu",
            bench_workloads[o->workload].name, (unsigned long long)keys_min);
    if (o->workload == BENCH_LOGIN && o->user_name.size == 0)
        return error_set(error, "log-in needs --user name:password");
    return true;
}

bool bench_flags_parse(struct bench_options *ret_options, char *const *argv, int argc,
                       struct error *error)
{
    struct bench_options o = { .workload = BENCH_WORKLOAD_COUNT };
    if (!flags_parse(&flag_set, argc, argv, &o, workload_set, error))
        return false;
    if (!o.help) {
        if (o.workload == BENCH_WORKLOAD_COUNT)
            return error_set(error, "no workload given; --help lists them");
        if (!pids_parse(&o, error) || !user_parse(&o, error) || !check(&o, error))
            return false;
    }
    *ret_options = o;
    return true;
}

void bench_flags_help(FILE *out)
{
    fprintf(out, "holdfast-bench [FLAGS] WORKLOAD: benchmarks an etcd v3 server.\n\n"
                 "Workloads:\n");
    for (size_t i = 0; i < BENCH_WORKLOAD_COUNT; i++)
        fprintf(out, "  %-17s %s\n", bench_workloads[i].name, bench_workloads[i].help);
    fprintf(out, "\nFlags:\n");
    for (size_t i = 0; i < flag_set.count; i++) {
        fprintf(out, "  --%-15s %s", flags[i]->name, flags[i]->help);
        if (flags[i]->type != FLAG_BOOL && flags[i]->initial[0] != '\0')
            fprintf(out, " (%s)", flags[i]->initial);
        fputc('\n', out);
    }
    fprintf(out,
            "\n"
            "Before a read workload, run put or load with the same --keys, --key-bytes and\n"
            "--key-prefix. Ctrl-C stops a run and reports the results so far. A broken\n"
            "connection is reopened at the next endpoint; a failed request backs off for 10 ms.\n"
            "Exit codes: 0 success, 1 no request succeeded, 2 usage error.\n");
}

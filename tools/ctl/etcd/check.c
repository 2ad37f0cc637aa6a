/* check perf, check datascale. They use the same workloads and thresholds as etcdctl, so the
 * results are comparable. */
#include <inttypes.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/prng.h"
#include "base/thread.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/check_memory.h"
#include "tools/ctl/etcd/requests.h"

#include "maintenance.pb-c.h"

static const struct flag load_flag = FLAG("load", FLAG_TEXT, "s", "workload size: s, m, l or xl");
static const struct flag perf_prefix_flag =
    FLAG("prefix", FLAG_TEXT, "/etcdctl-check-perf/", "prefix for the test keys");
static const struct flag datascale_prefix_flag =
    FLAG("prefix", FLAG_TEXT, "/etcdctl-check-datascale/", "prefix for the test keys");
static const struct flag auto_compact_flag =
    FLAG("auto-compact", FLAG_BOOL, "false", "compact afterwards");
static const struct flag auto_defrag_flag =
    FLAG("auto-defrag", FLAG_BOOL, "false", "defragment afterwards");

enum { PERF_SECONDS = 60, KEY_BYTES_MAX = 1024, VALUE_BYTES_MAX = 1024, STACK_BYTES = 256 << 10 };

struct model {
    const char *names[2];
    uint64_t puts_per_second; /* for check perf */
    uint64_t puts;            /* for check datascale */
    size_t clients;
};

static const struct model models[] = {
    { { "s", "small" }, 150, 10000, 50 },
    { { "m", "medium" }, 1000, 100000, 200 },
    { { "l", "large" }, 8000, 1000000, 500 },
    { { "xl", "xLarge" }, 15000, 3000000, 1000 },
};

struct load {
    const struct ctl *ctl;
    const struct model *model;
    struct slice prefix;
    size_t key_bytes;
    size_t value_bytes;
    uint64_t puts_per_second; /* 0: unthrottled */
    uint64_t puts_max;
    uint64_t start_ns;
    atomic_uint_fast64_t next;
    pthread_mutex_t lock; /* guards the fields below */
    uint64_t done;
    uint64_t failed;
    struct error failure; /* the last one */
    double seconds_sum;
    double seconds_squares;
    double seconds_max;
};

static void wait_until(uint64_t due_ns)
{
    for (uint64_t now = clock_now_ns(); now < due_ns; now = clock_now_ns())
        IGNORE(poll(NULL, 0, (int)((due_ns - now) / 1000000 + 1)) < 0, "the loop retries");
}

static void load_record(struct load *load, double seconds, const struct client_error *error)
{
    pthread_mutex_lock(&load->lock);
    load->done++;
    load->seconds_sum += seconds;
    load->seconds_squares += seconds * seconds;
    load->seconds_max = seconds > load->seconds_max ? seconds : load->seconds_max;
    if (error != NULL) {
        load->failed++;
        error_set(&load->failure, "%s", error->message);
    }
    pthread_mutex_unlock(&load->lock);
}

static void put_one(struct load *load, struct client *client, struct prng *prng)
{
    CTL_ARENA(arena);
    uint8_t key[KEY_BYTES_MAX] = { 0 };
    static const uint8_t value[VALUE_BYTES_MAX];
    struct client_error error;
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    uint64_t number = prng_next(prng);
    memcpy(key, load->prefix.data, load->prefix.size);
    memcpy(key + load->prefix.size, &number, sizeof number);
    request.key = (ProtobufCBinaryData){ .len = load->prefix.size + load->key_bytes, .data = key };
    request.value = pb_of_slice(slice_of(value, load->value_bytes));
    uint64_t put_start_ns = clock_now_ns();
    bool ok = client_ask(client, &client_kv_put, &request.base, &arena, &error);
    load_record(load, (double)(clock_now_ns() - put_start_ns) / 1e9, ok ? NULL : &error);
}

static void *load_run(void *argument)
{
    struct load *load = argument;
    struct client *client = NULL;
    struct ctl_error error;
    struct prng prng = prng_seeded(clock_now_ns());
    if (!ctl_client_open(load->ctl, load->ctl->args.endpoints, load->ctl->args.endpoint_count,
                         &client, &error))
        return NULL;
    for (;;) {
        uint64_t number = atomic_fetch_add(&load->next, 1);
        if (number >= load->puts_max)
            break;
        if (load->puts_per_second > 0)
            wait_until(load->start_ns + number * 1000000000 / load->puts_per_second);
        put_one(load, client, &prng);
    }
    client_close(client);
    return NULL;
}

/* Sends all puts and waits for their responses, showing progress on a terminal. */
static bool load_generate(struct load *load, struct ctl_error *ret_error)
{
    pthread_t *threads = calloc(load->model->clients, sizeof *threads);
    size_t started = 0;
    if (threads == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    pthread_mutex_init(&load->lock, NULL);
    load->start_ns = clock_now_ns();
    while (started < load->model->clients &&
           thread_start(&threads[started], STACK_BYTES, load_run, load) == 0)
        started++;
    while (isatty(fileno(load->ctl->errors)) && atomic_load(&load->next) < load->puts_max) {
        fprintf(load->ctl->errors, "\r%" PRIuFAST64 " of %" PRIu64 " ", atomic_load(&load->next),
                load->puts_max);
        wait_until(clock_now_ns() + 1000000000);
    }
    for (size_t i = 0; i < started; i++)
        pthread_join(threads[i], NULL);
    free(threads);
    return started > 0 || ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot create a thread");
}

/* ---- setup and cleanup ---- */

static bool model_find(struct ctl *ctl, const struct model **ret_model, struct ctl_error *ret_error)
{
    const char *wanted = ctl_flag_text(&ctl->args, &load_flag);
    for (size_t i = 0; i < sizeof models / sizeof models[0]; i++) {
        if (strcmp(wanted, models[i].names[0]) == 0 || strcmp(wanted, models[i].names[1]) == 0) {
            *ret_model = &models[i];
            return true;
        }
    }
    return ctl_fail(ret_error, CTL_EXIT_BAD_FEATURE, "unknown load option %s", wanted);
}

static bool prefix_is_free(const struct load *load, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    uint8_t end[KEY_BYTES_MAX];
    const char *prefix = (const char *)load->prefix.data;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    if (load->prefix.size == 0 || load->prefix.size + load->key_bytes > KEY_BYTES_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--prefix is empty or too long");
    request.key = pb_of_slice(load->prefix);
    request.range_end = pb_of_slice(ctl_prefix_end(load->prefix, end));
    request.limit = 1;
    const Etcdserverpb__RangeResponse *response =
        ctl_call(load->ctl, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    return response->n_kvs == 0 ||
           ctl_fail(ret_error, CTL_EXIT_INVALID_INPUT,
                    "prefix \"%s\" has keys. Delete with 'holdfastctl del --prefix %s' first",
                    prefix, SHELL_WORD(prefix));
}

/* Deletes the test keys, then compacts and defragments if requested. */
static void clean_up(const struct load *load)
{
    CTL_ARENA(arena);
    const struct ctl *ctl = load->ctl;
    uint8_t end[KEY_BYTES_MAX];
    struct ctl_error error;
    Etcdserverpb__DeleteRangeRequest del = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__CompactionRequest compaction = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    Etcdserverpb__DefragmentRequest defragment = ETCDSERVERPB__DEFRAGMENT_REQUEST__INIT;
    del.key = pb_of_slice(load->prefix);
    del.range_end = pb_of_slice(ctl_prefix_end(load->prefix, end));
    const Etcdserverpb__DeleteRangeResponse *deleted =
        ctl_call(ctl, &client_kv_delete_range, &del.base, &arena, &error);
    if (!deleted) {
        fprintf(ctl->out, "FAIL: Cleanup failed during key deletion: ERROR(%s)\n",
                error.cause.message);
        return;
    }
    compaction.revision = deleted->header->revision;
    compaction.physical = true;
    if (ctl_flag_bool(&ctl->args, &auto_compact_flag)) {
        fprintf(ctl->out, "Compacting with revision %" PRId64 "\n", compaction.revision);
        if (!ctl_call(ctl, &client_kv_compact, &compaction.base, &arena, &error)) {
            fprintf(ctl->out, "FAIL: %s\n", error.cause.message);
            return;
        }
        fprintf(ctl->out, "Compacted with revision %" PRId64 "\n", compaction.revision);
    }
    for (size_t i = 0; ctl_flag_bool(&ctl->args, &auto_defrag_flag) && i < ctl->args.endpoint_count;
         i++) {
        struct slice endpoint = ctl->args.endpoints[i];
        struct ctl one = *ctl;
        one.args.endpoints[0] = endpoint;
        one.args.endpoint_count = 1;
        fprintf(ctl->out, "Defragmenting \"%.*s\"\n", (int)endpoint.size,
                (const char *)endpoint.data);
        if (!ctl_call(&one, &client_maintenance_defragment, &defragment.base, &arena, &error)) {
            fprintf(ctl->out, "FAIL: %s\n", error.cause.message);
            return;
        }
        fprintf(ctl->out, "Defragmented \"%.*s\"\n", (int)endpoint.size,
                (const char *)endpoint.data);
    }
}

/* ---- results ---- */

static bool failures_show(const struct load *load)
{
    if (load->failed > 0)
        fprintf(load->ctl->out, "FAIL: too many errors\nFAIL: ERROR(%s) -> %" PRIu64 "\n",
                load->failure.message, load->failed);
    return load->failed == 0;
}

static bool perf_evaluate(const struct load *load, double seconds)
{
    FILE *out = load->ctl->out;
    double count = load->done > 0 ? (double)load->done : 1;
    double mean = load->seconds_sum / count;
    double deviation = sqrt(fmax(load->seconds_squares / count - mean * mean, 0));
    double rate = (double)load->done / seconds;
    bool throughput_ok = rate / (double)load->puts_per_second > 0.9;
    bool latency_ok = load->seconds_max <= 0.5;
    bool stddev_ok = deviation <= 0.1;
    bool no_errors = failures_show(load);
    fprintf(out,
            throughput_ok ? "PASS: Throughput is %d writes/s\n"
                          : "FAIL: Throughput too low: %d writes/s\n",
            (int)rate + 1);
    fprintf(out,
            latency_ok ? "PASS: Slowest request took %fs\n"
                       : "Slowest request took too long: %fs\n",
            load->seconds_max);
    fprintf(out, stddev_ok ? "PASS: Stddev is %fs\n" : "Stddev too high: %fs\n", deviation);
    fputs(no_errors && throughput_ok && latency_ok && stddev_ok ? "PASS\n" : "FAIL\n", out);
    return no_errors && throughput_ok && latency_ok && stddev_ok;
}

static enum ctl_exit check_perf_run(struct ctl *ctl)
{
    struct ctl_error error;
    static struct load load;
    load.ctl = ctl;
    load.prefix = ctl_flag_slice(&ctl->args, &perf_prefix_flag);
    load.key_bytes = 256;
    load.value_bytes = 1024;
    if (!model_find(ctl, &load.model, &error) || !prefix_is_free(&load, &error))
        return ctl_report(ctl, &error);
    load.puts_per_second = load.model->puts_per_second;
    load.puts_max = load.puts_per_second * PERF_SECONDS;
    if (!load_generate(&load, &error))
        return ctl_report(ctl, &error);
    double seconds = (double)(clock_now_ns() - load.start_ns) / 1e9;
    clean_up(&load);
    return perf_evaluate(&load, seconds) ? CTL_EXIT_SUCCESS : CTL_EXIT_ERROR;
}

static enum ctl_exit check_datascale_run(struct ctl *ctl)
{
    struct ctl_error error;
    static struct load load;
    double before = 0;
    double after = 0;
    load.ctl = ctl;
    load.prefix = ctl_flag_slice(&ctl->args, &datascale_prefix_flag);
    load.key_bytes = 512;
    load.value_bytes = 512;
    if (!model_find(ctl, &load.model, &error) || !prefix_is_free(&load, &error))
        return ctl_report(ctl, &error);
    load.puts_max = load.model->puts;
    if (!ctl_memory_read(ctl, ctl->args.endpoints[0], &before, &error))
        return ctl_report(ctl, &error);
    fprintf(ctl->out,
            "Start data scale check for work load [%" PRIu64 " key-value pairs, %zu bytes per "
            "key-value, %zu concurrent clients].\n",
            load.puts_max, load.key_bytes + load.value_bytes, load.model->clients);
    fflush(ctl->out);
    if (!load_generate(&load, &error) ||
        !ctl_memory_read(ctl, ctl->args.endpoints[0], &after, &error))
        return ctl_report(ctl, &error);
    clean_up(&load);
    if (!failures_show(&load))
        return CTL_EXIT_ERROR;
    fprintf(ctl->out, "PASS: Approximate system memory used : %.2f MB.\n",
            (after - before) / (1 << 20));
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_check_perf_command = {
    .name = "check perf",
    .summary = "Checks whether the cluster sustains a fixed write rate for one minute",
    .is_etcd = true,
    .run = check_perf_run,
    .flags =
        CTL_COMMAND_FLAGS(&load_flag, &perf_prefix_flag, &auto_compact_flag, &auto_defrag_flag),
};

const struct ctl_command ctl_check_datascale_command = {
    .name = "check datascale",
    .summary = "Writes many keys and reports the memory that they use",
    .is_etcd = true,
    .run = check_datascale_run,
    .flags = CTL_COMMAND_FLAGS(&load_flag, &datascale_prefix_flag, &auto_compact_flag,
                               &auto_defrag_flag),
};

/* holdfast-bench: a load generator and benchmark for any etcd v3 server. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/secret.h"
#include "tools/bench/flags.h"
#include "tools/bench/limit.h"
#include "tools/bench/plot.h"
#include "tools/bench/report.h"
#include "tools/bench/run.h"

static int failed(const char *why)
{
    fprintf(stderr, "holdfast-bench: %s\n", why);
    return BENCH_EXIT_FAILED;
}

/* Opens the --json file, or returns stdout. On failure, prints an error and returns NULL. */
static FILE *json_open(const char *path)
{
    if (strcmp(path, "-") == 0)
        return stdout;
    FILE *file = fopen(path, "w");
    if (!file)
        fprintf(stderr, "holdfast-bench: %s: %s\n", path, strerror(errno));
    return file;
}

static int json_close(FILE *file, const char *path)
{
    bool ok = !ferror(file);
    ok = (file == stdout ? fflush(file) : fclose(file)) == 0 && ok;
    if (!ok)
        fprintf(stderr, "holdfast-bench: %s: %s\n", path, strerror(errno));
    return ok ? BENCH_EXIT_OK : BENCH_EXIT_FAILED;
}

static int limit(const struct bench_options *options)
{
    struct bench_limit *found = calloc(1, sizeof *found);
    if (!found)
        return failed("out of memory");
    bench_limit_run(options, found);
    int code = BENCH_EXIT_OK;
    if (strcmp(options->json, "-") != 0)
        bench_report_limit_text(stdout, found);
    if (options->json[0] != '\0') {
        FILE *file = json_open(options->json);
        code = BENCH_EXIT_FAILED;
        if (file) {
            bench_report_limit_json(file, found);
            code = json_close(file, options->json);
        }
    }
    free(found);
    return code;
}

static int report(const struct bench_options *options, const struct bench_result *result)
{
    struct error error;
    int code = result->tally.latency.count > 0 ? BENCH_EXIT_OK : BENCH_EXIT_FAILED;
    if (strcmp(options->json, "-") != 0)
        bench_report_text(stdout, options, result);
    if (options->json[0] != '\0') {
        FILE *file = json_open(options->json);
        if (!file)
            return BENCH_EXIT_FAILED;
        bench_report_json(file, options, result);
        if (json_close(file, options->json) != BENCH_EXIT_OK)
            return BENCH_EXIT_FAILED;
    }
    if (options->plot[0] != '\0' && !bench_plot(options->plot, options, result, &error))
        return failed(error.message);
    return code;
}

static int load(const struct bench_options *options)
{
    struct error error;
    struct bench_result *result = calloc(1, sizeof *result);
    if (!result)
        return failed("out of memory");
    int code = bench_run(options, result, &error) ? report(options, result) : failed(error.message);
    free(result);
    return code;
}

int main(int argc, char **argv)
{
    static struct bench_options options; /* keeps the copy of the password reachable until exit */
    struct error error;
    signal(SIGPIPE, SIG_IGN); /* gnuplot may be missing */
    if (!bench_flags_parse(&options, argv + 1, argc - 1, &error)) {
        fprintf(stderr, "holdfast-bench: %s\n", error.message);
        return BENCH_EXIT_USAGE;
    }
    options.password = (const char *)secret_take(slice_of_text(options.password), 0).data;
    if (options.help) {
        bench_flags_help(stdout);
        return BENCH_EXIT_OK;
    }
    return options.workload == BENCH_LIMIT ? limit(&options) : load(&options);
}

#include "tools/bench/flags.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

enum { WORDS_MAX = 16 };

/* Parses a command line, split at spaces. The copy is static because the options point into it. */
static bool parse(const char *line, struct bench_options *options, struct error *error)
{
    static char text[512];
    char *argv[WORDS_MAX];
    int argc = 0;
    char *rest = text;
    cr_assert_lt(strlen(line), sizeof text);
    memcpy(text, line, strlen(line) + 1);
    for (char *word; (word = strsep(&rest, " ")) != NULL && argc < WORDS_MAX; argc++)
        argv[argc] = word;
    return bench_flags_parse(options, argv, argc, error);
}

Test(bench_flags, every_workload_has_a_name)
{
    for (size_t i = 0; i < BENCH_WORKLOAD_COUNT; i++) {
        struct bench_options options;
        struct error error;
        char line[64];
        snprintf(line, sizeof line, "--user a:b %s", bench_workloads[i].name);
        cr_assert(parse(line, &options, &error), "%s", error.message);
        cr_assert_eq(options.workload, i);
    }
}

Test(bench_flags, parses_values_and_applies_defaults)
{
    struct bench_options o;
    struct error error;
    cr_assert(parse("--connections=100 --in-flight 10 --endpoints a:1,b:2 --quiet range "
                    "--serializable --server-pids 7,12 --rate 5000",
                    &o, &error),
              "%s", error.message);
    cr_assert_eq(o.workload, BENCH_RANGE);
    cr_assert_eq(o.connections, 100);
    cr_assert_eq(o.in_flight, 10);
    cr_assert_eq(o.rate, 5000);
    cr_assert_str_eq(o.endpoints, "a:1,b:2");
    cr_assert(o.quiet && o.serializable && !o.help);
    cr_assert_eq(o.pid_count, 2);
    cr_assert(o.pids[0] == 7 && o.pids[1] == 12);
    cr_assert_eq(o.seconds, 10);
    cr_assert_eq(o.keys, 100000);
    cr_assert_eq(o.value_bytes, 256);
    cr_assert_str_eq(o.json, "");
}

Test(bench_flags, parses_the_user_and_password)
{
    static const struct {
        const char *line, *name, *password;
    } rows[] = {
        { "get", "", "" },
        { "get --user ann:a:b", "ann", "a:b" },
        { "get --user ann --password secret", "ann", "secret" },
        { "get --user ann:x --password secret", "ann:x", "secret" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bench_options o;
        struct error error;
        cr_assert(parse(rows[i].line, &o, &error), "%s", error.message);
        cr_assert(slice_equal(o.user_name, slice_of_text(rows[i].name)), "%s", rows[i].line);
        cr_assert_str_eq(o.password, rows[i].password);
    }
}

Test(bench_flags, help_needs_no_other_arguments)
{
    struct bench_options o;
    struct error error;
    cr_assert(parse("--help", &o, &error));
    cr_assert(o.help);
}

Test(bench_flags, errors_identify_the_mistake)
{
    static const struct {
        const char *line, *text;
    } rows[] = {
        { "--quiet", "no workload given; --help lists them" },
        { "fly", "unknown workload \"fly\"; --help lists them" },
        { "put get", "more than one workload given: put and get" },
        { "put --second 3", "unknown flag --second; did you mean --seconds?" },
        { "put --colour-of-the-sky", "unknown flag --colour-of-the-sky; see --help" },
        { "put --seconds", "--seconds needs a value" },
        { "put --quiet=yes", "--quiet takes no value" },
        { "put --seconds 1s", "--seconds \"1s\": expected a number from 1 to 86400" },
        { "put --connections 0", "--connections \"0\": expected a number from 1 to 10000" },
        { "put --keys 1000 --key-bytes 2", "--keys 1000 do not fit in --key-bytes 2 digits" },
        { "put --connections 10000 --in-flight 1000",
          "--connections times --in-flight must not exceed 1048576" },
        { "txn --keys 63",
          "txn: each in-flight request needs its own keys, so --keys must be at least 64" },
        { "put --user ann", "--user needs a password: --user name:password" },
        { "log-in", "log-in needs --user name:password" },
        { "put --server-pids 1,x", "--server-pids \"x\": expected process IDs" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bench_options o;
        struct error error;
        cr_assert_not(parse(rows[i].line, &o, &error), "%s", rows[i].line);
        cr_assert_str_eq(error.message, rows[i].text);
    }
}

#include <criterion/criterion.h>
#include <stdlib.h>

#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/requests.h"

enum { WORDS_MAX = 16 };

/* Splits `line` at spaces and parses it into `args`. */
static bool parse(const char *line, struct ctl_args *args, struct ctl_error *error)
{
    static char copy[512];
    struct slice words[WORDS_MAX];
    size_t count = 0;
    cr_assert_lt((size_t)snprintf(copy, sizeof copy, "%s", line), sizeof copy);
    char *rest = copy;
    for (char *word = strsep(&rest, " "); word != NULL; word = strsep(&rest, " "))
        words[count++] = slice_of_text(word);
    return ctl_parse(args, ctl_commands, words, count, error);
}

Test(ctl_requests, get_builds_the_right_range)
{
    static const struct {
        const char *line, *key, *end;
        size_t end_size;
    } rows[] = {
        { "get a", "a", "", 0 },
        { "get a c", "a", "c", 1 },
        { "get a --prefix", "a", "b", 1 },
        { "get a\xff --prefix", "a\xff", "b", 1 },
        { "get \xff\xff --prefix", "\xff\xff", "\0", 1 },
        { "get a --from-key", "a", "\0", 1 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        struct ctl_get_request get;
        cr_assert(parse(rows[i].line, &args, &error));
        cr_assert(ctl_get_parse(&args, &get, &error), "%s", rows[i].line);
        cr_assert(slice_equal(slice_of_pb(get.request.key), slice_of_text(rows[i].key)));
        cr_assert(slice_equal(slice_of_pb(get.request.range_end),
                              slice_of(rows[i].end, rows[i].end_size)),
                  "%s", rows[i].line);
        free(get.range_end);
    }
}

Test(ctl_requests, errors_match_the_texts_and_exit_codes_of_etcdctl)
{
    static const struct {
        const char *line, *text;
        enum ctl_exit code;
    } rows[] = {
        { "get", "get command needs one argument as key and an optional argument as range_end",
          CTL_EXIT_BAD_ARGS },
        { "get a --prefix --from-key",
          "`--prefix` and `--from-key` cannot be set at the same time, choose one",
          CTL_EXIT_BAD_ARGS },
        { "get a b --prefix",
          "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
          CTL_EXIT_BAD_ARGS },
        { "get a --keys-only --count-only",
          "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
          CTL_EXIT_BAD_ARGS },
        { "get a --order x", "bad sort order x", CTL_EXIT_BAD_FEATURE },
        { "get a --sort-by x", "bad sort target x", CTL_EXIT_BAD_FEATURE },
        { "get a --consistency x", "unknown consistency flag \"x\"", CTL_EXIT_BAD_FEATURE },
        { "get a --min-mod-rev 5 --max-mod-rev 4", "getMinModRev(=5) > getMaxModRev(=4)",
          CTL_EXIT_BAD_FEATURE },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        struct ctl_get_request get;
        cr_assert(parse(rows[i].line, &args, &error));
        cr_assert_not(ctl_get_parse(&args, &get, &error), "%s", rows[i].line);
        cr_assert_str_eq(error.cause.message, rows[i].text);
        cr_assert_eq(error.code, rows[i].code);
    }
}

Test(ctl_requests, put_takes_a_value_or_asks_for_input)
{
    static struct ctl_args args;
    struct ctl_error error;
    struct ctl_put_request put;
    cr_assert(parse("put k v --lease 1f --prev-kv", &args, &error));
    cr_assert(ctl_put_parse(&args, &put, &error));
    cr_assert_eq(put.request.lease, 31);
    cr_assert(put.request.prev_kv);
    cr_assert_not(put.wants_input);
    cr_assert(parse("put k", &args, &error) && ctl_put_parse(&args, &put, &error));
    cr_assert(put.wants_input);
    cr_assert(parse("put k --ignore-value", &args, &error) && ctl_put_parse(&args, &put, &error));
    cr_assert_not(put.wants_input);
    cr_assert(parse("put k v --ignore-value", &args, &error));
    cr_assert_not(ctl_put_parse(&args, &put, &error));
    cr_assert(parse("put k v --lease=zz", &args, &error));
    cr_assert_not(ctl_put_parse(&args, &put, &error));
    cr_assert_eq(error.code, CTL_EXIT_BAD_ARGS);
}

Test(ctl_requests, ascending_keys_are_not_sorted_again)
{
    static struct ctl_args args;
    struct ctl_error error;
    struct ctl_get_request get;
    cr_assert(parse("get a b --order ascend", &args, &error) && ctl_get_parse(&args, &get, &error));
    cr_assert_eq(get.request.sort_order, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE);
    cr_assert(parse("get a b --order descend --sort-by modify", &args, &error) &&
              ctl_get_parse(&args, &get, &error));
    cr_assert_eq(get.request.sort_order, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);
    cr_assert_eq(get.request.sort_target, ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD);
}

#include "base/flags.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/buffer.h"

struct settings {
    const char *out;
    const char *unset;
    bool is_quiet;
    int64_t rev;
    uint64_t count;
    uint64_t wait_ms;
    const char *argument;
};

static const struct flag *const flags[] = {
    FLAG_FIELD(struct settings, out, "write-out", FLAG_TEXT, "simple", "", .letter = 'w'),
    FLAG_FIELD(struct settings, unset, "unset", FLAG_TEXT, NULL, ""),
    FLAG_FIELD(struct settings, is_quiet, "quiet", FLAG_BOOL, "false", "", .letter = 'q'),
    FLAG_FIELD(struct settings, rev, "rev", FLAG_INT, "-1", ""),
    FLAG_FIELD(struct settings, count, "count", FLAG_UINT, "2", "", .min = 1, .max = 9),
    FLAG_FIELD(struct settings, wait_ms, "wait", FLAG_DURATION, "1s", "", .max = 60000),
};
static const struct flag_set set = { flags, sizeof flags / sizeof flags[0], "old-" };

static char *argv[16];
static struct error error;

/* Splits the line at its spaces into argv, and returns the number of words. */
static int split(const char *line)
{
    static char copy[256];
    int count = 0;
    snprintf(copy, sizeof copy, "%s", line);
    for (char *rest = copy; rest != NULL;)
        argv[count++] = strsep(&rest, " ");
    return count;
}

static void expect_tokens(enum flag_syntax syntax, const char *line, const char *expected)
{
    static const char *const kinds[] = {
        [FLAG_TOKEN_ARGUMENT] = "argument", [FLAG_TOKEN_DASHES] = "dashes",
        [FLAG_TOKEN_UNKNOWN] = "unknown",   [FLAG_TOKEN_UNKNOWN_LETTER] = "letter",
        [FLAG_TOKEN_NO_VALUE] = "missing",
    };
    char text[256];
    struct buffer b = buffer_text(text, sizeof text);
    struct flag_scanner scanner = {
        .set = &set, .syntax = syntax, .argv = argv, .count = (size_t)split(line)
    };
    for (struct flag_token t; flag_scan(&scanner, &t);) {
        bool is_flag = t.kind == FLAG_TOKEN_FLAG;
        struct slice shown = is_flag ? t.value : t.name.data ? t.name : t.word;
        buffer_add_format(&b, "%s(%.*s)", is_flag ? t.flag->name : kinds[t.kind], (int)shown.size,
                          (const char *)shown.data);
    }
    cr_assert_str_eq(text, expected, "%s: %s", line, text);
}

Test(flags, both_syntaxes_read_long_flags)
{
    static const char *const rows[][2] = {
        { "--rev 1 --rev=2=3 --rev=", "rev(1)rev(2=3)rev()" },
        { "--rev --quiet", "rev(--quiet)" },
        { "--quiet false --quiet=false", "quiet(true)argument(false)quiet(false)" },
        { "--re=1 --revs 1", "unknown(re)unknown(revs)argument(1)" },
        { "--old-rev 1 --old-", "rev(1)unknown(old-)" },
        { " --rev", "argument()missing(rev)" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        expect_tokens(FLAG_SYNTAX_GO, rows[i][0], rows[i][1]);
        expect_tokens(FLAG_SYNTAX_POSIX, rows[i][0], rows[i][1]);
    }
}

Test(flags, go_syntax_has_no_short_flags)
{
    expect_tokens(FLAG_SYNTAX_GO, "-rev 1 -quiet=0 -q", "rev(1)quiet(0)unknown(q)");
    expect_tokens(FLAG_SYNTAX_GO, "- -- ---rev", "unknown()unknown()unknown(-rev)");
}

Test(flags, posix_syntax_has_short_flags_and_dashes)
{
    static const char *const rows[][2] = {
        { "-w a -wb -w=c -w=", "write-out(a)write-out(b)write-out(c)write-out()" },
        { "-qwa -qw b -q=0", "quiet(true)write-out(a)quiet(true)write-out(b)quiet(0)" },
        { "-qxq a -qw", "quiet(true)letter(x)argument(a)quiet(true)missing(w)" },
        { "- -- -q --", "argument(-)dashes(--)argument(-q)argument(--)" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        expect_tokens(FLAG_SYNTAX_POSIX, rows[i][0], rows[i][1]);
}

Test(flags, words_may_contain_nul_bytes)
{
    const struct slice words[] = { slice_of("-wa\0b", 5), slice_of("-\0", 2) };
    struct flag_scanner scanner = {
        .set = &set, .syntax = FLAG_SYNTAX_POSIX, .words = words, .count = 2
    };
    struct flag_token token;
    cr_assert(flag_scan(&scanner, &token) && slice_equal(token.value, slice_of("a\0b", 3)));
    cr_assert(flag_scan(&scanner, &token) && token.kind == FLAG_TOKEN_UNKNOWN_LETTER);
}

static bool on_argument(void *options, const char *argument, struct error *failure)
{
    ((struct settings *)options)->argument = argument;
    return strcmp(argument, "bad") != 0 || error_set(failure, "rejected");
}

Test(flags, parse_stores_defaults_and_then_values)
{
    struct settings s = { .unset = "kept" };
    cr_assert(flags_parse(&set, 0, argv, &s, NULL, &error));
    cr_assert_str_eq(s.out, "simple");
    cr_assert_str_eq(s.unset, "kept");
    cr_assert(!s.is_quiet && s.rev == -1 && s.count == 2 && s.wait_ms == 1000);

    int argc = split("-qwjson --rev 0x10 --count=9 --wait 1m -- -a");
    cr_assert(flags_parse(&set, argc, argv, &s, on_argument, &error), "%s", error.message);
    cr_assert_str_eq(s.out, "json");
    cr_assert_str_eq(s.argument, "-a");
    cr_assert(s.is_quiet && s.rev == 16 && s.count == 9 && s.wait_ms == 60000);
}

Test(flags, parse_explains_mistakes)
{
    static const char *const rows[][2] = {
        { "--count 0", "--count \"0\": expected a number from 1 to 9" },
        { "--count 10", "--count \"10\": expected a number from 1 to 9" },
        { "--count 0x1", "--count \"0x1\": expected a number from 1 to 9" },
        { "--rev x", "--rev \"x\": invalid syntax" },
        { "--wait 5", "--wait \"5\": missing unit in duration" },
        { "--wait 61s", "--wait \"61s\": invalid duration" },
        { "--wait", "--wait needs a value" },
        { "--quiet=true", "--quiet takes no value" },
        { "--cuont", "unknown flag --cuont; did you mean --count?" },
        { "--something", "unknown flag --something; see --help" },
        { "-x", "unknown flag -x; see --help" },
        { "bad", "rejected" },
    };
    struct settings s;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_assert_not(flags_parse(&set, split(rows[i][0]), argv, &s, on_argument, &error));
        cr_assert_str_eq(error.message, rows[i][1]);
    }
    cr_assert_not(flags_parse(&set, split("a"), argv, &s, NULL, &error));
    cr_assert_str_eq(error.message, "unexpected argument \"a\"");
}

Test(flags, lists_keep_empty_items_except_the_last)
{
    static const char *const items[] = { "a", "", "b c" };
    struct slice list = slice_of_text("a,,b c,");
    struct slice item;
    for (size_t i = 0; i < sizeof items / sizeof items[0]; i++)
        cr_assert(flag_list_next(&list, &item) && slice_equal(item, slice_of_text(items[i])));
    cr_assert_not(flag_list_next(&list, &item));
}

Test(flags, variables_map_to_flags_and_back)
{
    char name[2 * FLAG_NAME_BYTES_MAX] = "";
    flag_env_name(flags[0], name);
    cr_assert_str_eq(name, "WRITE_OUT");
    cr_assert_eq(flags_find_env(&set, slice_of_text(name)), flags[0]);
    cr_assert_eq(flags_find_env(&set, slice_of_text("OLD_WRITE_OUT")), flags[0]);
    cr_assert_null(flags_find_env(&set, slice_of_text("WRITE")));
    cr_assert_null(flags_find_env(&set, slice_of(name, sizeof name)));
}

static unsigned distance(const char *a, const char *b)
{
    return flag_name_distance(slice_of_text(a), slice_of_text(b));
}

Test(flags, distance_counts_edits)
{
    static const char zeros[1000];
    cr_assert_eq(distance("get", "get"), 0);
    cr_assert_eq(distance("gte", "get"), 1);
    cr_assert_eq(distance("gett", "get"), 1);
    cr_assert_eq(distance("prefx", "prefix"), 1);
    cr_assert_eq(distance("", "abc"), 3);
    cr_assert_geq(distance("bogus", "txn"), 4);
    cr_assert_eq(flag_name_distance(slice_of(zeros, sizeof zeros), slice_of_text("a")),
                 FLAG_NAME_BYTES_MAX);
}

Test(flags, the_nearest_flag_is_within_the_limit)
{
    cr_assert_eq(flags_nearest(&set, slice_of_text("wai"), 9), flags[5]);
    cr_assert_eq(flags_nearest(&set, slice_of_text("wa"), 2), flags[5]);
    cr_assert_null(flags_nearest(&set, slice_of_text("wa"), 1));
}

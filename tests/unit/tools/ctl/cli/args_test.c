#include <criterion/criterion.h>
#include <stdlib.h>

#include "tools/ctl/commands.h"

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

/* Returns the parsed command's flag with this name. */
static const struct flag *command_flag(const struct ctl_args *args, const char *name)
{
    const struct flag *const *flag = args->command->flags;
    while (*flag != NULL && strcmp((*flag)->name, name) != 0)
        flag++;
    cr_assert_not_null(*flag, "--%s", name);
    return *flag;
}

Test(ctl_args, commands_are_found_among_flags)
{
    static const struct {
        const char *line, *command;
        size_t argument_count;
    } rows[] = {
        { "get a", "get", 1 },
        { "-w json get a b", "get", 2 },
        { "--write-out=json --hex get a", "get", 1 },
        { "endpoint status --cluster", "endpoint status", 0 },
        { "endpoint --cluster status", "endpoint status", 0 },
        { "mem li", "member list", 0 },
        { "compa 5", "compaction", 1 },
        { "get -- --prefix", "get", 1 },
        { "put k -- -1", "put", 2 },
        { "put -", "put", 1 },
        { "help endpoint status", "help", 2 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        cr_assert(parse(rows[i].line, &args, &error), "%s", rows[i].line);
        cr_assert_not_null(args.command, "%s", rows[i].line);
        cr_assert_str_eq(args.command->name, rows[i].command);
        cr_assert_eq(args.argument_count, rows[i].argument_count, "%s", rows[i].line);
    }
}

Test(ctl_args, records_the_position_of_a_double_dash)
{
    static const struct {
        const char *line;
        size_t dashes_at, argument_count;
    } rows[] = {
        { "watch a", SIZE_MAX, 1 }, { "watch a b -- echo -n", 2, 4 }, { "watch -- echo", 0, 1 },
        { "watch a --", 1, 1 },     { "-- watch a", SIZE_MAX, 1 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        cr_assert(parse(rows[i].line, &args, &error), "%s", rows[i].line);
        cr_assert_eq(args.dashes_at, rows[i].dashes_at, "%s", rows[i].line);
        cr_assert_eq(args.argument_count, rows[i].argument_count, "%s", rows[i].line);
    }
}

Test(ctl_args, accepts_every_syntax_for_a_flag_value)
{
    static const char *const lines[] = { "get a -w json", "get a -wjson", "get a -w=json",
                                         "get a --write-out json", "get -w simple a -w json" };
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        cr_assert(parse(lines[i], &args, &error), "%s", lines[i]);
        cr_assert_str_eq(ctl_flag_text(&args, &ctl_write_out_flag), "json");
        cr_assert_eq(args.argument_count, 1);
    }
}

Test(ctl_args, parses_values_and_applies_defaults)
{
    static struct ctl_args args;
    struct ctl_error error;
    cr_assert(parse("get a --prefix --keys-only=false --limit 0x10 --command-timeout=1m30s "
                    "--endpoints a:1,b:2 --endpoints c:3",
                    &args, &error));
    cr_assert(ctl_flag_bool(&args, command_flag(&args, "prefix")));
    cr_assert_not(ctl_flag_bool(&args, command_flag(&args, "keys-only")));
    cr_assert_eq(ctl_flag_int(&args, command_flag(&args, "limit")), 16);
    cr_assert_eq(ctl_flag_ms(&args, &ctl_command_timeout_flag), 90000);
    cr_assert_eq(ctl_flag_ms(&args, &ctl_dial_timeout_flag), 2000);
    cr_assert_eq(args.endpoint_count, 3);
    cr_assert(slice_equal(args.endpoints[1], slice_of_text("b:2")));
    cr_assert(slice_equal(args.endpoints[2], slice_of_text("c:3")));
    cr_assert(parse("get a", &args, &error));
    cr_assert_eq(args.endpoint_count, 1);
}

Test(ctl_args, a_window_may_last_months_but_a_timeout_may_not)
{
    static struct ctl_args args;
    struct ctl_error error;
    cr_assert(parse("backup prune --window 720h", &args, &error));
    cr_assert_eq(ctl_flag_ms(&args, command_flag(&args, "window")), 2592000000);
    cr_assert_not(parse("get a --command-timeout 720h", &args, &error));
}

Test(ctl_args, flags_with_the_same_name_are_scoped_to_their_command)
{
    static struct ctl_args args;
    struct ctl_error error;
    cr_assert(parse("get a --rev 7", &args, &error));
    cr_assert_eq(ctl_flag_int(&args, command_flag(&args, "rev")), 7);
    cr_assert_eq(ctl_flag_int(&args, ctl_hashkv_command.flags[0]), 0);
    cr_assert(parse("endpoint hashkv --rev 8", &args, &error));
    cr_assert_eq(ctl_flag_int(&args, command_flag(&args, "rev")), 8);
}

Test(ctl_args, errors_identify_the_mistake)
{
    static const struct {
        const char *line, *text;
        enum ctl_exit code;
    } rows[] = {
        { "get a --prefx", "unknown flag: --prefx\n\nDid you mean this?\n\t--prefix",
          CTL_EXIT_ERROR },
        { "put a b --prefix", "unknown flag: --prefix", CTL_EXIT_ERROR },
        { "--endpoint a:1 get k", "unknown flag: --endpoint\n\nDid you mean this?\n\t--endpoints",
          CTL_EXIT_ERROR },
        { "get a --utterly", "unknown flag: --utterly", CTL_EXIT_ERROR },
        { "get a -q", "unknown shorthand flag: 'q' in -q", CTL_EXIT_ERROR },
        { "gett a", "unknown command \"gett\" for \"holdfastctl\"\n\nDid you mean this?\n\tget",
          CTL_EXIT_ERROR },
        { "backup verfy",
          "unknown command \"backup verfy\" for \"holdfastctl\"\n\nDid you mean this?\n\tbackup "
          "verify",
          CTL_EXIT_ERROR },
        { "health",
          "unknown command \"health\" for \"holdfastctl\"\n\nDid you mean "
          "this?\n\tdoctor\n\tendpoint health",
          CTL_EXIT_ERROR },
        { "failover",
          "unknown command \"failover\" for \"holdfastctl\"\n\nDid you mean this?\n\tstandby "
          "switch\n\tstandby promote",
          CTL_EXIT_ERROR },
        { "--version", "unknown flag: --version\n\nDid you mean this?\n\tholdfastctl version",
          CTL_EXIT_ERROR },
        { "bogus", "unknown command \"bogus\" for \"holdfastctl\"", CTL_EXIT_ERROR },
        { "get a --limit", "flag needs an argument: --limit", CTL_EXIT_ERROR },
        { "get a --limit x",
          "invalid argument \"x\" for \"--limit\" flag: strconv.ParseInt: parsing \"x\": invalid "
          "syntax",
          CTL_EXIT_ERROR },
        { "get a --prefix=maybe",
          "invalid argument \"maybe\" for \"--prefix\" flag: strconv.ParseBool: parsing \"maybe\": "
          "invalid syntax",
          CTL_EXIT_ERROR },
        { "get a --dial-timeout 5",
          "invalid argument \"5\" for \"--dial-timeout\" flag: time: missing unit in duration "
          "\"5\"",
          CTL_EXIT_ERROR },
        { "get 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15", NULL, CTL_EXIT_SUCCESS },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        static struct ctl_args args;
        struct ctl_error error;
        bool ok = parse(rows[i].line, &args, &error);
        cr_assert_eq(ok, rows[i].text == NULL, "%s", rows[i].line);
        if (ok)
            continue;
        cr_assert_str_eq(error.cause.message, rows[i].text);
        cr_assert_eq(error.code, rows[i].code);
    }
}

Test(ctl_args, a_missing_or_incomplete_command_shows_help)
{
    static struct ctl_args args;
    struct ctl_error error;
    cr_assert(ctl_parse(&args, ctl_commands, NULL, 0, &error));
    cr_assert_null(args.command);
    cr_assert(parse("endpoint", &args, &error));
    cr_assert_null(args.command);
    cr_assert(slice_equal(args.group, slice_of_text("endpoint")));
}

Test(ctl_args, a_flag_overrides_the_environment)
{
    static struct ctl_args args;
    struct ctl_error error;
    const char *unknown = NULL;
    char *environment[] = { (char[]){ "ETCDCTL_API=3" },
                            (char[]){ "ETCDCTL_ENDPOINTS=e:1" },
                            (char[]){ "HOLDFASTCTL_ENDPOINTS=h:1" },
                            (char[]){ "ETCDCTL_WRITE_OUT=fields" },
                            (char[]){ "ETCDCTL_DIAL_TIMEOUT=1s" },
                            NULL };
    cr_assert(parse("get a -w json", &args, &error));
    cr_assert(ctl_parse_environment(&args, environment, &unknown, &error));
    cr_assert_null(unknown);
    cr_assert_str_eq(ctl_flag_text(&args, &ctl_write_out_flag), "json");
    cr_assert_eq(args.endpoint_count, 1);
    cr_assert(slice_equal(args.endpoints[0], slice_of_text("h:1")));
    cr_assert_eq(ctl_flag_ms(&args, &ctl_dial_timeout_flag), 1000);
}

Test(ctl_args, a_server_on_the_command_line_overrides_all_variables)
{
    static struct ctl_args args;
    struct ctl_error error;
    const char *unknown = NULL;
    char *environment[] = { (char[]){ "HOLDFASTCTL_ENDPOINTS=h:1" },
                            (char[]){ "ETCDCTL_SOCKET=/other" }, NULL };
    cr_assert(parse("get a --socket /data", &args, &error));
    cr_assert(ctl_parse_environment(&args, environment, &unknown, &error));
    cr_assert_not(ctl_flag_is_given(&args, &ctl_endpoints_flag));
    cr_assert_str_eq(ctl_flag_text(&args, &ctl_socket_flag), "/data");

    cr_assert(parse("get a --endpoints e:1", &args, &error));
    cr_assert(ctl_parse_environment(&args, environment, &unknown, &error));
    cr_assert_not(ctl_flag_is_given(&args, &ctl_socket_flag));
    cr_assert(slice_equal(args.endpoints[0], slice_of_text("e:1")));
}

Test(ctl_args, unknown_and_invalid_variables_are_reported)
{
    static struct ctl_args args;
    struct ctl_error error;
    const char *unknown = NULL;
    char *misspelled[] = { (char[]){ "HOLDFASTCTL_ENDPOINT=x" }, NULL };
    char *bad[] = { (char[]){ "ETCDCTL_HEX=perhaps" }, NULL };
    cr_assert(parse("get a", &args, &error));
    cr_assert(ctl_parse_environment(&args, misspelled, &unknown, &error));
    cr_assert_str_eq(unknown, "HOLDFASTCTL_ENDPOINT=x");
    cr_assert_not(ctl_parse_environment(&args, bad, &unknown, &error));
}

Test(ctl_args, every_flag_has_a_valid_default_and_a_unique_name)
{
    static const struct ctl_args defaults;
    for (size_t i = 0; i < ctl_global_flags.count; i++)
        cr_assert_not(ctl_flag_is_given(&defaults, ctl_global_flags.flags[i]));
    for (const struct ctl_command *const *c = ctl_commands; *c != NULL; c++) {
        cr_assert_neq((*c)->run == NULL, (*c)->call == NULL, "%s", (*c)->name);
        struct flag_set earlier = { .flags = (*c)->flags };
        for (; earlier.flags != NULL && earlier.flags[earlier.count] != NULL; earlier.count++) {
            const struct flag *flag = earlier.flags[earlier.count];
            struct slice name = slice_of_text(flag->name);
            cr_assert_not(ctl_flag_is_given(&defaults, flag)); /* asserts that the default parses */
            cr_assert(!flags_find(&earlier, name) && !flags_find(&ctl_global_flags, name),
                      "%s --%s", (*c)->name, flag->name);
        }
        cr_assert_leq(earlier.count + ctl_global_flags.count, CTL_COMMAND_FLAG_COUNT_MAX);
    }
}

Test(ctl_args, values_can_be_copied_and_overridden)
{
    static struct ctl_args args;
    struct ctl_error error;
    cr_assert(parse("migrate --user a --from-user b --cert c", &args, &error));
    ctl_flag_copy(&args, &ctl_user_flag, command_flag(&args, "from-user"));
    ctl_flag_copy(&args, &ctl_cert_flag, command_flag(&args, "from-cert"));
    cr_assert_str_eq(ctl_flag_text(&args, &ctl_user_flag), "b");
    cr_assert_str_eq(ctl_flag_text(&args, &ctl_cert_flag), "");
    cr_assert_not(ctl_flag_is_given(&args, &ctl_cert_flag));
    ctl_flag_override(&args, &ctl_dial_timeout_flag)->ms += 1;
    cr_assert_eq(ctl_flag_ms(&args, &ctl_dial_timeout_flag), 2001);
    cr_assert_not(ctl_flag_is_given(&args, &ctl_dial_timeout_flag));
}

/* holdfastctl: parses the command line, chooses the format, runs one command, and checks that its
 * output was written. */
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "server/daemon/options.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/cli/control.h"
#include "tools/ctl/cli/discovery.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/password.h"
#include "tools/ctl/cli/region.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/context.h"

enum { WORD_COUNT_MAX = 1024 };

static bool format_choose(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct slice wanted = ctl_flag_slice(&ctl->args, &ctl_write_out_flag);
    for (ctl->format = 0; ctl->format < CTL_FORMAT_COUNT; ctl->format++) {
        if (slice_is_text(wanted, ctl_format_names[ctl->format]))
            return true;
    }
    return ctl_fail(ret_error, CTL_EXIT_BAD_FEATURE, "unsupported output format");
}

/* Refuses what our own commands would otherwise ignore. A stray word may be meant as a query, as in
 * `standby promote status`. */
static bool usage_check(const struct ctl *ctl, struct ctl_error *ret_error)
{
    const struct ctl_command *c = ctl->args.command;
    if (c->is_etcd)
        return true;
    ASSERT(c->has_json != c->is_action);
    if (c->arguments == NULL && ctl->args.argument_count > 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s takes no arguments", c->name);
    return ctl->format == CTL_SIMPLE || ctl->format == CTL_JSON ||
           ctl_fail(ret_error, CTL_EXIT_BAD_FEATURE,
                    "%s does not support the output format %s: use -w simple or -w json", c->name,
                    ctl_format_names[ctl->format]);
}

static void debug_print(const struct ctl *ctl)
{
    for (size_t i = 0; i < ctl_global_flags.count; i++) {
        const struct flag *flag = ctl_global_flags.flags[i];
        char name[FLAG_NAME_BYTES_MAX + 1];
        flag_env_name(flag, name);
        fprintf(stderr, "HOLDFASTCTL_%s=%s\n", name, ctl_flag_text(&ctl->args, flag));
    }
}

static bool args_parse(struct ctl *ctl, const struct slice *words, size_t count,
                       struct ctl_error *ret_error)
{
    const char *unknown = NULL;
    if (!ctl_parse(&ctl->args, ctl_commands, words, count, ret_error))
        return false;
    ctl_passwords_hide(&ctl->args);
    if (!ctl_parse_environment(&ctl->args, environ, &unknown, ret_error))
        return false;
    if (unknown != NULL)
        fprintf(stderr, "Warning: unrecognized environment variable %.*s\n",
                (int)strcspn(unknown, "="), unknown);
    return true;
}

static bool server_choose(struct ctl *ctl, struct ctl_error *ret_error)
{
    return prefix_into_apply(&ctl->args, ret_error) && ctl_context_apply(ctl, ret_error) &&
           ctl_control_choose(ctl, ctl->node ? ctl->node->control_socket : NULL, ret_error) &&
           ctl_discovery_choose(ctl, ret_error) && ctl_credentials_parse(ctl, ret_error) &&
           ctl_region_choose(ctl, ret_error);
}

static enum ctl_exit run(struct ctl *ctl, const struct slice *words, size_t count)
{
    struct ctl_error error;
    if (!args_parse(ctl, words, count, &error)) {
        enum ctl_exit code = ctl_report(ctl, &error);
        fprintf(stderr, "Run 'holdfastctl help%s%s' for usage.\n",
                ctl->args.command == NULL ? "" : " ",
                ctl->args.command == NULL ? "" : ctl->args.command->name);
        return code;
    }
    if (ctl->args.command == NULL || ctl_flag_bool(&ctl->args, &ctl_help_flag))
        return ctl_help_run(ctl);
    if (!format_choose(ctl, &error) || !usage_check(ctl, &error) || !server_choose(ctl, &error))
        return ctl_report(ctl, &error);
    ctl->hex = ctl_flag_bool(&ctl->args, &ctl_hex_flag);
    if (ctl_flag_bool(&ctl->args, &ctl_debug_flag))
        debug_print(ctl);
    return output_command_run(ctl);
}

/* Returns "etcdctl" or "etcdutl" if the program was invoked under that name, as existing scripts
 * do. */
static const char *alias_of(const char *path)
{
    static const char *const aliases[] = { "etcdctl", "etcdutl" };
    const char *slash = strrchr(path, '/');
    const char *name = slash == NULL ? path : slash + 1;
    for (size_t i = 0; i < sizeof aliases / sizeof aliases[0]; i++)
        if (strcmp(name, aliases[i]) == 0)
            return aliases[i];
    return NULL;
}

int main(int argc, char **argv)
{
    static struct ctl ctl;
    static struct slice words[WORD_COUNT_MAX];
    size_t count = 0;
    ctl = (struct ctl){
        .alias = argc > 0 ? alias_of(argv[0]) : NULL, .in = stdin, .out = stdout, .errors = stderr
    };
    for (int i = 1; i < argc; i++) {
        if (count == WORD_COUNT_MAX) {
            fputs("Error: too many arguments\n", stderr);
            return CTL_EXIT_BAD_ARGS;
        }
        words[count++] = slice_of_text(argv[i]);
    }
    enum ctl_exit code = run(&ctl, words, count);
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fputs("Error: could not write all output\n", stderr);
        code = code == CTL_EXIT_SUCCESS ? CTL_EXIT_IO : code;
    }
    return (int)code;
}

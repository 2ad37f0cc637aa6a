#include <string.h>

#include "tools/ctl/commands.h"

enum { NAME_COLUMN_BYTES = 38 };

/* The version of etcdutl whose commands this program supports. */
#define ETCD_VERSION "3.7.5"

static void print_flag(FILE *out, const struct flag *f)
{
    static const char *const kinds[] = {
        [FLAG_BOOL] = "",        [FLAG_INT] = " <number>",        [FLAG_UINT] = " <number>",
        [FLAG_TEXT] = " <text>", [FLAG_DURATION] = " <duration>", [FLAG_LIST] = " <list>"
    };
    int width = f->letter == 0 ? fprintf(out, "      --%s%s", f->name, kinds[f->type])
                               : fprintf(out, "  -%c, --%s%s", f->letter, f->name, kinds[f->type]);
    fprintf(out, "%*s%s", width < NAME_COLUMN_BYTES ? NAME_COLUMN_BYTES - width : 1, "", f->help);
    if (f->initial[0] != '\0' && strcmp(f->initial, "false") != 0 && strcmp(f->initial, "0") != 0)
        fprintf(out, " (default %s)", f->initial);
    fputc('\n', out);
}

static void print_global_flags(FILE *out)
{
    fputs("\nGLOBAL FLAGS:\n", out);
    for (size_t i = 0; i < ctl_global_flags.count; i++)
        print_flag(out, ctl_global_flags.flags[i]);
    fputs("\n"
          "Each global flag can also be set in the environment, for example --endpoints as\n"
          "HOLDFASTCTL_ENDPOINTS or ETCDCTL_ENDPOINTS. The flag takes precedence.\n"
          "Durations are written as 500ms, 5s or 1m30s.\n",
          out);
}

static void print_section(FILE *out, const char *heading, const char *text)
{
    if (text == NULL)
        return;
    fprintf(out, "\n%s:\n", heading);
    for (const char *line = text; *line != '\0';) {
        int size = (int)strcspn(line, "\n");
        fprintf(out, size == 0 ? "%.*s\n" : "  %.*s\n", size, line);
        line += size + (line[size] == '\n');
    }
}

static void print_command(FILE *out, const struct ctl_command *command)
{
    fprintf(out, "NAME:\n  %s - %s\n\nUSAGE:\n  holdfastctl %s", command->name, command->summary,
            command->name);
    fprintf(out, "%s%s [flags]\n", command->arguments ? " " : "",
            command->arguments ? command->arguments : "");
    print_section(out, "DESCRIPTION", command->details);
    print_section(out, "EXAMPLES", command->examples);
    if (command->has_json || command->is_action)
        print_section(out, "OUTPUT FORMATS", "simple, json");
    if (command->flags != NULL) {
        fputs("\nFLAGS:\n", out);
        for (size_t i = 0; command->flags[i] != NULL; i++)
            print_flag(out, command->flags[i]);
    }
    fputs(
        "\nGLOBAL FLAGS:\n  Run `holdfastctl options` for --endpoints, --context and the others.\n",
        out);
}

static void print_command_line(FILE *out, const struct ctl_command *command)
{
    fprintf(out, "  %-24s%s\n", command->name, command->summary);
}

static void print_group(FILE *out, struct slice group)
{
    fprintf(out, "USAGE:\n  holdfastctl %s <command> [flags]\n\nCOMMANDS:\n",
            (const char *)group.data);
    for (size_t i = 0; ctl_commands[i] != NULL; i++) {
        const char *name = ctl_commands[i]->name;
        if (strncmp(name, (const char *)group.data, group.size) == 0 && name[group.size] == ' ')
            print_command_line(out, ctl_commands[i]);
    }
}

static void print_all(FILE *out)
{
    fputs("NAME:\n  holdfastctl - a command line client for Holdfast and etcd v3\n\n"
          "USAGE:\n  holdfastctl [flags] <command> [arguments]\n",
          out);
    const struct ctl_task *next = ctl_tasks;
    for (size_t i = 0; ctl_commands[i] != NULL; i++) {
        if (ctl_commands[i] == next->first)
            fprintf(out, "\n%s:\n", next++->heading);
        print_command_line(out, ctl_commands[i]);
    }
    print_section(out, "EXAMPLES",
                  "holdfastctl put app/name forum\n"
                  "holdfastctl get --prefix app/\n"
                  "holdfastctl --endpoints n1:2379,n2:2379,n3:2379 top\n"
                  "holdfastctl survive -w json\n"
                  "holdfastctl backup status --repository s3://bucket/prefix --keys recovery.key");
    print_global_flags(out);
    fputs("\n"
          "Run `holdfastctl help <command>` for more information about a command.\n",
          out);
}

enum ctl_exit ctl_help_run(struct ctl *ctl)
{
    FILE *out = ctl->out;
    const struct ctl_args *args = &ctl->args;
    struct ctl_error error;
    struct ctl_args topic = { 0 };
    struct slice group = args->group;
    const struct ctl_command *command = args->command;
    if (command == &ctl_help_command) {
        if (!ctl_parse(&topic, ctl_commands, args->arguments, args->argument_count, &error))
            return ctl_report(ctl, &error);
        command = topic.command;
        group = topic.group;
    }
    if (command != NULL) {
        print_command(out, command);
    } else if (group.size > 0) {
        print_group(out, group);
    } else {
        print_all(out);
    }
    return CTL_EXIT_SUCCESS;
}

static enum ctl_exit options_run(struct ctl *ctl)
{
    print_global_flags(ctl->out);
    return CTL_EXIT_SUCCESS;
}

static enum ctl_exit version_run(struct ctl *ctl)
{
    if (ctl->alias != NULL) /* scripts parse this line */
        fprintf(ctl->out, "%s version: " ETCD_VERSION "\n", ctl->alias);
    else
        fputs("holdfastctl version: " HOLDFAST_VERSION "\n", ctl->out);
    fputs("API version: 3.7\n", ctl->out);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_version_command = {
    .name = "version",
    .summary = "Prints the version of holdfastctl",
    .is_etcd = true,
    .ignores_context = true,
    .run = version_run,
};

const struct ctl_command ctl_options_command = {
    .name = "options",
    .summary = "Prints the global flags",
    .is_etcd = true,
    .ignores_context = true,
    .run = options_run,
};

const struct ctl_command ctl_help_command = {
    .name = "help",
    .arguments = "[command]",
    .summary = "Prints help for holdfastctl or for one command",
    .is_etcd = true,
    .ignores_context = true,
    .run = ctl_help_run,
};

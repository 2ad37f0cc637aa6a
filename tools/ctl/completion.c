/* completion: generates a shell completion script from the tables of commands and flags. */
#include <string.h>

#include "tools/ctl/commands.h"

/* Prints the first words of all commands, or the second words of the commands in `group`. */
static void print_words(FILE *out, struct slice group)
{
    size_t size = group.size;
    const char *last = "";
    for (size_t i = 0; ctl_commands[i] != NULL; i++) {
        const struct ctl_command *c = ctl_commands[i];
        if (size > 0 &&
            (strncmp(c->name, (const char *)group.data, size) != 0 || c->name[size] != ' '))
            continue;
        const char *word = size == 0 ? c->name : c->name + size + 1;
        size_t word_size = strcspn(word, " ");
        if (strncmp(last, word, word_size) != 0 || last[word_size] != ' ')
            fprintf(out, "%.*s ", (int)word_size, word);
        last = word;
    }
}

static void print_flags(FILE *out, const struct ctl_command *command)
{
    for (size_t i = 0; i < ctl_global_flags.count; i++)
        fprintf(out, "--%s ", ctl_global_flags.flags[i]->name);
    for (size_t i = 0; command->flags != NULL && command->flags[i] != NULL; i++)
        fprintf(out, "--%s ", command->flags[i]->name);
}

/* Prints the flags that may precede a command and take the next word as their value. */
static void print_value_flags(FILE *out)
{
    for (size_t i = 0; i < ctl_global_flags.count; i++) {
        const struct flag *flag = ctl_global_flags.flags[i];
        if (flag->type == FLAG_BOOL)
            continue;
        fprintf(out, "--%s ", flag->name);
        if (flag->letter != 0)
            fprintf(out, "-%c ", flag->letter);
    }
}

/* The parts of the script that differ between the two shells. */
struct shell {
    const char *name;
    const char *prologue; /* up to the loop over the words before the current one */
    const char *epilogue; /* offers the words in `found` */
};

static const struct shell shells[] = {
    { "bash",
      "# bash completion for holdfastctl: source <(holdfastctl completion bash)\n"
      "_holdfastctl() {\n"
      "    local typed='' found='' word before=''\n"
      "    for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n",
      "    COMPREPLY=($(compgen -W \"$found\" -- \"${COMP_WORDS[COMP_CWORD]}\"))\n"
      "}\n"
      "complete -o default -F _holdfastctl holdfastctl\n" },
    { "zsh",
      "#compdef holdfastctl\n"
      "# zsh completion for holdfastctl: source <(holdfastctl completion zsh)\n"
      "_holdfastctl() {\n"
      "    local typed='' found='' word before=''\n"
      "    for word in \"${(@)words[2,CURRENT-1]}\"; do\n",
      "    compadd -- ${=found} || _files\n"
      "}\n"
      "if [ \"${funcstack[1]}\" = _holdfastctl ]; then\n"
      "    _holdfastctl \"$@\"\n"
      "else\n"
      "    compdef _holdfastctl holdfastctl\n"
      "fi\n" },
};

static void print_script(FILE *out, const struct shell *shell)
{
    fputs(shell->prologue, out);
    fputs("        [[ $word == -* || ' ", out);
    print_value_flags(out);
    fputs("' == *\" $before \"* ]] || typed+=\"$word \"\n"
          "        before=$word\n"
          "    done\n"
          "    case $typed in\n",
          out);
    for (size_t i = 0; ctl_commands[i] != NULL; i++) {
        const struct ctl_command *c = ctl_commands[i];
        const struct ctl_command *next = ctl_commands[i + 1];
        size_t size = strcspn(c->name, " ");
        fprintf(out, "    '%s '*) found='", c->name);
        print_flags(out, c);
        fputs("' ;;\n", out);
        /* After the last command of a group: the words that complete the group's name. */
        if (c->name[size] == ' ' && (next == NULL || strncmp(next->name, c->name, size + 1) != 0)) {
            fprintf(out, "    '%.*s '*) found='", (int)size, c->name);
            print_words(out, slice_of(c->name, size));
            fputs("' ;;\n", out);
        }
    }
    fputs("    *) found='", out);
    print_words(out, slice_of(NULL, 0));
    fputs("' ;;\n    esac\n", out);
    fputs(shell->epilogue, out);
}

static enum ctl_exit completion_run(struct ctl *ctl)
{
    const char *name = ctl->args.argument_count == 1 ? ctl_argument(ctl, 0) : "";
    for (size_t i = 0; i < sizeof shells / sizeof shells[0]; i++) {
        if (strcmp(name, shells[i].name) == 0) {
            print_script(ctl->out, &shells[i]);
            return CTL_EXIT_SUCCESS;
        }
    }
    return ctl_report_format(ctl, CTL_EXIT_ERROR,
                             "specify a shell: holdfastctl completion bash|zsh");
}

const struct ctl_command ctl_completion_command = {
    .name = "completion",
    .arguments = "bash|zsh",
    .summary = "Generates a shell completion script",
    .details = "source <(holdfastctl completion bash)",
    .is_etcd = true,
    .ignores_context = true,
    .run = completion_run,
};

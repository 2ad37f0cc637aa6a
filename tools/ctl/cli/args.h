/* args.h: holdfastctl's command line, parsed as cobra and pflag parse etcdctl's.
 *
 * A flag is a constant struct flag, defined next to the code that reads it and identified by its
 * address. A command lists the flags that it accepts in addition to the global ones.
 *
 * Owner:    the caller; a struct ctl_args may be copied. Values are views of the parsed words.
 * Thread:   any. Nothing global changes.
 * Bounds:   CTL_ARGUMENT_COUNT_MAX positional arguments, CTL_ENDPOINT_COUNT_MAX endpoints.
 * Errors:   struct ctl_error. */
#ifndef TOOLS_CTL_CLI_ARGS_H
#define TOOLS_CTL_CLI_ARGS_H

#include "base/flags.h"
#include "tools/ctl/cli/error.h"

enum {
    CTL_ARGUMENT_COUNT_MAX = 256,
    CTL_ENDPOINT_COUNT_MAX = 64,
    CTL_COMMAND_FLAG_COUNT_MAX = 64, /* of one command, including the global flags */
    CTL_TIMEOUT_MS_MAX = INT32_MAX,  /* the most that poll() accepts */
};

/* Values of flag.tag: which part of a value must be hidden from `ps`. */
enum ctl_flag_tag {
    CTL_TAG_NONE,
    CTL_TAG_PASSWORD,    /* all of it */
    CTL_TAG_CREDENTIALS, /* name[:password] */
};

struct ctl;
struct ctl_call;

struct ctl_command {
    const char *name;      /* one word, or a group and a word */
    const char *arguments; /* for the help's usage line; NULL: it takes none */
    const char *summary;
    const char *details;             /* paragraphs for the help; may be NULL */
    const char *examples;            /* command lines for the help, one per line; may be NULL */
    const struct flag *const *flags; /* CTL_COMMAND_FLAGS(...), or NULL */

    /* How it supports -w json (output.h). At least one is set, which main asserts. */
    bool has_json;  /* it is a report, which prints JSON instead of its text */
    bool is_action; /* it prints its text in either format, and adds fields to ctl.result */
    bool is_etcd;   /* it is etcdctl's or etcdutl's, and treats -w and arguments as they do */

    bool ignores_context; /* it works on no existing cluster (tools/ctl/setup/context.h) */

    /* Exactly one of these is set. */
    enum ctl_exit (*run)(struct ctl *ctl);
    const struct ctl_call *call; /* the command is a single request; see call.h */
};

#define CTL_COMMAND_FLAGS(...) ((const struct flag *const[]){ __VA_ARGS__, NULL })

struct ctl_setting {
    const struct flag *flag;
    struct flag_value value;
    bool is_given; /* on the command line or in the environment */
};

struct ctl_occurrence {
    const struct flag *flag;
    const char *text;
};

struct ctl_args {
    const struct ctl_command *command; /* NULL: no command was given */
    struct slice group;                /* the first word, when its subcommand is missing */
    struct ctl_setting settings[CTL_COMMAND_FLAG_COUNT_MAX]; /* other flags have their default */
    size_t setting_count;
    struct ctl_occurrence lists[CTL_ENDPOINT_COUNT_MAX]; /* of the flags of type FLAG_LIST */
    size_t list_count;
    struct slice endpoints[CTL_ENDPOINT_COUNT_MAX];
    size_t endpoint_count;
    struct slice arguments[CTL_ARGUMENT_COUNT_MAX]; /* excluding the command's name */
    size_t argument_count;
    size_t dashes_at; /* number of arguments before "--"; SIZE_MAX: no "--" */
};

/* Parses words as a shell splits them, without the program's name. Each word is followed by a NUL
 * that its size does not include. `commands` ends with NULL. The error for an unknown flag or
 * command suggests the nearest known one. */
bool ctl_parse(struct ctl_args *ret_args, const struct ctl_command *const *commands,
               const struct slice *words, size_t word_count, struct ctl_error *ret_error) MUST_USE;

/* Sets the global flags that were not given from the variables HOLDFASTCTL_NAME, or else
 * ETCDCTL_NAME. --endpoints and --socket both select the server, so either one on the command line
 * overrides both variables. `environment` holds "NAME=value" strings. *ret_unknown is the first
 * variable with such a prefix that matches no flag, or NULL. */
bool ctl_parse_environment(struct ctl_args *args, char *const *environment,
                           const char **ret_unknown, struct ctl_error *ret_error) MUST_USE;

/* Return a flag's value, or its default if the flag was not given or the command does not accept
 * it. Each function asserts that the flag has the matching type; any flag can be read as text. */
bool ctl_flag_bool(const struct ctl_args *args, const struct flag *flag);
int64_t ctl_flag_int(const struct ctl_args *args, const struct flag *flag);
uint64_t ctl_flag_ms(const struct ctl_args *args, const struct flag *flag);
const char *ctl_flag_text(const struct ctl_args *args, const struct flag *flag);
struct slice ctl_flag_slice(const struct ctl_args *args, const struct flag *flag);

bool ctl_flag_is_given(const struct ctl_args *args, const struct flag *flag);

/* Returns the flag's value for the caller to change. This does not count as giving the flag. */
struct flag_value *ctl_flag_override(struct ctl_args *args, const struct flag *flag);

/* Replaces the default of a text or list flag. Borrows `text`. */
void ctl_flag_default(struct ctl_args *args, const struct flag *flag, const char *text);

/* Replaces the endpoints with those of a comma-separated list, which it borrows. */
bool ctl_endpoints_set(struct ctl_args *args, struct slice list, struct ctl_error *ret_error)
    MUST_USE;

/* Copies the value of `from` to `to`, including whether it was given. */
void ctl_flag_copy(struct ctl_args *args, const struct flag *to, const struct flag *from);

#endif

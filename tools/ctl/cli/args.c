#include "tools/ctl/cli/args.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "tools/ctl/cli/global_flags.h"

enum { TYPO_DISTANCE_MAX = 2, FLAG_COUNT_MAX = 512 /* the sum over all commands */ };

/* ---- reading values ---- */

/* Returns the flag's position in args->settings, or args->setting_count if it is absent. */
static size_t setting_index(const struct ctl_args *args, const struct flag *flag)
{
    size_t i = 0;
    while (i < args->setting_count && args->settings[i].flag != flag)
        i++;
    return i;
}

static struct ctl_setting setting_get(const struct ctl_args *args, const struct flag *flag)
{
    size_t i = setting_index(args, flag);
    if (i < args->setting_count)
        return args->settings[i];
    struct ctl_setting setting = { .flag = flag };
    const char *why;
    enum flag_status status =
        flag_value_parse(flag, slice_of_text(flag->initial), &setting.value, &why);
    ASSERT(status == FLAG_VALID);
    return setting;
}

bool ctl_flag_bool(const struct ctl_args *args, const struct flag *flag)
{
    ASSERT(flag->type == FLAG_BOOL);
    return setting_get(args, flag).value.is_true;
}

int64_t ctl_flag_int(const struct ctl_args *args, const struct flag *flag)
{
    ASSERT(flag->type == FLAG_INT);
    return setting_get(args, flag).value.number;
}

uint64_t ctl_flag_ms(const struct ctl_args *args, const struct flag *flag)
{
    ASSERT(flag->type == FLAG_DURATION);
    return setting_get(args, flag).value.ms;
}

const char *ctl_flag_text(const struct ctl_args *args, const struct flag *flag)
{
    return (const char *)ctl_flag_slice(args, flag).data;
}

struct slice ctl_flag_slice(const struct ctl_args *args, const struct flag *flag)
{
    return setting_get(args, flag).value.text;
}

bool ctl_flag_is_given(const struct ctl_args *args, const struct flag *flag)
{
    return setting_get(args, flag).is_given;
}

/* ---- setting values ---- */

static struct ctl_setting *setting_put(struct ctl_args *args, struct ctl_setting setting)
{
    size_t i = setting_index(args, setting.flag);
    ASSERT(i < CTL_COMMAND_FLAG_COUNT_MAX);
    args->setting_count += i == args->setting_count;
    args->settings[i] = setting;
    return &args->settings[i];
}

struct flag_value *ctl_flag_override(struct ctl_args *args, const struct flag *flag)
{
    return &setting_put(args, setting_get(args, flag))->value;
}

void ctl_flag_default(struct ctl_args *args, const struct flag *flag, const char *text)
{
    ASSERT(flag->type == FLAG_TEXT || flag->type == FLAG_LIST);
    if (!ctl_flag_is_given(args, flag))
        ctl_flag_override(args, flag)->text = slice_of_text(text);
}

void ctl_flag_copy(struct ctl_args *args, const struct flag *to, const struct flag *from)
{
    struct ctl_setting setting = setting_get(args, from);
    ASSERT(to->type == from->type);
    setting.flag = to;
    setting_put(args, setting);
}

/* Prepends pflag's prefix to the reason already in *error. */
static bool value_reject(const struct flag *flag, const char *text, struct ctl_error *error)
{
    const char letter[] = { '-', flag->letter, ',', ' ', '\0' };
    error->code = CTL_EXIT_ERROR;
    return error_wrap(&error->cause, "invalid argument \"%s\" for \"%s--%s\" flag", text,
                      flag->letter != 0 ? letter : "", flag->name);
}

static bool endpoints_add(struct ctl_args *args, struct slice list, struct ctl_error *ret_error)
{
    for (struct slice item; flag_list_next(&list, &item);) {
        while (item.size > 0 && isspace(item.data[0]))
            item = slice_of(item.data + 1, item.size - 1);
        while (item.size > 0 && isspace(item.data[item.size - 1]))
            item.size--;
        if (args->endpoint_count == CTL_ENDPOINT_COUNT_MAX) {
            error_set(&ret_error->cause, "too many endpoints");
            return value_reject(&ctl_endpoints_flag, "...", ret_error);
        }
        args->endpoints[args->endpoint_count++] = item;
    }
    return true;
}

bool ctl_endpoints_set(struct ctl_args *args, struct slice list, struct ctl_error *ret_error)
{
    ctl_flag_override(args, &ctl_endpoints_flag)->text = list;
    args->endpoint_count = 0;
    return endpoints_add(args, list, ret_error);
}

static bool value_set(struct ctl_args *args, const struct flag *flag, struct slice word,
                      struct ctl_error *ret_error)
{
    struct ctl_setting setting = { .flag = flag, .is_given = true };
    const char *text = (const char *)word.data;
    const char *why;
    if (flag_value_parse(flag, word, &setting.value, &why) != FLAG_VALID) {
        if (flag->type == FLAG_DURATION)
            error_set(&ret_error->cause, "time: %s \"%.64s\"", why, text);
        else
            error_set(&ret_error->cause, "strconv.%s: parsing \"%.64s\": %s",
                      flag->type == FLAG_BOOL ? "ParseBool" : "ParseInt", text, why);
        return value_reject(flag, text, ret_error);
    }
    /* The first --endpoints replaces the default, and further ones add to it. */
    if (flag == &ctl_endpoints_flag && !ctl_flag_is_given(args, flag))
        args->endpoint_count = 0;
    if (flag == &ctl_endpoints_flag && !endpoints_add(args, word, ret_error))
        return false;
    if (flag->type == FLAG_LIST && args->list_count == CTL_ENDPOINT_COUNT_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--%s is repeated too often", flag->name);
    if (flag->type == FLAG_LIST)
        args->lists[args->list_count++] = (struct ctl_occurrence){ flag, text };
    setting_put(args, setting);
    return true;
}

/* ---- finding flags and commands ---- */

static bool flag_unknown(const struct flag_set *set, struct slice name, struct ctl_error *ret_error)
{
    if (slice_is_text(name, "version"))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "unknown flag: --version\n\nDid you mean this?\n\tholdfastctl version");
    const struct flag *nearest = flags_nearest(set, name, TYPO_DISTANCE_MAX);
    int size = name.size < FLAG_NAME_BYTES_MAX ? (int)name.size : FLAG_NAME_BYTES_MAX;
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "unknown flag: --%.*s%s%s", size,
                    (const char *)name.data, nearest == NULL ? "" : "\n\nDid you mean this?\n\t--",
                    nearest == NULL ? "" : nearest->name);
}

/* Returns the number of words in the command's name if `words` starts with it, or 0. Each word may
 * be abbreviated. */
static size_t command_match(const struct ctl_command *command, const struct slice *words,
                            size_t word_count, bool *ret_exact)
{
    const char *at = command->name;
    *ret_exact = true;
    for (size_t matched = 0;; matched++) {
        size_t size = strcspn(at, " ");
        if (matched == word_count || words[matched].size > size || words[matched].size == 0 ||
            memcmp(at, words[matched].data, words[matched].size) != 0)
            return 0;
        *ret_exact = *ret_exact && words[matched].size == size;
        if (at[size] == '\0')
            return matched + 1;
        at += size + 1;
    }
}

/* Returns the first command of the group with this name, or NULL. */
static const struct ctl_command *group_find(const struct ctl_command *const *commands,
                                            struct slice word)
{
    for (; *commands != NULL; commands++) {
        const char *name = (*commands)->name;
        size_t size = strcspn(name, " ");
        if (name[size] == ' ' && slice_equal(word, slice_of(name, size)))
            break;
    }
    return *commands;
}

/* Returns 0 if `typed` is the command's second word, or what other tools call the command. */
static unsigned command_distance(const char *name, const char *typed)
{
    static const struct {
        const char *typed;
        const char *name;
    } synonyms[] = {
        { "status", "doctor" },
        { "health", "doctor" },
        { "failover", "standby promote" },
        { "failover", "standby switch" },
        { "failback", "standby switch" },
        { "switchover", "standby switch" },
    };
    for (size_t i = 0; i < sizeof synonyms / sizeof synonyms[0]; i++)
        if (strcmp(typed, synonyms[i].typed) == 0 && strcmp(name, synonyms[i].name) == 0)
            return 0;
    const char *space = strchr(name, ' ');
    if (space != NULL && strcmp(space + 1, typed) == 0)
        return 0;
    return flag_name_distance(slice_of_text(typed), slice_of_text(name));
}

/* Suggests the commands that are closest to the one or two words. */
static bool command_unknown(const struct ctl_command *const *commands, const struct slice *words,
                            size_t count, struct ctl_error *ret_error)
{
    unsigned best = TYPO_DISTANCE_MAX;
    char typed[2 * FLAG_NAME_BYTES_MAX];
    uint8_t storage[512];
    struct buffer nearest = buffer_fixed(storage, sizeof storage);
    IGNORE(snprintf(typed, sizeof typed, "%.60s%s%.60s", (const char *)words[0].data,
                    count > 1 ? " " : "", count > 1 ? (const char *)words[1].data : "") < 0,
           "display only");
    for (; *commands != NULL; commands++) {
        unsigned distance = command_distance((*commands)->name, typed);
        if (distance > best)
            continue;
        if (distance < best)
            buffer_truncate(&nearest, 0);
        best = distance;
        buffer_add(&nearest, slice_of_text("\n\t"));
        buffer_add(&nearest, slice_of_text((*commands)->name));
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "unknown command \"%s\" for \"holdfastctl\"%s%.*s",
                    typed, nearest.size == 0 ? "" : "\n\nDid you mean this?", (int)nearest.size,
                    (const char *)nearest.data);
}

/* Sets args->command from the first positional words. *ret_used is the number of words in its
 * name. */
static bool command_find(struct ctl_args *args, const struct ctl_command *const *commands,
                         const struct slice *words, size_t word_count, size_t *ret_used,
                         struct ctl_error *ret_error)
{
    size_t candidates = 0;
    *ret_used = 0;
    if (word_count == 0)
        return true;
    for (size_t i = 0; commands[i] != NULL; i++) {
        const struct ctl_command *c = commands[i];
        bool exact = false;
        size_t used = command_match(c, words, word_count, &exact);
        if (used == 0)
            continue;
        candidates = exact ? 1 : candidates + 1;
        args->command = c;
        *ret_used = used;
        if (exact)
            break;
    }
    if (candidates == 1)
        return true;
    args->command = NULL;
    const struct ctl_command *group = group_find(commands, words[0]);
    /* After an unknown word in one of its groups, etcdctl prints the help and succeeds. */
    if (candidates == 0 && group != NULL && (word_count == 1 || group->is_etcd)) {
        args->group = words[0];
        return true;
    }
    return command_unknown(commands, words, group != NULL && word_count > 1 ? 2 : 1, ret_error);
}

/* ---- the command line ---- */

/* One pass over the words. */
struct pass {
    struct ctl_args *args; /* NULL in the first pass, which only looks for the command */
    const struct flag *flags[FLAG_COUNT_MAX];
    struct flag_set set;
    struct slice positionals[CTL_ARGUMENT_COUNT_MAX];
    size_t positional_count;
    size_t dashes_at;     /* number of positionals before "--", or SIZE_MAX */
    struct slice unknown; /* the first flag that no command has; data is NULL: none */
};

static void pass_add_flag(struct pass *p, const struct flag *flag)
{
    ASSERT(p->set.count < FLAG_COUNT_MAX);
    p->flags[p->set.count++] = flag;
}

static void pass_add_flags_of(struct pass *p, const struct ctl_command *command)
{
    for (size_t i = 0; command != NULL && command->flags != NULL && command->flags[i] != NULL; i++)
        pass_add_flag(p, command->flags[i]);
}

static void pass_init(struct pass *p, struct ctl_args *args)
{
    *p = (struct pass){ .args = args, .set.flags = p->flags, .dashes_at = SIZE_MAX };
    for (size_t i = 0; i < ctl_global_flags.count; i++)
        pass_add_flag(p, ctl_global_flags.flags[i]);
}

static bool pass_consume(struct pass *p, const struct flag_token *token,
                         struct ctl_error *ret_error)
{
    switch (token->kind) {
    case FLAG_TOKEN_FLAG:
        return p->args == NULL || value_set(p->args, token->flag, token->value, ret_error);
    case FLAG_TOKEN_NO_VALUE:
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "flag needs an argument: --%s",
                        token->flag->name);
    case FLAG_TOKEN_UNKNOWN:
        if (p->unknown.data == NULL)
            p->unknown = token->name;
        return p->args == NULL || flag_unknown(&p->set, token->name, ret_error);
    case FLAG_TOKEN_UNKNOWN_LETTER:
        return p->args == NULL ||
               ctl_fail(ret_error, CTL_EXIT_ERROR, "unknown shorthand flag: '%c' in %s",
                        token->name.data[0], (const char *)token->word.data);
    case FLAG_TOKEN_ARGUMENT:
        if (p->positional_count == CTL_ARGUMENT_COUNT_MAX)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "too many arguments");
        p->positionals[p->positional_count++] = token->word;
        break;
    case FLAG_TOKEN_DASHES:
        p->dashes_at = p->positional_count;
        break;
    }
    return true;
}

static bool pass_run(struct pass *p, const struct slice *words, size_t count,
                     struct ctl_error *ret_error)
{
    struct flag_scanner scanner = {
        .set = &p->set, .syntax = FLAG_SYNTAX_POSIX, .words = words, .count = count
    };
    for (struct flag_token token; flag_scan(&scanner, &token);) {
        if (!pass_consume(p, &token, ret_error))
            return false;
    }
    return true;
}

bool ctl_parse(struct ctl_args *ret_args, const struct ctl_command *const *commands,
               const struct slice *words, size_t word_count, struct ctl_error *ret_error)
{
    struct pass p;
    size_t used = 0;
    *ret_args = (struct ctl_args){ .endpoints = { slice_of_text(ctl_endpoints_flag.initial) },
                                   .endpoint_count = 1 };

    /* Flags may precede the command that defines them, so the first pass accepts those of all
     * commands. Where names collide, the first command decides whether the flag takes a value. */
    pass_init(&p, NULL);
    for (size_t i = 0; commands[i] != NULL; i++)
        pass_add_flags_of(&p, commands[i]);
    if (!pass_run(&p, words, word_count, ret_error))
        return false;
    if (!command_find(ret_args, commands, p.positionals, p.positional_count, &used, ret_error))
        /* In `--endpoint a:1 get`, the value looks like a command: report the flag instead. */
        return p.unknown.data != NULL && flag_unknown(&ctl_global_flags, p.unknown, ret_error);

    pass_init(&p, ret_args);
    pass_add_flags_of(&p, ret_args->command);
    if (!pass_run(&p, words, word_count, ret_error))
        return false;
    for (size_t i = used; i < p.positional_count; i++)
        ret_args->arguments[ret_args->argument_count++] = p.positionals[i];
    ret_args->dashes_at =
        p.dashes_at == SIZE_MAX || p.dashes_at < used ? SIZE_MAX : p.dashes_at - used;
    return true;
}

/* ---- the environment ---- */

/* Returns the value of the variable PREFIX_NAME, or NULL. */
static const char *variable_find(char *const *environment, const char *prefix, const char *name)
{
    size_t prefix_size = strlen(prefix);
    size_t name_size = strlen(name);
    for (; *environment != NULL; environment++) {
        const char *at = *environment;
        if (strncmp(at, prefix, prefix_size) == 0 &&
            strncmp(at + prefix_size, name, name_size) == 0 && at[prefix_size + name_size] == '=')
            return at + prefix_size + name_size + 1;
    }
    return NULL;
}

static bool variable_is_known(const char *name)
{
    char known[FLAG_NAME_BYTES_MAX + 1];
    size_t size = strcspn(name, "=");
    if (size == strlen("API") && strncmp(name, "API", size) == 0)
        return true; /* etcdctl used ETCDCTL_API to select the API version */
    for (size_t at = 0; at < ctl_global_flags.count; at++) {
        const struct flag *flag = ctl_global_flags.flags[at];
        flag_env_name(flag, known);
        if (strlen(known) == size && strncmp(name, known, size) == 0)
            return true;
    }
    return false;
}

bool ctl_parse_environment(struct ctl_args *args, char *const *environment,
                           const char **ret_unknown, struct ctl_error *ret_error)
{
    static const char *const prefixes[] = { "HOLDFASTCTL_", "ETCDCTL_" };
    *ret_unknown = NULL;
    bool has_server =
        ctl_flag_is_given(args, &ctl_endpoints_flag) || ctl_flag_is_given(args, &ctl_socket_flag);
    for (size_t at = 0; at < ctl_global_flags.count; at++) {
        const struct flag *flag = ctl_global_flags.flags[at];
        if (has_server && (flag == &ctl_endpoints_flag || flag == &ctl_socket_flag))
            continue;
        char name[FLAG_NAME_BYTES_MAX + 1];
        flag_env_name(flag, name);
        for (size_t i = 0; i < 2 && !ctl_flag_is_given(args, flag); i++) {
            const char *value = variable_find(environment, prefixes[i], name);
            if (value == NULL || *value == '\0')
                continue;
            if (!value_set(args, flag, slice_of_text(value), ret_error))
                return false;
        }
    }
    for (; *environment != NULL && *ret_unknown == NULL; environment++) {
        for (size_t i = 0; i < 2; i++) {
            size_t size = strlen(prefixes[i]);
            if (strncmp(*environment, prefixes[i], size) == 0 &&
                !variable_is_known(*environment + size))
                *ret_unknown = *environment;
        }
    }
    return true;
}

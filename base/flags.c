#include "base/flags.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/duration.h"
#include "base/number.h"

enum { SUGGESTION_EDITS_MAX = 3 };

static struct slice skip(struct slice text, size_t size)
{
    return slice_of(text.data + size, text.size - size);
}

/* Returns the part of `text` before the first separator, or all of it if there is none. */
static struct slice before(struct slice text, char separator)
{
    const uint8_t *found = memchr(text.data, separator, text.size);
    return found ? slice_of(text.data, (size_t)(found - text.data)) : text;
}

/* ---- names ---- */

const struct flag *flags_find(const struct flag_set *set, struct slice name)
{
    size_t prefix_size = set->optional_prefix ? strlen(set->optional_prefix) : 0;
    for (;; name = skip(name, prefix_size)) {
        for (size_t i = 0; i < set->count; i++) {
            if (slice_is_text(name, set->flags[i]->name))
                return set->flags[i];
        }
        if (prefix_size == 0 || name.size <= prefix_size ||
            memcmp(name.data, set->optional_prefix, prefix_size) != 0)
            return NULL;
    }
}

static const struct flag *find_letter(const struct flag_set *set, uint8_t letter)
{
    for (size_t i = 0; i < set->count; i++) {
        if (letter != 0 && letter == (uint8_t)set->flags[i]->letter)
            return set->flags[i];
    }
    return NULL;
}

const struct flag *flags_find_env(const struct flag_set *set, struct slice variable)
{
    uint8_t name[FLAG_NAME_BYTES_MAX];
    if (variable.size > sizeof name)
        return NULL;
    for (size_t i = 0; i < variable.size; i++)
        name[i] = variable.data[i] == '_' ? '-' : (uint8_t)tolower(variable.data[i]);
    return flags_find(set, slice_of(name, variable.size));
}

void flag_env_name(const struct flag *flag, char ret_name[FLAG_NAME_BYTES_MAX + 1])
{
    size_t size = strlen(flag->name);
    ASSERT(size <= FLAG_NAME_BYTES_MAX);
    for (size_t i = 0; i <= size; i++)
        ret_name[i] = (char)(flag->name[i] == '-' ? '_' : toupper((uint8_t)flag->name[i]));
}

static unsigned lesser(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

/* Optimal string alignment distance. */
unsigned flag_name_distance(struct slice a, struct slice b)
{
    unsigned rows[3][FLAG_NAME_BYTES_MAX + 1]; /* row i is in slot i % 3 */
    a.size = a.size < FLAG_NAME_BYTES_MAX ? a.size : FLAG_NAME_BYTES_MAX;
    b.size = b.size < FLAG_NAME_BYTES_MAX ? b.size : FLAG_NAME_BYTES_MAX;
    for (size_t j = 0; j <= b.size; j++)
        rows[0][j] = (unsigned)j;
    for (size_t i = 1; i <= a.size; i++) {
        unsigned *row = rows[i % 3];
        const unsigned *above = rows[(i - 1) % 3];
        row[0] = (unsigned)i;
        for (size_t j = 1; j <= b.size; j++) {
            row[j] = lesser(above[j - 1] + (a.data[i - 1] != b.data[j - 1]),
                            lesser(above[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && a.data[i - 1] == b.data[j - 2] && a.data[i - 2] == b.data[j - 1])
                row[j] = lesser(row[j], rows[(i - 2) % 3][j - 2] + 1);
        }
    }
    return rows[a.size % 3][b.size];
}

const struct flag *flags_nearest(const struct flag_set *set, struct slice name, unsigned edits_max)
{
    const struct flag *nearest = NULL;
    for (size_t i = 0; i < set->count; i++) {
        unsigned edits = flag_name_distance(name, slice_of_text(set->flags[i]->name));
        if (edits < edits_max || (edits == edits_max && !nearest)) {
            edits_max = edits;
            nearest = set->flags[i];
        }
    }
    return nearest;
}

/* ---- values ---- */

/* Go's strconv.ParseBool. */
static bool parse_bool(const char *text, bool *ret_value)
{
    static const char *const words[] = { "1", "t", "T", "true",  "TRUE",  "True",
                                         "0", "f", "F", "false", "FALSE", "False" };
    size_t count = sizeof words / sizeof words[0];
    for (size_t i = 0; i < count; i++) {
        if (strcmp(text, words[i]) == 0) {
            *ret_value = i < count / 2;
            return true;
        }
    }
    return false;
}

static enum flag_status check_bounds(const struct flag *flag, uint64_t value)
{
    return value < flag->min || value > flag->max ? FLAG_OUT_OF_BOUNDS : FLAG_VALID;
}

enum flag_status flag_value_parse(const struct flag *flag, struct slice text,
                                  struct flag_value *ret_value, const char **ret_why)
{
    const char *string = (const char *)text.data;
    *ret_value = (struct flag_value){ .text = text };
    *ret_why = "invalid syntax";
    switch (flag->type) {
    case FLAG_TEXT:
    case FLAG_LIST:
        break;
    case FLAG_BOOL:
        return parse_bool(string, &ret_value->is_true) ? FLAG_VALID : FLAG_MALFORMED;
    case FLAG_INT:
        if (!number_parse_int(string, 0, &ret_value->number, ret_why))
            return FLAG_MALFORMED;
        break;
    case FLAG_UINT:
        if (!number_parse_uint(string, 10, &ret_value->uint_value, ret_why))
            return FLAG_MALFORMED;
        *ret_why = "value out of range";
        return check_bounds(flag, ret_value->uint_value);
    case FLAG_DURATION:
        if (!duration_parse(string, &ret_value->ms, ret_why))
            return FLAG_MALFORMED;
        *ret_why = "invalid duration";
        return check_bounds(flag, ret_value->ms);
    }
    return FLAG_VALID;
}

void flag_store(const struct flag *flag, const struct flag_value *value, void *options)
{
    void *field = (uint8_t *)options + flag->offset;
    switch (flag->type) {
    case FLAG_TEXT:
    case FLAG_LIST:
        *(const char **)field = (const char *)value->text.data;
        break;
    case FLAG_BOOL:
        *(bool *)field = value->is_true;
        break;
    case FLAG_INT:
        *(int64_t *)field = value->number;
        break;
    case FLAG_UINT:
        *(uint64_t *)field = value->uint_value;
        break;
    case FLAG_DURATION:
        *(uint64_t *)field = value->ms;
        break;
    }
}

bool flag_list_next(struct slice *list, struct slice *ret_item)
{
    if (list->size == 0)
        return false;
    *ret_item = before(*list, ',');
    *list = skip(*list, ret_item->size + (ret_item->size < list->size));
    return true;
}

/* ---- syntax ---- */

static struct slice word_at(const struct flag_scanner *s, size_t i)
{
    return s->words ? s->words[i] : slice_of_text(s->argv[i]);
}

/* `rest` is what follows the flag's name in its word. */
static enum flag_token_kind scan_value(struct flag_scanner *s, struct flag_token *token,
                                       struct slice rest)
{
    token->is_inline = rest.size > 0;
    if (token->is_inline)
        token->value = skip(rest, rest.data[0] == '=');
    else if (token->flag->type == FLAG_BOOL)
        token->value = slice_of_text("true");
    else if (s->next < s->count)
        token->value = word_at(s, s->next++);
    else
        return FLAG_TOKEN_NO_VALUE;
    return FLAG_TOKEN_FLAG;
}

static enum flag_token_kind scan_name(struct flag_scanner *s, struct flag_token *token,
                                      struct slice text)
{
    token->name = before(text, '=');
    token->flag = flags_find(s->set, token->name);
    return token->flag ? scan_value(s, token, skip(text, token->name.size)) : FLAG_TOKEN_UNKNOWN;
}

static enum flag_token_kind scan_letter(struct flag_scanner *s, struct flag_token *token,
                                        struct slice letters)
{
    struct slice rest = skip(letters, 1);
    s->letters.size = 0;
    token->name = slice_of(letters.data, 1);
    token->flag = find_letter(s->set, letters.data[0]);
    if (!token->flag)
        return FLAG_TOKEN_UNKNOWN_LETTER;
    /* After a boolean, anything but "=value" is more short flags. */
    if (token->flag->type == FLAG_BOOL && rest.size > 0 && rest.data[0] != '=') {
        s->letters = rest;
        rest.size = 0;
    }
    return scan_value(s, token, rest);
}

static enum flag_token_kind scan_word(struct flag_scanner *s, struct flag_token *token)
{
    struct slice word = token->word;
    if (s->is_after_dashes || word.size == 0 || word.data[0] != '-')
        return FLAG_TOKEN_ARGUMENT;
    size_t dashes = word.size > 1 && word.data[1] == '-' ? 2 : 1;
    if (s->syntax == FLAG_SYNTAX_GO)
        return scan_name(s, token, skip(word, dashes));
    if (dashes == 1)
        return word.size == 1 ? FLAG_TOKEN_ARGUMENT : scan_letter(s, token, skip(word, 1));
    s->is_after_dashes = word.size == 2;
    return s->is_after_dashes ? FLAG_TOKEN_DASHES : scan_name(s, token, skip(word, 2));
}

bool flag_scan(struct flag_scanner *scanner, struct flag_token *ret_token)
{
    if (scanner->letters.size > 0) {
        *ret_token = (struct flag_token){ .word = word_at(scanner, scanner->next - 1) };
        ret_token->kind = scan_letter(scanner, ret_token, scanner->letters);
        return true;
    }
    if (scanner->next >= scanner->count)
        return false;
    *ret_token = (struct flag_token){ .word = word_at(scanner, scanner->next++) };
    ret_token->kind = scan_word(scanner, ret_token);
    return true;
}

/* ---- a whole command line ---- */

static bool parse_and_store(const struct flag *flag, struct slice text, void *options,
                            struct error *error)
{
    struct flag_value value;
    const char *why;
    if (flag_value_parse(flag, text, &value, &why) == FLAG_VALID) {
        flag_store(flag, &value, options);
        return true;
    }
    if (flag->type == FLAG_UINT)
        error_set(error, "expected a number from %" PRIu64 " to %" PRIu64, flag->min, flag->max);
    else
        error_set(error, "%s", why);
    return error_wrap(error, "--%s \"%s\"", flag->name, (const char *)text.data);
}

static bool apply_token(const struct flag_set *set, const struct flag_token *token, void *options,
                        flag_argument_fn *on_argument, struct error *error)
{
    const char *word = (const char *)token->word.data;
    const struct flag *nearest = NULL;
    switch (token->kind) {
    case FLAG_TOKEN_FLAG:
        if (token->flag->type == FLAG_BOOL && token->is_inline)
            return error_set(error, "--%s takes no value", token->flag->name);
        return parse_and_store(token->flag, token->value, options, error);
    case FLAG_TOKEN_ARGUMENT:
        return on_argument ? on_argument(options, word, error)
                           : error_set(error, "unexpected argument \"%s\"", word);
    case FLAG_TOKEN_DASHES:
        return true;
    case FLAG_TOKEN_NO_VALUE:
        return error_set(error, "--%s needs a value", token->flag->name);
    case FLAG_TOKEN_UNKNOWN:
        nearest = flags_nearest(set, token->name, SUGGESTION_EDITS_MAX);
        break;
    case FLAG_TOKEN_UNKNOWN_LETTER:
        break;
    }
    return nearest ? error_set(error, "unknown flag %s; did you mean --%s?", word, nearest->name)
                   : error_set(error, "unknown flag %s; see --help", word);
}

bool flags_parse(const struct flag_set *set, int argc, char *const *argv, void *options,
                 flag_argument_fn *on_argument, struct error *error)
{
    for (size_t i = 0; i < set->count; i++) {
        const struct flag *flag = set->flags[i];
        if (flag->initial && !parse_and_store(flag, slice_of_text(flag->initial), options, error))
            return false;
    }
    struct flag_scanner scanner = {
        .set = set, .syntax = FLAG_SYNTAX_POSIX, .argv = argv, .count = argc > 0 ? (size_t)argc : 0
    };
    for (struct flag_token token; flag_scan(&scanner, &token);) {
        if (!apply_token(set, &token, options, on_argument, error))
            return false;
    }
    return true;
}

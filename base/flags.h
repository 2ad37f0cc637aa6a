/* flags.h: command line flags: their declaration, their syntax and their values.
 *
 * flags_parse() reads a whole command line into a struct. Programs whose rules and messages have
 * to match etcd's read one token at a time with flag_scan() instead.
 *
 * Owner:  the caller. Nothing is allocated: tokens and values are views of the words that were
 *         parsed, each of which must be followed by a NUL.
 * Thread: any. There is no global state.
 * Bounds: names have at most FLAG_NAME_BYTES_MAX bytes. Lookups are linear.
 * Errors: return values. Only flags_parse() writes a message. */
#ifndef BASE_FLAGS_H
#define BASE_FLAGS_H

#include "base/error.h"
#include "base/slice.h"

enum { FLAG_NAME_BYTES_MAX = 64 };

/* ---- declarations ---- */

enum flag_type {
    FLAG_TEXT,
    FLAG_LIST,     /* comma-separated text; see flag_list_next */
    FLAG_BOOL,     /* takes a value only after "=" */
    FLAG_INT,      /* signed, with an optional base prefix such as 0x */
    FLAG_UINT,     /* decimal, from `min` to `max` */
    FLAG_DURATION, /* such as 1m30s, from `min` to `max` milliseconds */
};

struct flag {
    const char *name;
    enum flag_type type;
    const char *initial; /* the default, as it would be typed; NULL: flags_parse sets none */
    const char *help;
    char letter; /* the short form; 0: none */
    uint64_t min;
    uint64_t max;
    size_t offset; /* of the field that flag_store writes */
    int tag;       /* for the program's own use */
};

/* Initializes a struct flag. The help text may be followed by further fields: `.letter = 'w'`. */
#define FLAG(name_, type_, initial_, ...)                                      \
    {                                                                          \
        .name = name_, .type = type_, .initial = initial_, .help = __VA_ARGS__ \
    }

/* An element of a flag_set's array, for a flag that is stored in `field` of the struct `options`.
 */
#define FLAG_FIELD(options, field, ...) \
    &(const struct flag)FLAG(__VA_ARGS__, .offset = offsetof(options, field))

struct flag_set {
    const struct flag *const *flags;
    size_t count;
    const char *optional_prefix; /* may precede any name; NULL: none */
};

/* These return NULL if nothing matches, and otherwise the first flag that does. */
const struct flag *flags_find(const struct flag_set *set, struct slice name);
const struct flag *flags_find_env(const struct flag_set *set, struct slice variable);

/* Returns the closest match for a misspelled name, or NULL if none is within `edits_max` edits. */
const struct flag *flags_nearest(const struct flag_set *set, struct slice name, unsigned edits_max);

/* Returns the edit distance between two names, counting insertions, deletions, substitutions and
 * transpositions. Only the first FLAG_NAME_BYTES_MAX bytes are compared. */
unsigned flag_name_distance(struct slice a, struct slice b);

/* Derives the flag's environment variable, without the program's prefix: DIAL_TIMEOUT. */
void flag_env_name(const struct flag *flag, char ret_name[FLAG_NAME_BYTES_MAX + 1]);

/* ---- values ---- */

/* `text` is always set. Of the other fields, only the one for the flag's type is. */
struct flag_value {
    struct slice text; /* NUL-terminated */
    bool is_true;
    int64_t number;
    uint64_t uint_value; /* FLAG_UINT */
    uint64_t ms;
};

enum flag_status { FLAG_VALID, FLAG_MALFORMED, FLAG_OUT_OF_BOUNDS };

/* On failure, *ret_why is a static string with Go's wording, such as "invalid syntax". */
enum flag_status flag_value_parse(const struct flag *flag, struct slice text,
                                  struct flag_value *ret_value, const char **ret_why) MUST_USE;

/* Writes the value to its field in `options`: a const char *, bool, int64_t or uint64_t. */
void flag_store(const struct flag *flag, const struct flag_value *value, void *options);

/* Removes the first item from a comma-separated list. Returns false if the list is empty. */
bool flag_list_next(struct slice *list, struct slice *ret_item) MUST_USE;

/* ---- syntax ---- */

/* Both accept --name=value and --name value. */
enum flag_syntax {
    FLAG_SYNTAX_GO,    /* Go's flag package: -name means --name */
    FLAG_SYNTAX_POSIX, /* pflag: -w json, -wjson, -w=json, -iw json; "--" ends the flags */
};

/* Set the first fields and leave the rest zero. */
struct flag_scanner {
    const struct flag_set *set;
    enum flag_syntax syntax;
    char *const *argv;         /* without the program's name */
    const struct slice *words; /* instead of argv, for words that may contain NUL bytes */
    size_t count;

    size_t next;
    struct slice letters; /* what is left of a word of short flags */
    bool is_after_dashes;
};

enum flag_token_kind {
    FLAG_TOKEN_FLAG,
    FLAG_TOKEN_ARGUMENT,       /* a positional argument */
    FLAG_TOKEN_DASHES,         /* "--" */
    FLAG_TOKEN_UNKNOWN,        /* `name` is not in the set */
    FLAG_TOKEN_UNKNOWN_LETTER, /* likewise; the rest of the word is skipped */
    FLAG_TOKEN_NO_VALUE,       /* `flag` needs a value, but is the last word */
};

struct flag_token {
    enum flag_token_kind kind;
    struct slice word; /* the whole word in which the token begins */
    struct slice name; /* as typed, without dashes */
    const struct flag *flag;
    struct slice value; /* not parsed yet; "true" for a boolean without one */
    bool is_inline;     /* the value was part of `word` */
};

/* Returns false once all words have been read. Scanning may continue after any kind of token. */
bool flag_scan(struct flag_scanner *scanner, struct flag_token *ret_token) MUST_USE;

/* ---- a whole command line ---- */

typedef bool flag_argument_fn(void *options, const char *argument, struct error *error);

/* Stores the defaults in `options`, and then the flags of argv, which has POSIX syntax and does not
 * include the program's name. Booleans take no value. Positional arguments are passed to
 * on_argument in order, or rejected if that is NULL. */
bool flags_parse(const struct flag_set *set, int argc, char *const *argv, void *options,
                 flag_argument_fn *on_argument, struct error *error) MUST_USE;

#endif

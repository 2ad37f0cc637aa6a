#include "backup/repository/s3_profile.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/repository/token.h"
#include "base/bom.h"

enum { ARENA_BYTES_MAX = 16 * S3_PROFILE_FILE_BYTES_MAX };

void s3_profiles_init(struct s3_profiles *p)
{
    *p = (struct s3_profiles){ 0 };
    arena_init(&p->arena, ARENA_BYTES_MAX);
}

void s3_profiles_done(struct s3_profiles *p)
{
    for (struct s3_setting *s = p->first; s != NULL; s = s->next)
        explicit_bzero(s->value, strlen(s->value));
    arena_done(&p->arena);
}

/* ---- parsing ---- */

struct parser {
    struct s3_profiles *profiles;
    enum s3_profile_format format;
    const char *section; /* NULL: before the first; "": one that is no profile */
    const char *parent;  /* the last key if it had no value, or else "" */
    size_t parent_indent;
    struct error *error;
};

/* Returns "PARENT.TEXT", or the text alone if the parent is "". */
static char *text_copy(struct parser *p, const char *parent, struct slice text)
{
    size_t size = strlen(parent) + 1 + text.size + 1;
    char *copy = arena_alloc(&p->profiles->arena, size);
    if (copy != NULL)
        snprintf(copy, size, "%s%s%.*s", parent, parent[0] != '\0' ? "." : "", (int)text.size,
                 (const char *)text.data);
    return copy;
}

static bool setting_add(struct parser *p, const char *key, struct slice value)
{
    struct s3_profiles *all = p->profiles;
    struct s3_setting *s = arena_alloc(&all->arena, sizeof *s);
    char *copy = text_copy(p, "", value);
    if (s == NULL || p->section == NULL || key == NULL || copy == NULL)
        return error_set(p->error, "too many settings");
    *s = (struct s3_setting){
        .section = p->section, .key = key, .value = copy, .format = p->format
    };
    *(all->last != NULL ? &all->last->next : &all->first) = s;
    all->last = s;
    return true;
}

static struct slice slice_from(struct slice text, size_t at)
{
    return slice_of(text.data + at, text.size - at);
}

static bool section_parse(struct parser *p, struct slice line)
{
    const struct slice profile = slice_of_text("profile ");
    const uint8_t *end = memchr(line.data, ']', line.size);
    if (end == NULL)
        return error_set(p->error, "expected [NAME]");
    struct slice name = slice_trim(slice_of(line.data + 1, (size_t)(end - line.data) - 1));
    if (slice_has_prefix(name, profile))
        name = slice_trim(slice_from(name, profile.size));
    else if (p->format == S3_PROFILE_CONFIG && !slice_is_text(name, "default") &&
             !slice_has_prefix(name, slice_of_text("services ")))
        name.size = 0;
    if (name.size >= 2 && (name.data[0] == '"' || name.data[0] == '\'') &&
        name.data[name.size - 1] == name.data[0])
        name = slice_of(name.data + 1, name.size - 2);
    p->section = text_copy(p, "", name);
    p->parent = "";
    return setting_add(p, "", slice_of_text(""));
}

static bool setting_parse(struct parser *p, struct slice line, size_t indent)
{
    size_t at = 0;
    while (at < line.size && line.data[at] != '=' && line.data[at] != ':')
        at++;
    if (at == 0 || at == line.size || p->section == NULL)
        return error_set(p->error, "expected [NAME], or NAME = VALUE after it");
    const struct slice value = slice_trim(slice_from(line, at + 1));
    bool is_nested = p->parent[0] != '\0' && indent > p->parent_indent;
    char *key = text_copy(p, is_nested ? p->parent : "", slice_trim(slice_of(line.data, at)));
    if (!setting_add(p, key, value))
        return false;
    for (char *letter = key; *letter != '\0'; letter++)
        *letter = (char)tolower((uint8_t)*letter);
    if (!is_nested) {
        p->parent = value.size == 0 ? key : "";
        p->parent_indent = indent;
    }
    return true;
}

/* A line that makes no sense is an error: it may be the header that separates two identities. */
bool s3_profiles_parse(struct s3_profiles *profiles, struct slice text,
                       enum s3_profile_format format, struct error *error)
{
    struct parser p = { .profiles = profiles, .format = format, .parent = "", .error = error };
    text = slice_from(text, bom_bytes(text));
    for (size_t number = 1; text.size > 0; number++) {
        const uint8_t *start = text.data, *end = memchr(start, '\n', text.size);
        size_t size = end != NULL ? (size_t)(end - start) + 1 : text.size;
        const struct slice line = slice_trim(slice_of(start, size));
        text = slice_from(text, size);
        if (line.size == 0 || line.data[0] == '#' || line.data[0] == ';')
            continue;
        if (line.data[0] == '[' ? !section_parse(&p, line)
                                : !setting_parse(&p, line, (size_t)(line.data - start)))
            return error_wrap(error, "line %zu", number);
    }
    return true;
}

/* ---- files ---- */

static bool file_read(struct s3_profiles *p, const char *path, enum s3_profile_format format,
                      struct error *error)
{
    uint8_t *text = malloc(S3_PROFILE_FILE_BYTES_MAX + 1);
    FILE *file = text != NULL ? fopen(path, "re") : NULL;
    size_t size = file != NULL ? fread(text, 1, S3_PROFILE_FILE_BYTES_MAX + 1, file) : 0;
    bool ok;
    if (file == NULL || ferror(file))
        ok = error_set(error, "%s", strerror(errno));
    else if (size > S3_PROFILE_FILE_BYTES_MAX)
        ok = error_set(error, "the file is too large");
    else
        ok = s3_profiles_parse(p, slice_of(text, size), format, error);
    if (file != NULL) {
        explicit_bzero(text, size);
        fclose(file);
    }
    free(text);
    return ok || error_wrap(error, "cannot read the %s in %s",
                            format == S3_PROFILE_CONFIG ? "profiles" : "credentials", path);
}

/* A service may be denied access to its home directory, so only a visible file has to be readable.
 */
static bool shared_file_read(struct s3_profiles *p, const char *variable, const char *name,
                             enum s3_profile_format format, struct error *error)
{
    char usual[PATH_MAX];
    const char *path = token_getenv(variable), *home = token_getenv("HOME");
    snprintf(usual, sizeof usual, "%s/.aws/%s", home != NULL ? home : "", name);
    path = path != NULL ? path : usual;
    return access(path, F_OK) != 0 || file_read(p, path, format, error);
}

bool s3_profiles_read_config(struct s3_profiles *p, struct error *error)
{
    return shared_file_read(p, "AWS_CONFIG_FILE", "config", S3_PROFILE_CONFIG, error);
}

bool s3_profiles_read_credentials(struct s3_profiles *p, const char *path, struct error *error)
{
    return path != NULL ? file_read(p, path, S3_PROFILE_CREDENTIALS, error)
                        : shared_file_read(p, "AWS_SHARED_CREDENTIALS_FILE", "credentials",
                                           S3_PROFILE_CREDENTIALS, error);
}

/* ---- settings ---- */

static struct s3_setting *last_find(const struct s3_profiles *p, const char *section,
                                    const char *key)
{
    struct s3_setting *found = NULL;
    for (struct s3_setting *s = p->first; s != NULL && section[0] != '\0'; s = s->next)
        if (strcmp(s->section, section) == 0 && strcmp(s->key, key) == 0)
            found = s;
    return found;
}

bool s3_profiles_has(const struct s3_profiles *p, const char *section)
{
    return last_find(p, section, "") != NULL;
}

struct s3_setting *s3_profiles_find(const struct s3_profiles *p, const char *section,
                                    const char *key)
{
    struct s3_setting *s = last_find(p, section, key);
    return s != NULL && s->value[0] != '\0' ? s : NULL;
}

const char *s3_profiles_get(struct s3_profiles *p, const char *section, const char *key)
{
    struct s3_setting *s = s3_profiles_find(p, section, key);
    if (s == NULL)
        return NULL;
    s->was_used = true;
    return s->value;
}

bool s3_profiles_write_used(const struct s3_profiles *p, struct buffer *out)
{
    const char *section = "";
    for (const struct s3_setting *s = p->first; s != NULL; s = s->next) {
        if (!s->was_used)
            continue;
        if (strcmp(s->section, section) != 0)
            buffer_add_format(out, "%s[%s]\n", section[0] != '\0' ? "\n" : "", s->section);
        section = s->section;
        buffer_add_format(out, "%s = %s\n", s->key, s->value);
    }
    return !out->has_overflowed;
}

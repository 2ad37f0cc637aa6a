/* Parses the configuration file: YAML with flag names as keys, as in etcd's sample. Only the two
 * TLS sections are nested; any other nesting is rejected rather than misread. */
#include <errno.h>
#include <stdio.h>
#include <yaml.h>

#include "base/buffer.h"
#include "server/daemon/options_internal.h"

enum { NAME_BYTES_MAX = 100, VALUE_BYTES_MAX = 8192 };

/* Determines whether a key refers to a client or a peer flag. */
enum section { SECTION_NONE, SECTION_CLIENTS, SECTION_PEERS };

struct file {
    struct options *options;
    const char *path;
    struct error *error;
    yaml_parser_t parser;
    yaml_event_t event; /* the current event */
};

/* ---- events ---- */

static bool refuse(struct file *f, const char *why)
{
    return error_set(f->error, "%s:%zu: %s", f->path, f->event.start_mark.line + 1, why);
}

/* Returns false on a YAML syntax error. */
static bool event_next(struct file *f)
{
    const yaml_parser_t *p = &f->parser;
    yaml_event_delete(&f->event);
    if (yaml_parser_parse(&f->parser, &f->event))
        return true;
    error_set(f->error, "%s:%zu: %s", f->path, p->problem_mark.line + 1,
              p->problem ? p->problem : "out of memory");
    if (p->context)
        error_append(f->error, " %s at line %zu", p->context, p->context_mark.line + 1);
    return false;
}

/* A key with a null value leaves the flag unchanged. */
static bool event_is_null(const yaml_event_t *event)
{
    static const char *const nulls[] = { "", "~", "null", "Null", "NULL" };
    if (event->type != YAML_SCALAR_EVENT || !event->data.scalar.plain_implicit)
        return false;
    for (size_t i = 0; i < sizeof nulls / sizeof nulls[0]; i++) {
        if (strcmp((const char *)event->data.scalar.value, nulls[i]) == 0)
            return true;
    }
    return false;
}

/* ---- one flag ---- */

/* Appends the event's text to a comma-separated list. */
static bool value_add(struct file *f, struct buffer *value)
{
    const char *text = (const char *)f->event.data.scalar.value;
    if (f->event.type != YAML_SCALAR_EVENT)
        return refuse(f, "expected a value, found a section or list");
    if (strlen(text) != f->event.data.scalar.length)
        return refuse(f, "value contains a NUL byte");
    return buffer_add_format(value, "%s%s", value->size > 0 ? "," : "", text) ||
           refuse(f, "value is too long");
}

static bool value_set(struct file *f, const struct flag *flag, const char *value)
{
    return options_set(f->options, flag, value, "the configuration file's ", f->error);
}

/* A list is equivalent to its comma-separated elements, except that a repeatable flag is set once
 * per element. */
static bool list_set(struct file *f, const struct flag *flag)
{
    char value[VALUE_BYTES_MAX];
    struct buffer text = buffer_text(value, sizeof value);
    while (event_next(f) && f->event.type != YAML_SEQUENCE_END_EVENT) {
        if (!value_add(f, &text))
            return false;
        if (flag->tag != OPTIONS_REPEATED)
            continue;
        if (!value_set(f, flag, value))
            return false;
        buffer_truncate(&text, 0);
    }
    return f->event.type == YAML_SEQUENCE_END_EVENT &&
           (flag->tag == OPTIONS_REPEATED || value_set(f, flag, value));
}

static bool flag_set(struct file *f, const struct flag *flag)
{
    char value[VALUE_BYTES_MAX];
    struct buffer text = buffer_text(value, sizeof value);
    if (f->event.type == YAML_SEQUENCE_START_EVENT)
        return list_set(f, flag);
    return event_is_null(&f->event) || (value_add(f, &text) && value_set(f, flag, value));
}

/* ---- names and sections ---- */

static enum section section_of(const char *name)
{
    if (strcmp(name, "client-transport-security") == 0)
        return SECTION_CLIENTS;
    return strcmp(name, "peer-transport-security") == 0 ? SECTION_PEERS : SECTION_NONE;
}

/* Finds the flag for a key in a section. */
static const struct flag *flag_in_section(enum section section, const char *name)
{
    char flag[NAME_BYTES_MAX + 16];
    bool is_allowed = strncmp(name, "allowed-", 8) == 0;
    const char *prefix = section == SECTION_PEERS ? "peer-" : is_allowed ? "client-" : "";
    int size = snprintf(flag, sizeof flag, "%s%s%s", section == SECTION_NONE ? "" : prefix,
                        section != SECTION_NONE && is_allowed ? "cert-" : "", name);
    return size > 0 && (size_t)size < sizeof flag
               ? flags_find(&options_flags, slice_of(flag, (size_t)size))
               : NULL;
}

static bool name_refuse(struct file *f, const char *name)
{
    char why[200];
    snprintf(why, sizeof why, "unknown key %.60s; did you mean %s?", name,
             options_flag_nearest(slice_of_text(name)));
    return refuse(f, why);
}

static bool section_read(struct file *f, enum section section);

/* Reads one key and its value. */
static bool entry_read(struct file *f, enum section section)
{
    char name[NAME_BYTES_MAX];
    if (f->event.type != YAML_SCALAR_EVENT)
        return refuse(f, "expected a key");
    snprintf(name, sizeof name, "%s", (const char *)f->event.data.scalar.value);
    enum section inner = section == SECTION_NONE ? section_of(name) : SECTION_NONE;
    const struct flag *flag = flag_in_section(section, name);
    if (inner == SECTION_NONE && !flag)
        return name_refuse(f, name);
    if (!event_next(f))
        return false;
    if (inner == SECTION_NONE)
        return flag_set(f, flag);
    return event_is_null(&f->event) || section_read(f, inner);
}

static bool section_read(struct file *f, enum section section)
{
    if (f->event.type != YAML_MAPPING_START_EVENT)
        return refuse(f, "expected a \"name: value\" line");
    while (event_next(f) && f->event.type != YAML_MAPPING_END_EVENT) {
        if (!entry_read(f, section))
            return false;
    }
    return f->event.type == YAML_MAPPING_END_EVENT;
}

/* ---- the file ---- */

/* Reads a single document, which may be empty. */
static bool stream_read(struct file *f)
{
    if (!event_next(f)) /* the start of the stream */
        return false;
    if (!event_next(f))
        return false;
    if (f->event.type == YAML_STREAM_END_EVENT)
        return true;
    return event_next(f) && (event_is_null(&f->event) || section_read(f, SECTION_NONE)) &&
           event_next(f) && event_next(f) &&
           (f->event.type == YAML_STREAM_END_EVENT || refuse(f, "unexpected second document"));
}

bool options_read_file(struct options *o, const char *path, struct error *error)
{
    struct file f = { .options = o, .path = path, .error = error };
    FILE *file = fopen(path, "re");
    bool is_readable = file && yaml_parser_initialize(&f.parser);
    bool ok = false;
    if (is_readable) {
        yaml_parser_set_input_file(&f.parser, file);
        ok = stream_read(&f);
        yaml_event_delete(&f.event);
        yaml_parser_delete(&f.parser);
    }
    if (!is_readable || ferror(file))
        ok = error_set(error, "cannot read the configuration file %s: %s", path, strerror(errno));
    if (file)
        fclose(file);
    return ok;
}

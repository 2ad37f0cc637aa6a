#include "tools/ctl/cli/output.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/assert.h"
#include "base/log.h"
#include "tools/ctl/cli/text.h"

/* Prints what precedes a value. Returns false if the format is not JSON. */
static bool value_begin(struct output *o, const char *name)
{
    if (!o->is_json)
        return false;
    ASSERT((name != NULL) == (o->depth > 0 && o->closers[o->depth - 1] == '}'));
    if (o->needs_comma)
        fputc(',', o->ctl->out);
    if (name != NULL)
        fprintf(o->ctl->out, "\"%s\":", name);
    o->needs_comma = true;
    return true;
}

static void nest(struct output *o, const char *name, const char brackets[2])
{
    if (!value_begin(o, name))
        return;
    ASSERT(o->depth < OUTPUT_DEPTH_MAX);
    fputc(brackets[0], o->ctl->out);
    o->closers[o->depth++] = brackets[1];
    o->needs_comma = false;
}

void output_object(struct output *o, const char *name)
{
    nest(o, name, "{}");
}

void output_list(struct output *o, const char *name)
{
    nest(o, name, "[]");
}

void output_close(struct output *o)
{
    if (!o->is_json)
        return;
    ASSERT(o->depth > 0);
    fputc(o->closers[--o->depth], o->ctl->out);
    o->needs_comma = true;
}

struct output output_begin(const struct ctl *ctl)
{
    struct output o = { .ctl = ctl, .is_json = ctl->format == CTL_JSON };
    output_object(&o, NULL);
    return o;
}

enum ctl_exit output_end(struct output *o, const struct ctl_error *error)
{
    while (o->depth > 1)
        output_close(o);
    if (error != NULL)
        output_text(o, "error", error->cause.message);
    output_close(o);
    if (o->is_json)
        fputc('\n', o->ctl->out);
    return error != NULL ? ctl_report(o->ctl, error) : CTL_EXIT_SUCCESS;
}

struct ctl output_aside(const struct output *o)
{
    struct ctl aside = *o->ctl;
    if (o->is_json)
        aside.out = aside.errors;
    return aside;
}

void output_line(const struct output *o, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!o->is_json)
        vfprintf(o->ctl->out, format, arguments);
    va_end(arguments);
}

void output_null(struct output *o, const char *name)
{
    if (value_begin(o, name))
        fputs("null", o->ctl->out);
}

void output_bool(struct output *o, const char *name, bool value)
{
    if (value_begin(o, name))
        fputs(value ? "true" : "false", o->ctl->out);
}

void output_int(struct output *o, const char *name, int64_t value)
{
    if (value_begin(o, name))
        fprintf(o->ctl->out, "%" PRId64, value);
}

void output_uint(struct output *o, const char *name, uint64_t value)
{
    if (value_begin(o, name))
        fprintf(o->ctl->out, "%" PRIu64, value);
}

void output_real(struct output *o, const char *name, double value)
{
    if (value_begin(o, name))
        fprintf(o->ctl->out, "%.2f", value);
}

void output_bytes(struct output *o, const char *name, struct slice bytes)
{
    if (!value_begin(o, name))
        return;
    fputc('"', o->ctl->out);
    text_print_base64(o->ctl->out, bytes);
    fputc('"', o->ctl->out);
}

void output_text(struct output *o, const char *name, const char *text)
{
    if (text == NULL || text[0] == '\0')
        output_null(o, name);
    else if (value_begin(o, name))
        text_print_json(o->ctl->out, slice_of_text(text));
}

void output_id(struct output *o, const char *name, uint64_t id)
{
    if (id == 0)
        output_null(o, name);
    else if (value_begin(o, name))
        fprintf(o->ctl->out, "\"%016" PRIx64 "\"", id);
}

void output_time(struct output *o, const char *name, uint64_t unix_ms)
{
    char text[LOG_TIME_BYTES] = "";
    if (unix_ms != 0)
        log_time_format(unix_ms, text);
    output_text(o, name, text);
}

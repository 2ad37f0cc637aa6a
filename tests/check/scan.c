#include "tests/check/scan.h"

#include <stdarg.h>

#include "base/buffer.h"

#define MEMORY_BYTES_MAX ((size_t)4 << 30)

enum { PROCESSES_MAX = 1 << 20, RECORDS_MAX = 1 << 28 };

struct open {
    uint64_t i, ns;
};

bool scan_violation(struct check_scan *w, const char *rule, const char *format, ...)
{
    struct buffer text = buffer_text(w->report->text, sizeof w->report->text);
    if (w->event)
        buffer_add_format(&text, "line %zu: ", w->event->line);
    va_list arguments;
    va_start(arguments, format);
    buffer_add_vformat(&text, format, arguments);
    va_end(arguments);
    w->report->verdict = CHECK_INVALID;
    w->report->rule = rule;
    return false;
}

bool scan_malformed(struct check_scan *w, const char *what)
{
    return error_set(w->error, "line %zu: %s", w->event ? w->event->line : 0, what);
}

bool scan_inconclusive(struct check_scan *w, const char *why)
{
    w->report->verdict = CHECK_UNKNOWN;
    w->report->rule = why;
    return false;
}

void *scan_alloc(struct check_scan *w, size_t size)
{
    void *made = arena_zalloc(&w->arena, size);
    if (!made)
        scan_inconclusive(w, "out of memory");
    return made;
}

void *scan_record(struct check_scan *w, uint64_t id, size_t size, bool *ret_is_new)
{
    void *records = map_get(&w->records, id);
    if (ret_is_new)
        *ret_is_new = !records;
    if (records)
        return records;
    records = scan_alloc(w, size);
    if (records && !map_put(&w->records, id, records)) {
        scan_inconclusive(w, "out of memory");
        return NULL;
    }
    return records;
}

bool scan_numbers(struct check_scan *w, const struct edn *row, uint32_t count, int64_t *ret)
{
    if (!edn_is_collection(row) || row->count != count)
        return scan_malformed(w, "unsupported :value for this model");
    for (const struct edn *e = row->first; e; e = e->next) {
        if (e->kind != EDN_INTEGER)
            return scan_malformed(w, "expected an integer");
        *ret++ = e->integer;
    }
    return true;
}

/* ---- events ---- */

static uint64_t number_of(const struct edn *form, const char *keyword)
{
    const struct edn *e = edn_get(form, keyword);
    return e && e->kind == EDN_INTEGER && e->integer > 0 ? (uint64_t)e->integer : 0;
}

static bool end_of(const struct edn *type, enum check_end *ret_end)
{
    static const char *const names[] = {
        [CHECK_OPEN] = "invoke", [CHECK_OK] = "ok", [CHECK_FAIL] = "fail", [CHECK_INFO] = "info"
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        *ret_end = (enum check_end)i;
        if (edn_is_keyword(type, names[i]))
            return true;
    }
    return false;
}

/* Matches the completion with its invocation. */
static bool event_pair(struct check_scan *w, struct map *opens, struct check_event *e)
{
    struct open *open = map_remove(opens, e->process);
    if (e->end == CHECK_OPEN) {
        if (open)
            return scan_malformed(w, "the process already has an operation in progress");
        open = scan_alloc(w, sizeof *open);
        if (!open || !map_put(opens, e->process, open))
            return scan_malformed(w, "too many processes, or out of memory");
        *open = (struct open){ e->i, e->ns };
    } else if (!open) {
        return scan_malformed(w, "completion without an invocation");
    }
    e->invoke_i = open->i;
    e->invoke_ns = open->ns;
    return true;
}

static bool form_step(struct check_scan *w, const struct check_scan_model *model, struct map *opens,
                      struct check_event *e, const struct edn *form)
{
    static const struct edn nil = { .kind = EDN_NIL };
    const struct edn *process = edn_get(form, "process");
    w->event = e;
    if (form->kind != EDN_MAP)
        return scan_malformed(w, "an operation must be a map");
    if (!process || process->kind != EDN_INTEGER)
        return true;
    e->process = (uint64_t)process->integer;
    e->f = edn_get(form, "f");
    e->value = edn_get(form, "value");
    e->value = e->value ? e->value : &nil;
    e->revision = (int64_t)number_of(form, "revision");
    e->ns = number_of(form, "time");
    if (!end_of(edn_get(form, "type"), &e->end))
        return scan_malformed(w, ":type must be :invoke, :ok, :fail or :info");
    return event_pair(w, opens, e) && model->step(w, e);
}

bool check_scan(const struct check_scan_model *model, struct slice text,
                struct check_report *ret_report, size_t *ret_count, struct error *error)
{
    struct check_scan w = { .report = ret_report, .error = error };
    struct edn_reader reader;
    struct map opens;
    const struct edn *form;
    struct check_event event = { 0 };
    *ret_report = (struct check_report){ .verdict = CHECK_VALID, .op = UINT32_MAX };
    *ret_count = 0;
    error_clear(error);
    edn_open(&reader, text);
    map_init(&opens, hash_seed_fixed(1), PROCESSES_MAX);
    map_init(&w.records, hash_seed_fixed(1), RECORDS_MAX);
    arena_init(&w.arena, MEMORY_BYTES_MAX);
    bool ok = true;
    while (ok && (form = edn_next(&reader)) != NULL) {
        event.line = edn_line(&reader, form);
        ok = form_step(&w, model, &opens, &event, form);
        *ret_count += event.end != CHECK_OPEN;
        event.i++;
    }
    w.event = NULL;
    if (ok && error_is_set(&reader.error))
        error_set(error, "line %s", reader.error.message);
    else if (ok && model->finish)
        IGNORE(!model->finish(&w), "the result is in the report");
    edn_close(&reader);
    map_done(&opens);
    map_done(&w.records);
    arena_done(&w.arena);
    return !error_is_set(error);
}

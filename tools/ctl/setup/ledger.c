#include "tools/ctl/setup/ledger.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/bom.h"
#include "base/clock.h"

static const struct {
    const char *word;
    size_t field_count;
} kinds[LEDGER_KIND_COUNT] = {
    [LEDGER_CREATED] = { "created", 1 },       [LEDGER_APPLIED] = { "applied", 4 },
    [LEDGER_ADDED] = { "added", 3 },           [LEDGER_JOINED] = { "joined", 2 },
    [LEDGER_RETIRED] = { "retired", 2 },       [LEDGER_ISSUED] = { "issued", 5 },
    [LEDGER_REVOKED] = { "revoked", 4 },       [LEDGER_TRUSTED] = { "trusted", 1 },
    [LEDGER_REPOSITORY] = { "repository", 1 }, [LEDGER_ROTATING] = { "rotating", 2 },
    [LEDGER_ROTATED] = { "rotated", 0 },       [LEDGER_FILE_VERSION] = { "file", 2 },
    [LEDGER_COMPLETED] = { "completed", 2 },   [LEDGER_OWNED] = { "owned", 2 },
    [LEDGER_DISOWNED] = { "disowned", 2 },
};

int64_t ledger_now_s(void)
{
    return (int64_t)(clock_read_ns(CLOCK_REALTIME) / 1000000000);
}

const char *ledger_time(int64_t unix_s)
{
    char text[32];
    struct tm fields;
    size_t size = strftime(text, sizeof text, "%FT%TZ", gmtime_r(&(time_t){ unix_s }, &fields));
    return str_of(slice_of(text, size));
}

/* `pull` takes a ledger from a machine, and its fields become paths and arguments of ssh. */
static bool is_field(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && strchr("-_.,:@", *c) == NULL)
            return false;
    return isalnum((uint8_t)text[0]) || text[0] == ':' || str_equal(text, "-");
}

/* Adds the event, but not its text. */
static bool line_parse(struct ledger *l, const char *line)
{
    struct ledger_event *e = str_alloc(sizeof *e);
    const char *when = str_next(&(const char *){ line }, ' ');
    const char *rest = strchrnul(line, ' ');
    rest += *rest != '\0';
    const char *word = str_next(&rest, ' ');
    while (word && e->kind < LEDGER_KIND_COUNT && !str_equal(word, kinds[e->kind].word))
        e->kind++;
    if (!word || !is_field(when) || e->kind == LEDGER_KIND_COUNT ||
        (e->kind == LEDGER_CREATED) != (l->first == NULL))
        return false;
    for (size_t i = 0; i < kinds[e->kind].field_count; i++) {
        const char *field = str_next(&rest, ' ');
        if (!field || !is_field(field))
            return false;
        e->fields[i] = str_equal(field, "-") ? "" : field;
    }
    e->line = line;
    *(l->last ? &l->last->next : &l->first) = e;
    l->last = e;
    return rest[0] == '\0';
}

bool ledger_parse(struct ledger *l, const char *text, struct error *error)
{
    text = str_replace(text + bom_bytes(slice_of_text(text)), "\r\n", "\n");
    *l = (struct ledger){ .text = text };
    size_t number = 1;
    for (const char *rest = text, *line; (line = str_next(&rest, '\n')) != NULL; number++)
        if (!line_parse(l, line))
            return error_set(error, "line %zu is damaged, or was written by a newer version",
                             number);
    return (l->first && text[strlen(text) - 1] == '\n') || error_set(error, "it is incomplete");
}

void ledger_add_fields(struct ledger *l, enum ledger_kind kind,
                       const char *const fields[LEDGER_FIELDS_MAX])
{
    const char *line = str_format("%s %s", ledger_time(ledger_now_s()), kinds[kind].word);
    for (size_t i = 0; i < kinds[kind].field_count; i++)
        line = str_join(line, " ", fields[i][0] != '\0' ? fields[i] : "-");
    bool is_valid = line_parse(l, line);
    ASSERT(is_valid);
    l->text = str_format("%s%s\n", l->text ? l->text : "", line);
}

const struct ledger_event *ledger_find_fields(const struct ledger_event *from,
                                              enum ledger_kind kind,
                                              const char *const fields[LEDGER_FIELDS_MAX])
{
    const struct ledger_event *found = NULL;
    for (const struct ledger_event *e = from; e; e = e->next) {
        bool matches = e->kind == kind;
        for (size_t i = 0; matches && i < kinds[kind].field_count; i++)
            matches = fields[i] == NULL || str_equal(fields[i], e->fields[i]);
        found = matches ? e : found;
    }
    return found;
}

bool ledger_is_active(const struct ledger_event *e)
{
    return e && e->kind == LEDGER_ADDED &&
           !ledger_find(e, LEDGER_RETIRED, e->fields[0], e->fields[1]);
}

bool ledger_owns(const struct ledger *l, const char *sort, const char *name)
{
    const struct ledger_event *e = ledger_find(l->first, LEDGER_OWNED, sort, name);
    return e && !ledger_find(e, LEDGER_DISOWNED, sort, name);
}

void ledger_own(struct ledger *l, const char *sort, const char *name, bool owns)
{
    if (ledger_owns(l, sort, name) != owns)
        ledger_add(l, owns ? LEDGER_OWNED : LEDGER_DISOWNED, sort, name);
}

const char *ledger_owned(const struct ledger *l, const char *sort)
{
    const char *list = "";
    for (const struct ledger_event *e = l->first; e; e = e->next)
        if (e->kind == LEDGER_OWNED && str_equal(e->fields[0], sort) &&
            !str_list_has(list, e->fields[1]) && ledger_owns(l, sort, e->fields[1]))
            list = str_join(list, ",", e->fields[1]);
    return list;
}

uint64_t ledger_generation(const struct ledger *l)
{
    const struct ledger_event *last = ledger_find(l->first, LEDGER_APPLIED, nullptr);
    return last ? strtoull(last->fields[0], nullptr, 10) : 0;
}

static bool has_line(const struct ledger *l, const char *line)
{
    const struct ledger_event *e = l->first;
    while (e && !str_equal(e->line, line))
        e = e->next;
    return e != NULL;
}

enum ledger_order ledger_compare(const struct ledger *l, const char *text)
{
    if (text == NULL || text[0] == '\0')
        return LEDGER_IS_ABSENT;
    if (!text_has_prefix(text, l->first->line))
        return LEDGER_IS_FOREIGN;
    if (text_has_prefix(l->text, text))
        return LEDGER_IS_INCLUDED;
    for (const char *line; (line = str_next(&text, '\n')) != NULL;)
        if (!has_line(l, line))
            return LEDGER_HAS_MORE;
    return LEDGER_IS_INCLUDED;
}

void ledger_merge(struct ledger *l, const struct ledger *other)
{
    struct ledger_event **link = &l->first;
    const struct ledger_event *e = other->first;
    for (; e && *link && str_equal(e->line, (*link)->line); e = e->next)
        link = &(*link)->next;
    for (; e; e = e->next) {
        if (has_line(l, e->line))
            continue;
        struct ledger_event *copy = str_alloc(sizeof *copy);
        *copy = *e;
        copy->next = *link;
        *link = copy;
        link = &copy->next;
    }
    char *end = str_alloc(strlen(l->text) + strlen(other->text) + 1);
    l->text = end;
    for (struct ledger_event *each = l->first; each; l->last = each, each = each->next)
        end = stpcpy(stpcpy(end, each->line), "\n");
}

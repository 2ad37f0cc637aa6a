#include "tests/sim/tally.h"

#include <stdarg.h>
#include <string.h>

static void row_add(struct tally *t, const struct tally_row *row)
{
    uint32_t i = 0;
    while (i < t->count && strcmp(t->rows[i].name, row->name) < 0)
        i++;
    if (i < t->count && strcmp(t->rows[i].name, row->name) == 0) {
        t->rows[i].count += row->count;
        return;
    }
    ASSERT(t->count < TALLY_ROWS_MAX);
    memmove(&t->rows[i + 1], &t->rows[i], (t->count++ - i) * sizeof *row);
    t->rows[i] = *row;
}

void tally_add(struct tally *t, const char *format, ...)
{
    struct tally_row row = { .count = 1 };
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(row.name, sizeof row.name, format, arguments);
    va_end(arguments);
    row_add(t, &row);
}

void tally_merge(struct tally *t, const struct tally *other)
{
    for (uint32_t i = 0; i < other->count; i++)
        row_add(t, &other->rows[i]);
}

void tally_print(const struct tally *t, FILE *to)
{
    for (uint32_t i = 0; i < t->count; i++)
        fprintf(to, "%7u  %s\n", t->rows[i].count, t->rows[i].name);
}

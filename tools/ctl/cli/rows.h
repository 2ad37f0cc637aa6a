/* rows.h: tabular responses, for the simple and table formats. Control characters in a cell are
 * replaced, because its text may come from another host.
 *
 * Owner:    the rows own their cells; printing frees them.
 * Bounds:   the size of the response. The program exits if memory runs out, since a table with
 *           missing cells would be wrong. */
#ifndef TOOLS_CTL_CLI_ROWS_H
#define TOOLS_CTL_CLI_ROWS_H

#include "base/assert.h"

#include <stddef.h>
#include <stdio.h>

enum { CTL_COLUMN_COUNT_MAX = 16 };

struct ctl_rows {
    const char *const *headings;
    size_t column_count;
    size_t row_count;
    char **cells; /* row_count * column_count, each malloc'd */
};

struct ctl_rows ctl_rows_make(const char *const *headings, size_t column_count, size_t row_count);

void ctl_rows_set(struct ctl_rows *rows, size_t row, size_t column, const char *format, ...)
    PRINTF_FORMAT(4, 5);

/* Sets a cell to strings joined by a separator. */
void ctl_rows_join(struct ctl_rows *rows, size_t row, size_t column, char *const *parts,
                   size_t count, const char *separator);

/* Prints "a, b, c", one row per line. */
void ctl_rows_print_simple(FILE *out, struct ctl_rows rows);

/* Prints a framed table with headings, as etcdctl draws it. */
void ctl_rows_print_table(FILE *out, struct ctl_rows rows);

/* Prints columns without a frame, right-aligning those from number_column on. */
void ctl_rows_print_columns(FILE *out, struct ctl_rows rows, size_t number_column);

#endif

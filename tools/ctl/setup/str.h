/* str.h: immutable strings for `init`, `apply` and `pull`, which assemble many small texts.
 *
 * Lifetime: until the process exits, so a loop that polls must not keep allocating.
 * Thread:   main.
 * Errors:   none. Running out of memory ends the process, which those commands survive like any
 *           other interruption. */
#ifndef TOOLS_CTL_SETUP_STR_H
#define TOOLS_CTL_SETUP_STR_H

#include "base/assert.h"
#include "base/slice.h"

void *str_alloc(size_t size); /* zeroed */
char *str_of(struct slice bytes);
char *str_format(const char *format, ...) PRINTF_FORMAT(1, 2);

/* Returns the list with a further item, after the separator unless it is the first. */
const char *str_join(const char *list, const char *separator, const char *item);

/* Removes the first item from a list and returns it, or NULL if the list is empty. */
const char *str_next(const char **list, char separator);

bool str_list_has(const char *list, const char *item); /* comma-separated */

bool str_has_line(const char *text, const char *line);

const char *str_replace(const char *text, const char *old, const char *new); /* everywhere */

const char *str_hex(struct slice bytes);
const char *str_of_hex(const char *digits); /* returns "" if they are invalid */

/* Whether the text is safe in a path, a URL, a list and a shell command. */
bool str_is_word(const char *text);

static inline bool str_equal(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

#endif

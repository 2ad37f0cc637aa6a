#include "tools/ctl/setup/str.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/arena.h"
#include "base/flags.h"
#include "tools/ctl/cli/error.h"

void *str_alloc(size_t size)
{
    static struct arena arena = { .bytes_max = SIZE_MAX };
    void *bytes = arena_zalloc(&arena, size);
    if (bytes == NULL) {
        fputs("Error: out of memory\n", stderr);
        exit(CTL_EXIT_ERROR);
    }
    return bytes;
}

char *str_of(struct slice bytes)
{
    char *text = str_alloc(bytes.size + 1);
    slice_copy(text, bytes);
    return text;
}

char *str_format(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    ASSERT(size >= 0);
    char *text = str_alloc((size_t)size + 1);
    va_start(arguments, format);
    vsnprintf(text, (size_t)size + 1, format, arguments);
    va_end(arguments);
    return text;
}

const char *str_join(const char *list, const char *separator, const char *item)
{
    return str_format("%s%s%s", list, list[0] != '\0' ? separator : "", item);
}

const char *str_next(const char **list, char separator)
{
    const char *item = *list;
    const char *end = strchrnul(item, separator);
    *list = end + (*end != '\0');
    return *item != '\0' ? str_of(slice_of(item, (size_t)(end - item))) : NULL;
}

bool str_list_has(const char *list, const char *item)
{
    for (struct slice rest = slice_of_text(list), each; flag_list_next(&rest, &each);)
        if (slice_is_text(each, item))
            return true;
    return false;
}

bool str_is_word(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && strchr("-_.", *c) == NULL)
            return false;
    return isalnum((uint8_t)text[0]);
}

#include "tools/ctl/setup/str.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/arena.h"
#include "base/buffer.h"
#include "base/flags.h"
#include "base/number.h"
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

bool str_has_line(const char *text, const char *line)
{
    return strstr(str_format("\n%s\n", text), str_format("\n%s\n", line)) != nullptr;
}

const char *str_replace(const char *text, const char *old, const char *new)
{
    size_t count = 0;
    for (const char *at = text; (at = strstr(at, old)) != nullptr; at += strlen(old))
        count++;
    size_t size = strlen(text) + count * strlen(new) + 1;
    struct buffer result = buffer_text(str_alloc(size), size);
    for (const char *at; (at = strstr(text, old)) != nullptr; text = at + strlen(old))
        buffer_add_format(&result, "%.*s%s", (int)(at - text), text, new);
    buffer_add_text(&result, text);
    return (const char *)result.data;
}

const char *str_hex(struct slice bytes)
{
    struct buffer text = buffer_text(str_alloc(2 * bytes.size + 1), 2 * bytes.size + 1);
    buffer_add_hex(&text, bytes);
    return (const char *)text.data;
}

const char *str_of_hex(const char *digits)
{
    size_t size = strlen(digits) / 2;
    char *text = str_alloc(size + 1);
    return number_parse_hex((const uint8_t *)digits, size, (uint8_t *)text) ? text : "";
}

bool str_is_word(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if (!isalnum((uint8_t)*c) && strchr("-_.", *c) == NULL)
            return false;
    return isalnum((uint8_t)text[0]);
}

#include "backup/repository/url.h"

#include <ctype.h>
#include <stdlib.h>

bool url_encode(struct buffer *out, const char *text, const char *also)
{
    for (; *text != '\0'; text++) {
        bool is_plain = (*text >= 'a' && *text <= 'z') || (*text >= 'A' && *text <= 'Z') ||
                        (*text >= '0' && *text <= '9') || strchr("-._~", *text) != NULL ||
                        strchr(also, *text) != NULL;
        buffer_add_format(out, is_plain ? "%c" : "%%%02X", (uint8_t)*text);
    }
    return !out->has_overflowed;
}

bool url_query_add(struct buffer *query, const char *name, const char *value)
{
    buffer_add_format(query, "%s%s=", query->size > 0 ? "&" : "", name);
    return url_encode(query, value, "");
}

bool url_query_add_if_set(struct buffer *query, const char *name, const char *value)
{
    return value == NULL || value[0] == '\0' ? !query->has_overflowed
                                             : url_query_add(query, name, value);
}

size_t url_decode(char *text, size_t size)
{
    size_t decoded = 0;
    for (size_t i = 0; i < size; i++) {
        bool is_escape = text[i] == '%' && i + 2 < size && isxdigit((uint8_t)text[i + 1]) &&
                         isxdigit((uint8_t)text[i + 2]);
        if (is_escape)
            text[decoded++] = (char)strtoul((char[]){ text[i + 1], text[i + 2], '\0' }, NULL, 16);
        else
            text[decoded++] = text[i] == '+' ? ' ' : text[i];
        i += is_escape ? 2 : 0;
    }
    return decoded;
}

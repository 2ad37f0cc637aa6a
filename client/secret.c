#include "client/secret.h"

#include <string.h>

struct slice secret_take(struct slice text, char delim)
{
    const char *secret = (const char *)text.data;
    if (delim != '\0')
        secret = strchr(secret, delim);
    char *copy = secret ? strdup((const char *)text.data) : NULL;
    if (!copy)
        return text;
    secret += delim != '\0';
    memset((char *)(uintptr_t)secret, 0, strlen(secret)); /* argv is writable */
    return slice_of(copy, text.size);
}

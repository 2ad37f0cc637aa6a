#include "base/byte_size.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Returns 0 if the unit is unknown. */
static uint64_t unit_bytes(const char *unit)
{
    static const char prefixes[] = "kmgt";
    if (unit[0] == '\0' || strcasecmp(unit, "b") == 0)
        return 1;
    const char *prefix = strchr(prefixes, tolower((unsigned char)unit[0]));
    bool is_binary = strcasecmp(unit + 1, "ib") == 0 || strcasecmp(unit + 1, "i") == 0;
    if (prefix == nullptr || (!is_binary && strcasecmp(unit + 1, "b") != 0))
        return 0;
    uint64_t bytes = 1;
    for (const char *p = prefixes; p <= prefix; p++)
        bytes *= is_binary ? 1024 : 1000;
    return bytes;
}

bool byte_size_parse(const char *text, uint64_t *ret_bytes)
{
    char *end;
    size_t digits = strspn(text, "0123456789.");
    long double number = strtold(text, &end);
    uint64_t unit = unit_bytes(end + strspn(end, " "));
    long double bytes = number * (long double)unit + 0.5L;
    if (digits == 0 || end != text + digits || unit == 0 || (unit == 1 && strchr(text, '.')) ||
        bytes >= 0x1p63L)
        return false;
    *ret_bytes = (uint64_t)bytes;
    return true;
}

#include "server/backup/restore/time_spec.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/duration.h"

enum { DURATION_BYTES_MAX = 32 };

static bool ago_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms)
{
    static const char end[] = " ago";
    char duration[DURATION_BYTES_MAX];
    const char *why;
    uint64_t ms;
    size_t size = strlen(text);
    if (size < sizeof end || size - (sizeof end - 1) >= sizeof duration ||
        strcmp(text + size - (sizeof end - 1), end) != 0)
        return false;
    snprintf(duration, sizeof duration, "%.*s", (int)(size - (sizeof end - 1)), text);
    if (!duration_parse(duration, &ms, &why) || ms > now_ms)
        return false;
    *ret_wall_ms = now_ms - ms;
    return true;
}

/* Parses ".345" as 345. Without a fraction, yields 999 to include the whole second. */
static const char *fraction_parse(const char *at, uint64_t *ret_ms)
{
    uint64_t unit = 100;
    *ret_ms = 999;
    if (*at != '.' && *at != ',')
        return at;
    *ret_ms = 0;
    for (at++; *at >= '0' && *at <= '9'; at++, unit /= 10)
        *ret_ms += (uint64_t)(*at - '0') * unit;
    return at;
}

/* Parses "+02:00" or "-0130". */
static const char *offset_parse(const char *at, int64_t *ret_s)
{
    int hours;
    int minutes;
    int size = 0;
    if ((sscanf(at + 1, "%2d:%2d%n", &hours, &minutes, &size) != 2 || size != 5) &&
        (sscanf(at + 1, "%2d%2d%n", &hours, &minutes, &size) != 2 || size != 4))
        return NULL;
    *ret_s = (*at == '-' ? -1 : 1) * (hours * 3600 + minutes * 60);
    return at + 1 + size;
}

bool time_spec_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms)
{
    struct tm when = { .tm_isdst = -1 };
    uint64_t fraction_ms = 999;
    int64_t offset_s = 0;
    if (ago_parse(text, now_ms, ret_wall_ms))
        return true;
    const char *at = strptime(text, "%Y-%m-%d", &when);
    if (at == NULL || (*at != 'T' && *at != ' '))
        return false;
    at = strptime(at + 1, "%H:%M", &when);
    if (at == NULL)
        return false;
    if (*at == ':') {
        at = strptime(at, ":%S", &when);
        if (at == NULL)
            return false;
        at = fraction_parse(at, &fraction_ms);
    } else {
        when.tm_sec = 59;
    }
    bool is_local = *at == '\0';
    if (*at == 'Z')
        at++;
    else if (*at == '+' || *at == '-')
        at = offset_parse(at, &offset_s);
    if (at == NULL || *at != '\0')
        return false;
    int64_t seconds = (is_local ? mktime(&when) : timegm(&when)) - offset_s;
    if (seconds < 0)
        return false;
    *ret_wall_ms = (uint64_t)seconds * 1000 + fraction_ms;
    return true;
}

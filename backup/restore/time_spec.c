#include "backup/restore/time_spec.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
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

/* Parses ".345" as 345. Without a fraction, leaves *ret_ms as it is. */
static const char *fraction_parse(const char *at, uint64_t *ret_ms)
{
    uint64_t unit = 100;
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

/* Sets the date to today's, locally or at the given offset. */
static void date_default(struct tm *when, uint64_t now_ms, bool is_local, int64_t offset_s)
{
    const time_t now = (time_t)(now_ms / 1000) + offset_s;
    struct tm today = { 0 };
    IGNORE((is_local ? localtime_r : gmtime_r)(&now, &today) == NULL, "the time is then rejected");
    when->tm_year = today.tm_year;
    when->tm_mon = today.tm_mon;
    when->tm_mday = today.tm_mday;
}

static bool parse(const char *text, uint64_t now_ms, bool is_end, uint64_t *ret_wall_ms)
{
    struct tm when = { .tm_isdst = -1, .tm_sec = is_end ? 59 : 0 };
    uint64_t fraction_ms = is_end ? 999 : 0;
    int64_t offset_s = 0;
    if (ago_parse(text, now_ms, ret_wall_ms))
        return true;
    const char *at = strptime(text, "%Y-%m-%d", &when);
    bool has_date = at != NULL && (*at == 'T' || *at == ' ');
    at = strptime(has_date ? at + 1 : text, "%H:%M", &when);
    if (at == NULL)
        return false;
    if (*at == ':') {
        at = strptime(at, ":%S", &when);
        if (at == NULL)
            return false;
        at = fraction_parse(at, &fraction_ms);
    }
    bool is_local = *at == '\0';
    if (*at == 'Z')
        at++;
    else if (*at == '+' || *at == '-')
        at = offset_parse(at, &offset_s);
    if (at == NULL || *at != '\0')
        return false;
    if (!has_date)
        date_default(&when, now_ms, is_local, offset_s);
    int64_t seconds = (is_local ? mktime(&when) : timegm(&when)) - offset_s;
    if (seconds < 0)
        return false;
    *ret_wall_ms = (uint64_t)seconds * 1000 + fraction_ms;
    return true;
}

bool time_spec_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms)
{
    return parse(text, now_ms, true, ret_wall_ms);
}

bool time_spec_parse_start(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms)
{
    return parse(text, now_ms, false, ret_wall_ms);
}

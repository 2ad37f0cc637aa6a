#include "backup/restore/time_spec.h"

#include <stdckdint.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "base/duration.h"
#include "base/slice.h"

enum { DURATION_BYTES_MAX = 32 };

/* Days and weeks have a fixed length, whatever the time zone does. */
static const struct {
    const char *names[4];
    const char *unit; /* of duration_parse */
    uint64_t factor;
} units[] = {
    { { "sec", "secs", "second", "seconds" }, "s", 1 },
    { { "min", "mins", "minute", "minutes" }, "m", 1 },
    { { "hr", "hrs", "hour", "hours" }, "h", 1 },
    { { "d", "day", "days" }, "h", 24 },
    { { "w", "week", "weeks" }, "h", 168 },
};

/* Consumes a number and its unit, such as "1.5h" or "2 minutes ". */
static bool term_parse(const char **at, uint64_t *ret_ms)
{
    char duration[DURATION_BYTES_MAX];
    const char *number = *at, *why;
    size_t digits = strspn(number, "0123456789.");
    const char *name = number + digits + strspn(number + digits, " ");
    struct slice unit = slice_of(name, strcspn(name, "0123456789. "));
    uint64_t factor = 1;
    *at = name + unit.size + strspn(name + unit.size, " ");
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        for (size_t n = 0; n < 4 && units[i].names[n] != NULL; n++) {
            if (slice_is_text(unit, units[i].names[n])) {
                unit = slice_of_text(units[i].unit);
                factor = units[i].factor;
            }
        }
    }
    if (digits == 0 || digits + unit.size >= sizeof duration)
        return false;
    snprintf(duration, sizeof duration, "%.*s%.*s", (int)digits, number, (int)unit.size,
             (const char *)unit.data);
    return duration_parse(duration, ret_ms, &why) && !ckd_mul(ret_ms, *ret_ms, factor);
}

static bool ago_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms)
{
    do {
        uint64_t ms;
        if (!term_parse(&text, &ms) || ckd_sub(&now_ms, now_ms, ms))
            return false;
    } while (strcmp(text, "ago") != 0);
    *ret_wall_ms = now_ms;
    return true;
}

bool time_spec_is_duration(const char *text)
{
    uint64_t wall_ms;
    return ago_parse(text, UINT64_MAX, &wall_ms);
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
    static const char yesterday[] = "yesterday ";
    bool is_yesterday = strncmp(text, yesterday, sizeof yesterday - 1) == 0;
    text += is_yesterday ? sizeof yesterday - 1 : 0;
    const char *at = is_yesterday ? NULL : strptime(text, "%Y-%m-%d", &when);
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
    when.tm_mday -= is_yesterday;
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

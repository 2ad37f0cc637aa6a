#include "base/duration.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"

enum { NUMBER_BYTES_MAX = 40 };

static const double MS_MAX = INT64_MAX / 1000000; /* Go's limit: int64 nanoseconds */

static double unit_ms_read(const char **text)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = { { "ns", 1e-6 }, { "us", 1e-3 },  { "\u00b5s", 1e-3 }, { "\u03bcs", 1e-3 },
                  { "ms", 1 },    { "h", 3600e3 }, { "s", 1e3 },        { "m", 60e3 } };
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        size_t size = strlen(units[i].name);
        if (strncmp(*text, units[i].name, size) == 0) {
            *text += size;
            return units[i].ms;
        }
    }
    return 0;
}

bool duration_parse(const char *text, uint64_t *ret_ms, const char **ret_why)
{
    const char *at = text;
    double total_ms = 0;
    *ret_why = "invalid duration";
    if (strcmp(text, "0") == 0) {
        *ret_ms = 0;
        return true;
    }
    if (*at == '\0' || strspn(text, "0123456789.") == strlen(text)) {
        *ret_why = *at == '\0' ? "invalid duration" : "missing unit in duration";
        return false;
    }
    while (*at != '\0') {
        size_t digits = strspn(at, "0123456789.");
        char number[NUMBER_BYTES_MAX];
        if (digits == 0 || digits >= sizeof number)
            return false;
        memcpy(number, at, digits);
        number[digits] = '\0';
        char *end = NULL;
        double value = strtod(number, &end);
        if (*end != '\0')
            return false;
        at += digits;
        double unit_ms = unit_ms_read(&at);
        if (unit_ms == 0) {
            *ret_why = *at == '\0' ? "missing unit in duration" : "unknown unit in duration";
            return false;
        }
        total_ms += value * unit_ms;
    }
    if (total_ms > MS_MAX)
        return false;
    uint64_t ms = (uint64_t)total_ms;
    *ret_ms = ms + ((double)ms < total_ms ? 1 : 0);
    return true;
}

/* Writes ns as a decimal number of `unit_ns`, without trailing zeros. */
static void format_fraction(struct buffer *text, uint64_t ns, uint64_t unit_ns, const char *unit)
{
    uint64_t rest = ns % unit_ns;
    int digits = 0;
    for (uint64_t u = unit_ns; u > 1; u /= 10)
        digits++;
    while (digits > 0 && rest % 10 == 0) {
        rest /= 10;
        digits--;
    }
    if (digits == 0)
        buffer_add_format(text, "%" PRIu64 "%s", ns / unit_ns, unit);
    else
        buffer_add_format(text, "%" PRIu64 ".%0*" PRIu64 "%s", ns / unit_ns, digits, rest, unit);
}

void duration_format(char ret_text[DURATION_TEXT_BYTES], uint64_t ns)
{
    const uint64_t second = 1000000000;
    struct buffer text = buffer_text(ret_text, DURATION_TEXT_BYTES);
    if (ns < 1000) {
        buffer_add_format(&text, ns == 0 ? "0s" : "%" PRIu64 "ns", ns);
    } else if (ns < 1000000) {
        format_fraction(&text, ns, 1000, "\u00b5s");
    } else if (ns < second) {
        format_fraction(&text, ns, 1000000, "ms");
    } else {
        uint64_t minutes = ns / (60 * second);
        if (minutes >= 60)
            buffer_add_format(&text, "%" PRIu64 "h%" PRIu64 "m", minutes / 60, minutes % 60);
        else if (minutes > 0)
            buffer_add_format(&text, "%" PRIu64 "m", minutes);
        format_fraction(&text, ns % (60 * second), second, "s");
    }
    ASSERT(!text.has_overflowed);
}

#include "base/number.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

/* Unlike strtoll, Go accepts neither white space nor a 0x prefix in base 16. */
static bool digits_are_plain(const char *digits, int base)
{
    bool has_prefix = base == 16 && digits[0] == '0' && (digits[1] == 'x' || digits[1] == 'X');
    return digits[0] != '\0' && strspn(digits, "0123456789abcdefABCDEFxX") == strlen(digits) &&
           !has_prefix;
}

bool number_parse_int(const char *text, int base, int64_t *ret_value, const char **ret_why)
{
    *ret_why = "invalid syntax";
    if (!digits_are_plain(text + (*text == '-' || *text == '+'), base))
        return false;
    errno = 0;
    char *end = NULL;
    long long value = strtoll(text, &end, base);
    if (*end != '\0')
        return false;
    if (errno == ERANGE) {
        *ret_why = "value out of range";
        return false;
    }
    *ret_value = value;
    return true;
}

bool number_parse_uint(const char *text, int base, uint64_t *ret_value, const char **ret_why)
{
    *ret_why = "invalid syntax";
    if (!digits_are_plain(text, base))
        return false;
    errno = 0;
    char *end = NULL;
    unsigned long long value = strtoull(text, &end, base);
    if (*end != '\0')
        return false;
    if (errno == ERANGE) {
        *ret_why = "value out of range";
        return false;
    }
    *ret_value = value;
    return true;
}

void number_format_size(char ret_text[NUMBER_SIZE_TEXT_BYTES], uint64_t bytes)
{
    static const char *const units[] = { "B", "kB", "MB", "GB", "TB", "PB", "EB" };
    size_t unit = 0;
    double size = (double)bytes;
    while (size >= 1000) {
        size /= 1000;
        unit++;
    }
    ASSERT(unit < sizeof units / sizeof units[0]);
    /* Two digits. The value is first rounded half up to one decimal, and then rounded again by the
     * format. */
    double rounded = (double)(uint64_t)(size * 10 + 0.5) / 10;
    const char *format = unit > 0 && rounded < 10 ? "%.1f %s" : "%.0f %s";
    int length = snprintf(ret_text, NUMBER_SIZE_TEXT_BYTES, format, rounded, units[unit]);
    ASSERT(length > 0 && length < NUMBER_SIZE_TEXT_BYTES);
}

bool number_parse_hex(const uint8_t *digits, size_t size, uint8_t *to)
{
    for (size_t i = 0; i < 2 * size; i++) {
        int value = number_hex_digit(digits[i]);
        if (value < 0 || (digits[i] >= 'A' && digits[i] <= 'F'))
            return false;
        to[i / 2] = (uint8_t)(i % 2 == 0 ? value << 4 : to[i / 2] | value);
    }
    return true;
}

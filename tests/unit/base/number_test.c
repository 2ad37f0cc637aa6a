#include "base/number.h"

#include <criterion/criterion.h>

Test(number, integers_parse)
{
    static const struct {
        const char *text;
        int base;
        bool ok;
        int64_t value;
    } rows[] = { { "12", 10, true, 12 },
                 { "-12", 10, true, -12 },
                 { "9223372036854775807", 10, true, INT64_MAX },
                 { "9223372036854775808", 10, false, 0 },
                 { "1f", 16, true, 31 },
                 { "0x1f", 16, false, 0 },
                 { "0x1f", 0, true, 31 },
                 { "zz", 16, false, 0 },
                 { "", 10, false, 0 },
                 { "-", 10, false, 0 },
                 { " 1", 10, false, 0 },
                 { "1 ", 10, false, 0 } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        int64_t value = 0;
        const char *why = NULL;
        cr_assert_eq(number_parse_int(rows[i].text, rows[i].base, &value, &why), rows[i].ok, "%s",
                     rows[i].text);
        cr_assert_eq(value, rows[i].value, "%s", rows[i].text);
    }
}

Test(number, sizes_have_two_digits)
{
    static const struct {
        uint64_t bytes;
        const char *text;
    } rows[] = { { 0, "0 B" },          { 9, "9 B" },          { 999, "999 B" },
                 { 1000, "1.0 kB" },    { 9949, "9.9 kB" },    { 20480, "20 kB" },
                 { 2800000, "2.8 MB" }, { 82854982, "83 MB" }, { UINT64_MAX, "18 EB" } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[NUMBER_SIZE_TEXT_BYTES];
        number_format_size(text, rows[i].bytes);
        cr_assert_str_eq(text, rows[i].text);
    }
}

Test(number, hex_parses_only_lowercase_digits)
{
    uint8_t bytes[2];
    cr_assert(number_parse_hex((const uint8_t *)"09af", 2, bytes));
    cr_assert(bytes[0] == 0x09 && bytes[1] == 0xaf);
    for (int c = 0; c < 256; c++) {
        const uint8_t digits[] = { '0', (uint8_t)c };
        bool is_digit = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
        cr_assert_eq(number_parse_hex(digits, 1, bytes), is_digit);
        cr_assert_eq(number_hex_digit(c) >= 0, is_digit || (c >= 'A' && c <= 'F'));
    }
}

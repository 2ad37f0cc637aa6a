#include "base/duration.h"

#include <criterion/criterion.h>

Test(duration, parses_like_go)
{
    static const struct {
        const char *text;
        bool ok;
        uint64_t ms;
    } rows[] = { { "5s", true, 5000 },
                 { "100ms", true, 100 },
                 { "1m30s", true, 90000 },
                 { "1.5s", true, 1500 },
                 { "1h", true, 3600000 },
                 { "1us", true, 1 },
                 { "720h", true, 2592000000 },
                 { "0s", true, 0 },
                 { "0", true, 0 },
                 { "1\u00b5s", true, 1 },
                 { "1\u03bcs", true, 1 },
                 { "5", false, 0 },
                 { "", false, 0 },
                 { "s", false, 0 },
                 { "5xs", false, 0 },
                 { "-5s", false, 0 },
                 { "1.2.3s", false, 0 },
                 { "9999999h", false, 0 } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t ms = 0;
        const char *why = NULL;
        cr_assert_eq(duration_parse(rows[i].text, &ms, &why), rows[i].ok, "%s", rows[i].text);
        cr_assert_eq(ms, rows[i].ms, "%s", rows[i].text);
    }
}

Test(duration, formats_like_go)
{
    static const struct {
        uint64_t ns;
        const char *text;
    } rows[] = { { 0, "0s" },
                 { 999, "999ns" },
                 { 1500, "1.5\u00b5s" },
                 { 2215501, "2.215501ms" },
                 { 5000886093, "5.000886093s" },
                 { 60000000000, "1m0s" },
                 { 3661500000000, "1h1m1.5s" } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[DURATION_TEXT_BYTES];
        duration_format(text, rows[i].ns);
        cr_assert_str_eq(text, rows[i].text);
    }
}

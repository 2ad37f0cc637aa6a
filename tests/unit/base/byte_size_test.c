#include "base/byte_size.h"

#include <criterion/criterion.h>

Test(byte_size, units)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } rows[] = {
        { "0", 0 },
        { "512 B", 512 },
        { "8GB", 8'000'000'000 },
        { "8 gb", 8'000'000'000 },
        { "8GiB", 8'589'934'592 },
        { "8Gi", 8'589'934'592 },
        { "1.1kB", 1100 },
        { "1.5 MiB", 1'572'864 },
        { "2TB", 2'000'000'000'000 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t bytes;
        cr_assert(byte_size_parse(rows[i].text, &bytes), "%s", rows[i].text);
        cr_expect_eq(bytes, rows[i].bytes, "%s", rows[i].text);
    }
}

Test(byte_size, refuses_what_is_ambiguous_or_too_large)
{
    static const char *const texts[] = { "",  "GB",    "8G",  "1,5GB", "1.000", "-1GB",
                                         ".", "1.2.3", "1e9", "0x10B", "8 GBs", "99999999TB" };
    uint64_t bytes;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_not(byte_size_parse(texts[i], &bytes), "%s", texts[i]);
}

#include <criterion/criterion.h>
#include <sys/statvfs.h>

#include "server/daemon/options.h"

static struct options o;
static struct error error;

static void done(void)
{
    options_done(&o);
}

TestSuite(options_space, .fini = done);

static bool parse(const char *data_dir, const char *quota)
{
    const char *argv[] = {
        "holdfastd", "--data-dir", data_dir, "--quota-backend-bytes", quota, NULL
    };
    char *environment[] = { NULL };
    options_done(&o);
    error_clear(&error);
    return options_parse(&o, 5, (char *const *)argv, environment, &error);
}

Test(options_space, parses_quotas_in_bytes)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } rows[] = { { "0", (uint64_t)2 << 30 }, { "-1", 0 }, { "123456", 123456 } };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_assert(parse("/", rows[i].text), "%s", error.message);
        cr_assert_eq(o.quota_bytes, rows[i].bytes, "%s", rows[i].text);
    }
}

Test(options_space, parses_a_percentage_of_the_disk)
{
    struct statvfs disk;
    cr_assert_eq(statvfs("/", &disk), 0);
    uint64_t bytes = disk.f_blocks * disk.f_frsize;
    cr_assert(parse("/", "80%"), "%s", error.message);
    cr_assert_eq(o.quota_bytes, bytes / 100 * 80);
    cr_assert(parse("/is-made-at-the-first-start", "100%"), "%s", error.message);
    cr_assert_eq(o.quota_bytes, bytes / 100 * 100);
}

Test(options_space, rejects_invalid_quotas)
{
    static const char *const texts[] = { "", "%", "x", "1x", "0%", "101%", "-5%", "80%%" };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_assert_not(parse("/", texts[i]), "\"%s\"", texts[i]);
    cr_assert_not(parse("/no/parent", "80%"));
    cr_assert_not_null(strstr(error.message, "the size of the disk"));
}

/* Tests parsing of the times that operators give as recovery targets. */
#include "backup/restore/time_spec.h"

#include <criterion/criterion.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

static const uint64_t NOW_MS = 1797998400000; /* 2026-12-23T04:00:00Z */

Test(time_spec, parses_absolute_and_relative_times)
{
    static const struct {
        const char *text;
        uint64_t wall_ms;
    } rows[] = {
        { "2026-12-23T04:00:00Z", 1797998400999 }, /* end of that second */
        { "2026-12-23T04:00:00.250Z", 1797998400250 },
        { "2026-12-23 04:00:00.25Z", 1797998400250 },
        { "2026-12-23T06:00:00.000+02:00", 1797998400000 },
        { "2026-12-23T02:30:00.000-0130", 1797998400000 },
        { "2026-12-23T04:00Z", 1797998459999 }, /* end of that minute */
        { "10m ago", 1797997800000 },
        { "1h30m ago", 1797993000000 },
        { "8760h ago", 1766462400000 },
        { "2 minutes ago", 1797998280000 },
        { "1 hour 30 mins ago", 1797993000000 },
        { "1d ago", 1797912000000 },
        { "1.5 days ago", 1797868800000 },
        { "1w1d12h ago", 1797264000000 },
        { "yesterday 04:00Z", 1797912059999 },
        { "yesterday 23:00:00.0-05:00", 1797912000000 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t wall_ms = 0;
        cr_assert(time_spec_parse(rows[i].text, NOW_MS, &wall_ms), "%s", rows[i].text);
        cr_assert_eq(wall_ms, rows[i].wall_ms, "%s: %llu", rows[i].text,
                     (unsigned long long)wall_ms);
    }
}

Test(time_spec, a_time_without_a_zone_is_local)
{
    uint64_t wall_ms = 0;
    setenv("TZ", "UTC-2", 1);
    cr_assert(time_spec_parse("2026-12-23 06:00:00.000", NOW_MS, &wall_ms));
    cr_assert_eq(wall_ms, NOW_MS);
}

Test(time_spec, a_time_without_a_date_is_today_in_its_zone)
{
    uint64_t wall_ms = 0;
    setenv("TZ", "UTC-2", 1);
    tzset();
    cr_assert(time_spec_parse_start("06:00", NOW_MS, &wall_ms) && wall_ms == NOW_MS);
    cr_assert(time_spec_parse("03:59Z", NOW_MS, &wall_ms) && wall_ms == NOW_MS - 1);
    cr_assert(time_spec_parse_start("23:00-05:00", NOW_MS, &wall_ms) && wall_ms == NOW_MS);
}

Test(time_spec, rejects_invalid_times)
{
    static const char *const texts[] = {
        "",
        "ago",
        " ago",
        "yesterday",
        "yesterday 2026-12-23 04:00",
        "2 minutes",
        "2 moons ago",
        "9999 weeks ago",
        "10 ago",
        "-1m ago",
        "2026-12",
        "2026-12-23",
        "2026-12-23T25:00:00Z",
        "2026-12-23T04:00:00Zulu",
        "2026-12-23T04:00:00+2",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        uint64_t wall_ms = 0;
        cr_assert_not(time_spec_parse(texts[i], NOW_MS, &wall_ms), "%s", texts[i]);
    }
}

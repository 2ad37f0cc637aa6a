#include "backup/format/retention.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define DAY_MS   ((uint64_t)24 * 60 * 60 * 1000)
#define START_MS ((uint64_t)1767225600000) /* Thursday, 2026-01-01 */

enum { DAYS = 100, INDEXES_PER_DAY = 1000 };

/* Creates one base backup per day at noon, starting January 1. Tests refer to them by day
 * number. */
static size_t bases_make(struct retention_base bases[DAYS])
{
    for (size_t i = 0; i < DAYS; i++)
        bases[i] = (struct retention_base){ .index = i * INDEXES_PER_DAY + 1,
                                            .wall_ms = START_MS + i * DAY_MS + DAY_MS / 2 };
    return DAYS;
}

static const struct {
    const char *rule;
    struct retention_rules rules;
    uint64_t restore_point;
    const char *kept;
} rows[] = {
    { "the window needs the last base backup before it", { 2 * DAY_MS, 0, 0, 0 }, 0, "97 98 99 " },
    { "the newest base backup is always kept", { 0, 0, 0, 0 }, 0, "99 " },
    { "one per day", { 0, 3, 0, 0 }, 0, "97 98 99 " },
    { "the last of each week", { 0, 0, 3, 0 }, 0, "87 94 99 " },
    { "the last of each month", { 0, 0, 0, 4 }, 0, "30 58 89 99 " },
    { "a restore point keeps the base backup before it", { 0, 0, 0, 0 }, 40500, "40 99 " },
    { "a restore point may coincide with a base backup", { 0, 0, 0, 0 }, 40001, "40 99 " },
    { "a window longer than the archive keeps everything", { 99 * DAY_MS, 0, 0, 0 }, 0, NULL },
};

Test(backup_retention, keeps_the_base_backups_that_the_rules_select)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct retention_base bases[DAYS];
        size_t count = bases_make(bases), kept_count = 0;
        char kept[DAYS * 4] = "";
        const struct retention_restore_point restore_point = { rows[i].restore_point };
        uint64_t end_ms = bases[DAYS - 1].wall_ms + 60000;
        retention_evaluate(&rows[i].rules, end_ms, bases, count, &restore_point,
                           rows[i].restore_point > 0);
        for (size_t k = 0; k < count; k++) {
            size_t size = strlen(kept);
            if (bases[k].is_kept)
                snprintf(kept + size, sizeof kept - size, "%zu ", k);
            kept_count += bases[k].is_kept;
        }
        if (rows[i].kept != NULL)
            cr_assert_str_eq(kept, rows[i].kept, "%s", rows[i].rule);
        else
            cr_assert_eq(kept_count, DAYS, "%s", rows[i].rule);
    }
}

Test(backup_retention, keeps_the_log_of_the_window_and_up_to_each_restore_point)
{
    static const struct {
        uint64_t first, last;
        bool is_kept;
    } parts[] = {
        { 40002, 40400, true },  { 40401, 40600, true },  { 40501, 40600, false },
        { 39000, 40001, false }, { 39000, 40002, true },  { 97000, 97001, false },
        { 97002, 97100, true },  { 99999, 999999, true },
    };
    struct retention_base bases[DAYS];
    size_t count = bases_make(bases);
    const struct retention_rules rules = { .window_ms = 2 * DAY_MS, .months = 9 };
    const struct retention_restore_point restore_point = { 40500 };
    retention_evaluate(&rules, bases[DAYS - 1].wall_ms + 60000, bases, count, &restore_point, 1);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        cr_assert_eq(retention_keeps_log(bases, count, parts[i].first, parts[i].last),
                     parts[i].is_kept, "%zu", i);
}

Test(backup_retention, a_clock_in_the_future_deletes_nothing_in_the_window)
{
    struct retention_base bases[] = { { .index = 10, .wall_ms = 500 * DAY_MS },
                                      { .index = 20, .wall_ms = 9000 * DAY_MS }, /* wrong clock */
                                      { .index = 30, .wall_ms = 502 * DAY_MS } };
    const struct retention_rules rules = { .window_ms = 2 * DAY_MS };
    retention_evaluate(&rules, 502 * DAY_MS, bases, 3, NULL, 0);
    cr_assert(bases[0].is_kept && bases[1].is_kept && bases[2].is_kept);
}

Test(backup_retention, a_clock_in_the_past_deletes_nothing_in_the_window)
{
    const struct retention_rules rules = { .window_ms = 14 * DAY_MS };
    for (size_t wrong = 86; wrong < DAYS - 1; wrong++) {
        struct retention_base bases[DAYS];
        size_t count = bases_make(bases);
        uint64_t end_ms = bases[DAYS - 1].wall_ms;
        bases[3].wall_ms += 9000 * DAY_MS; /* must not retain everything forever */
        bases[wrong].wall_ms -= 365 * DAY_MS;
        bases[wrong + 1].wall_ms -= 365 * DAY_MS;
        retention_evaluate(&rules, end_ms, bases, count, NULL, 0);
        for (size_t i = 0; i < count; i++)
            cr_assert_eq(bases[i].log_kept_until, i >= 85 ? UINT64_MAX : 0, "%zu, %zu", wrong, i);
    }
}

Test(backup_retention, a_wrong_clock_does_not_use_up_the_daily_base_backups)
{
    static const uint64_t wrong_days[] = { 1, 9000 };
    for (size_t i = 0; i < 2; i++) {
        struct retention_base bases[] = { { .index = 1, .wall_ms = 500 * DAY_MS },
                                          { .index = 2, .wall_ms = 501 * DAY_MS },
                                          { .index = 3, .wall_ms = 502 * DAY_MS },
                                          { .index = 4, .wall_ms = wrong_days[i] * DAY_MS },
                                          { .index = 5, .wall_ms = 502 * DAY_MS + 1 } };
        const struct retention_rules rules = { .days = 2 };
        retention_evaluate(&rules, 502 * DAY_MS + 1, bases, 5, NULL, 0);
        cr_assert(bases[1].is_kept && !bases[0].is_kept);
    }
}

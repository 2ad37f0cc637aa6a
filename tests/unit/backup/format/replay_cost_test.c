#include "backup/format/replay_cost.h"

#include <criterion/criterion.h>

constexpr uint64_t HOUR_S = 3600;
constexpr uint64_t DAY_MS = 24 * HOUR_S * 1000;
constexpr uint64_t MB = 1000000;

/* Returns the first hour at which a steady load calls for a base backup, or 24. */
static uint64_t hours_until_base(struct backup_bytes base, uint64_t entries_per_hour,
                                 uint64_t entry_bytes, bool is_encrypted)
{
    for (uint64_t hours = 1; hours < 24; hours++) {
        uint64_t entries = hours * entries_per_hour;
        const struct replay_work work = { base,
                                          { entries * entry_bytes, entries * entry_bytes },
                                          entries,
                                          hours * HOUR_S * 1000,
                                          is_encrypted };
        if (replay_cost_needs_base(&work, DAY_MS))
            return hours;
    }
    return 24;
}

Test(replay_cost, a_base_backup_is_due_when_it_saves_time_within_the_budget)
{
    static const struct {
        const char *rule;
        struct backup_bytes base;
        uint64_t entries_per_hour, entry_bytes;
        bool is_encrypted;
        uint64_t hours;
    } rows[] = {
        { "a write a second: twelve a day at most", { MB, MB }, 2 * HOUR_S, 100, true, 2 },
        { "a plaintext log replays faster", { MB, MB }, 2 * HOUR_S, 100, false, 12 },
        { "a write a minute is never slow", { MB, MB }, 120, 100, true, 24 },
        { "the replay must outlast the load", { 400 * MB, 10 * MB }, 2 * HOUR_S, 100, true, 4 },
        { "a quiet cluster has 1 GiB a day", { 400 * MB, 400 * MB }, 2 * HOUR_S, 100, true, 9 },
        { "a large quiet one gains nothing", { 8000 * MB, 2000 * MB }, 2 * HOUR_S, 100, true, 24 },
        { "a busy one has as much as its log",
          { 8000 * MB, 8000 * MB },
          1000 * HOUR_S,
          500,
          true,
          5 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_expect_eq(hours_until_base(rows[i].base, rows[i].entries_per_hour, rows[i].entry_bytes,
                                      rows[i].is_encrypted),
                     rows[i].hours, "%s", rows[i].rule);
}

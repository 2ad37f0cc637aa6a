#include "backup/format/retention.h"

#define DAY_MS ((uint64_t)24 * 60 * 60 * 1000)

enum unit { UNIT_DAY, UNIT_WEEK, UNIT_MONTH };

/* Returns the number of the day, week or month (UTC) since 1970. */
static uint64_t period_of(uint64_t wall_ms, enum unit unit)
{
    uint64_t day = wall_ms / DAY_MS;
    if (unit == UNIT_DAY)
        return day;
    if (unit == UNIT_WEEK)
        return (day + 3) / 7; /* 1970 started on a Thursday; weeks start on Monday */
    /* With years starting in March, one formula gives the days before each month (Hinnant,
     * "chrono-Compatible Low-Level Date Algorithms"). */
    uint64_t shifted = day + 719468;
    uint64_t of_epoch = shifted % 146097;
    uint64_t year = (of_epoch - of_epoch / 1460 + of_epoch / 36524 - of_epoch / 146096) / 365;
    uint64_t of_year = of_epoch - (365 * year + year / 4 - year / 100);
    return (shifted / 146097 * 400 + year) * 12 + (5 * of_year + 2) / 153;
}

/* Whether a base backup has an earlier time than one of its predecessors, and so may be newer than
 * it claims. Times after the newest change are wrong themselves, and are ignored. */
static bool is_backdated(const struct retention_base *bases, size_t number, uint64_t end_ms)
{
    for (size_t i = 0; i < number; i++)
        if (bases[i].wall_ms > bases[number].wall_ms && bases[i].wall_ms <= end_ms)
            return true;
    return false;
}

/* Keeps the last base backup of each of the newest `count` periods that have one. A wrong time
 * neither counts as a period nor splits one in two, since that would expire the oldest too soon. */
static void periods_keep(struct retention_base *bases, size_t base_count, uint64_t end_ms,
                         enum unit unit, uint32_t count)
{
    uint64_t counted = UINT64_MAX;
    for (size_t i = base_count; i > 0 && count > 0; i--) {
        uint64_t period = period_of(bases[i - 1].wall_ms, unit);
        if (i < base_count && period == period_of(bases[i].wall_ms, unit))
            continue;
        bases[i - 1].is_kept = true;
        if (period == counted || bases[i - 1].wall_ms > end_ms ||
            is_backdated(bases, i - 1, end_ms))
            continue;
        counted = period;
        count--;
    }
}

/* Keeps what is needed to restore to `index`: the last base backup before it, and the log
 * between. */
static void restore_point_keep(struct retention_base *bases, size_t base_count, uint64_t index)
{
    size_t i = base_count;
    while (i > 0 && bases[i - 1].index > index)
        i--;
    if (i == 0)
        return; /* it was never restorable */
    bases[i - 1].is_kept = true;
    if (index > bases[i - 1].index && index > bases[i - 1].log_kept_until)
        bases[i - 1].log_kept_until = index;
}

void retention_evaluate(const struct retention_rules *rules, uint64_t end_ms,
                        struct retention_base *bases, size_t base_count,
                        const struct retention_restore_point *restore_points,
                        size_t restore_point_count)
{
    if (base_count == 0)
        return;
    uint64_t begin_ms = end_ms > rules->window_ms ? end_ms - rules->window_ms : 0;
    size_t first = base_count - 1; /* the newest base backup that covers the whole window */
    while (first > 0 && (bases[first].wall_ms > begin_ms || is_backdated(bases, first, end_ms)))
        first--;
    for (size_t i = 0; i < base_count; i++) {
        bases[i].is_kept = i >= first;
        bases[i].log_kept_until = i >= first ? UINT64_MAX : 0;
    }
    periods_keep(bases, base_count, end_ms, UNIT_DAY, rules->days);
    periods_keep(bases, base_count, end_ms, UNIT_WEEK, rules->weeks);
    periods_keep(bases, base_count, end_ms, UNIT_MONTH, rules->months);
    for (size_t i = 0; i < restore_point_count; i++)
        restore_point_keep(bases, base_count, restore_points[i].index);
}

bool retention_keeps_log(const struct retention_base *bases, size_t base_count,
                         uint64_t first_index, uint64_t last_index)
{
    for (size_t i = 0; i < base_count; i++)
        if (bases[i].log_kept_until >= first_index && last_index > bases[i].index)
            return true;
    return false;
}

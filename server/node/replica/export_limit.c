#include "server/node/replica/export_limit.h"

enum {
    GROWTH_BYTES_MIN = 1 << 20, /* so that a full but idle store can still be backed up */
    LOW_SPACE_PERCENT = 90,
};

void export_limit_begin(struct export_limit *limit, const struct export_space *space)
{
    uint64_t used = space->used_bytes;
    uint64_t free_bytes = space->disk_space_bytes;
    uint64_t below_quota = space->quota_bytes > used ? space->quota_bytes - used : 0;
    if (space->quota_bytes > 0 && below_quota < free_bytes)
        free_bytes = below_quota;
    uint64_t bytes_max =
        used + (free_bytes / 2 > GROWTH_BYTES_MIN ? free_bytes / 2 : GROWTH_BYTES_MIN);
    if (space->compacted_revision >= limit->delayed_revision || bytes_max < limit->used_bytes_max)
        limit->used_bytes_max = bytes_max;
}

static bool is_low_on_space(const struct export_space *space)
{
    return space->has_alarm || space->disk_space_bytes == 0 ||
           (space->quota_bytes > 0 &&
            space->used_bytes >= space->quota_bytes / 100 * LOW_SPACE_PERCENT);
}

enum export_pressure export_limit_check(struct export_limit *limit,
                                        const struct export_space *space)
{
    bool is_pending = space->compacted_revision < space->compact_revision;
    limit->delayed_revision = space->compact_revision;
    /* Writes into the margin above the quota must not keep a full store from being backed up. */
    bool has_grown = space->used_bytes > limit->used_bytes_max && !space->has_alarm;
    if (has_grown || (is_pending && is_low_on_space(space)))
        return EXPORT_PRESSURE_SPACE;
    return is_pending && space->is_awaited ? EXPORT_PRESSURE_REQUEST : EXPORT_PRESSURE_NONE;
}

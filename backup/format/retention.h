/* retention.h: the retention policy, which decides what pruning keeps.
 *
 * Any point after a base backup can be restored as long as the log from there on exists. The rules:
 *   - Every point in the retention window, which ends at the newest change, remains restorable.
 *   - Before the window, the last base backup of each day, week and month is kept, up to the
 *     configured counts.
 *   - Every restore point remains restorable, however old.
 *   - The newest base backup is always kept.
 * Ages are measured from the timestamps of the changes, so a machine with a wrong clock deletes
 * nothing extra.
 *
 * Thread: any; no clock, no I/O. */
#ifndef BACKUP_FORMAT_RETENTION_H
#define BACKUP_FORMAT_RETENTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct retention_rules {
    uint64_t window_ms;
    uint32_t days, weeks, months;
};

#define RETENTION_DEFAULT ((struct retention_rules){ (uint64_t)14 * 24 * 3600 * 1000, 30, 12, 12 })

struct retention_base {
    uint64_t index; /* of its last entry */
    uint64_t wall_ms;
    bool is_kept;            /* output */
    uint64_t log_kept_until; /* output: the log after it is kept up to this index; 0: none */
};

struct retention_restore_point {
    uint64_t index;
};

/* `bases` must be in ascending index order. `end_ms` is the time of the newest change. */
void retention_evaluate(const struct retention_rules *rules, uint64_t end_ms,
                        struct retention_base *bases, size_t base_count,
                        const struct retention_restore_point *restore_points,
                        size_t restore_point_count);

/* Whether any entry in this range must be kept. */
bool retention_keeps_log(const struct retention_base *bases, size_t base_count,
                         uint64_t first_index, uint64_t last_index);

#endif

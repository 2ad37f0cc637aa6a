/* retention.h: what of a backup is kept, and what may go.
 *
 * A backup is complete states, the bases, and the log between them. Any moment behind a base can be
 * restored as long as the log from there on exists. The rules:
 *   - Every moment of the window, which ends with the newest change, can be restored.
 *   - Before the window, the last base of each day, week and month is kept, as many as asked for.
 *   - The moment of a mark can be restored, however old.
 *   - The newest base stays in any case.
 * Time is that of the changes themselves: a machine whose clock is wrong deletes nothing.
 *
 * Thread: any; no clock, no I/O. */
#ifndef SERVER_BACKUP_FORMAT_RETENTION_H
#define SERVER_BACKUP_FORMAT_RETENTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct retention_rules {
    uint64_t window_ms;
    uint32_t days, weeks, months;
};

struct retention_base {
    uint64_t index; /* of the last change in it */
    uint64_t wall_ms;
    bool is_kept; /* the result */
    uint64_t
        log_kept_until; /* the result: the log behind it is kept up to this index; 0: none is */
};

struct retention_restore_point {
    uint64_t index;
};

/* `bases` ascend by index. `end_ms` is the time of the newest change. */
void retention_judge(const struct retention_rules *rules, uint64_t end_ms,
                     struct retention_base *bases, size_t base_count,
                     const struct retention_restore_point *restore_points,
                     size_t restore_point_count);

/* Whether a part of the log is needed. */
bool retention_keeps_log(const struct retention_base *bases, size_t base_count,
                         uint64_t first_index, uint64_t last_index);

#endif

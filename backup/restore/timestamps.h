/* timestamps.h: maps a time to a position in a log whose timestamps may be out of order.
 *
 * Each entry has a timestamp from the leader's wall clock, which can jump. A time identifies a
 * position only if
 *   - every entry up to the position is stamped at or before that time, and every later one after
 *     it, and
 *   - the timestamps next to the position are plausible: the one before it is not older than an
 *     earlier entry's, and the one after it is neither newer than a later entry's nor in the
 *     future.
 * Otherwise the time is ambiguous. The log cannot tell a clock that was ahead before a jump from
 * one that is behind after it, so the operator has to choose a revision.
 *
 * Thread:   one at a time; blocking. Runs the loop, which must have no other work.
 * Bounds:   reads the headers of TIMESTAMPS_SCAN_SEGMENTS segments in each direction, and more once
 *           it has found a jump. Memory: one log file per handle.
 * Errors:   false if the repository fails, with a message in `error`. Damaged files are skipped. */
#ifndef BACKUP_RESTORE_TIMESTAMPS_H
#define BACKUP_RESTORE_TIMESTAMPS_H

#include "backup/format/catalog.h"
#include "backup/restore/worker_pool.h"

enum {
    TIMESTAMPS_SPARE_BASES = 7, /* base backups before a time that are checked for a later one */
    TIMESTAMPS_SCAN_SEGMENTS = 8192, /* over two hours, at one segment per second */
};

struct timestamps_before {
    uint64_t newest_ms;  /* the highest timestamp; 0: there is no log */
    int64_t revision;    /* precedes all entries stamped after wall_ms; 0: unknown, or none is */
    bool is_in_ancestor; /* `revision` is that of an ancestor timeline */
};

/* Examines the log files that end at or before `index`, and the log that the timeline inherits from
 * its ancestors, whose leaders had other clocks. */
bool timestamps_scan_before(const struct catalog *c, const struct worker_pool *worker_pool,
                            uint64_t index, uint64_t wall_ms, struct timestamps_before *ret_before,
                            struct error *error) MUST_USE;

/* Examines the log after entry `index`, the first one that is stamped after `wall_ms`, at
 * `entry_ms`. *ret_index is the last entry that may nevertheless have been written by `wall_ms`, or
 * 0 if there is none. */
bool timestamps_scan_after(const struct catalog *c, const struct worker_pool *worker_pool,
                           uint64_t index, uint64_t entry_ms, uint64_t wall_ms, uint64_t *ret_index,
                           struct error *error) MUST_USE;

/* Whether the timeline reaches back to this time. Its first base backup may have been stamped by a
 * clock that was ahead, so this also samples the log after it. */
bool timestamps_timeline_has(const struct catalog *c, uint64_t wall_ms);

#endif

/* time_spec.h: parses a point in time as an operator writes it.
 *
 *   2026-12-21T04:01:02Z     RFC 3339; an offset such as +02:00 may replace the Z
 *   2026-12-21 04:01[:02]    in the local time zone
 *   04:01[:02][Z]            today
 *   yesterday 04:01[:02][Z]
 *   10m ago                  a duration, as in flags, or with days and weeks: 1d12h ago
 *   2 minutes ago            in seconds, minutes, hours, days or weeks; also 1 hour 30 minutes ago
 * Seconds may have a fraction. Times are inclusive: 04:01:02 means 04:01:02.999.
 *
 * Thread: any. */
#ifndef BACKUP_RESTORE_TIME_SPEC_H
#define BACKUP_RESTORE_TIME_SPEC_H

#include <stdbool.h>
#include <stdint.h>

/* now_ms is Unix time. Returns false if the text has none of these forms. */
bool time_spec_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms);

/* The same, but for the start of a period: 04:01 means 04:01:00.000. */
bool time_spec_parse_start(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms);

/* Whether the text counts back from now, and so means a later time whenever it is used again. */
bool time_spec_is_duration(const char *text);

#endif

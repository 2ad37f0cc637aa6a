/* time_spec.h: moments as people write them.
 *
 *   2026-12-21T04:01:02Z     with an offset such as +02:00 instead of Z, too
 *   2026-12-21 04:01[:02]    in this machine's time zone
 *   10m ago                  a duration as in flags
 * Seconds may have a fraction. A moment is the end of what is written: 04:01:02 is 04:01:02.999.
 * Thread: any. */
#ifndef SERVER_BACKUP_RESTORE_TIME_SPEC_H
#define SERVER_BACKUP_RESTORE_TIME_SPEC_H

#include <stdbool.h>
#include <stdint.h>

/* now_ms: Unix time. False: the text is none of these. */
bool when_parse(const char *text, uint64_t now_ms, uint64_t *ret_wall_ms);

#endif

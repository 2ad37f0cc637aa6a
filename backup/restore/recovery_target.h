/* recovery_target.h: the point in the archive at which recovery stops.
 *
 * Thread:   one at a time; functions that take a catalog block.
 * Errors:   false, with a message in `error` or in the catalog's error. */
#ifndef BACKUP_RESTORE_RECOVERY_TARGET_H
#define BACKUP_RESTORE_RECOVERY_TARGET_H

#include "backup/format/catalog.h"
#include "base/error.h"
#include "base/log.h"

enum recovery_target_kind {
    RECOVERY_TARGET_LATEST,
    RECOVERY_TARGET_TIME,
    RECOVERY_TARGET_REVISION,
    RECOVERY_TARGET_ENTRY,
    /* An entry of the catalog's timeline. A replay fails unless it reaches that entry with the
     * expected revision. */
    RECOVERY_TARGET_RESTORE_POINT,
};

struct recovery_target {
    enum recovery_target_kind kind;
    uint64_t wall_ms; /* includes everything proposed up to this time */
    uint64_t now_ms;  /* when that time was specified; 0: unknown */
    int64_t revision;
    uint64_t index; /* of the log entry */
    bool is_unsigned; /* it comes from a restore point that is not authentic (restore_point.h) */
};

enum { TIME_SPEC_TEXT_BYTES = LOG_TIME_BYTES };
/* Formats a time as "2026-12-21T04:01:02.345Z". */
const char *time_spec_format(uint64_t wall_ms, char text[TIME_SPEC_TEXT_BYTES]);

/* Parses a revision, a time (time_spec.h), or "latest". */
bool recovery_target_parse(const char *text, uint64_t now_ms, struct recovery_target *ret_target,
                           struct error *error) MUST_USE;

/* Whether the target is at or after this base backup. */
bool recovery_target_follows(const struct recovery_target *target, const struct base *base);

/* Extends the catalog to the base backup before the target, which may be an ancestor's. */
bool recovery_target_load(const struct recovery_target *target, struct catalog *c) MUST_USE;

/* Likewise, but a target that precedes a restore is sought on the timeline that was current then.
 */
bool recovery_target_timeline_find(const struct recovery_target *target, struct catalog *c)
    MUST_USE;

/* Likewise, for the restore point of this name. */
bool recovery_target_restore_point_find(const char *name, struct catalog *c,
                                        struct recovery_target *ret_target) MUST_USE;

/* Switches to the next timeline on which a restore looks for a restore point, which may have no
 * base backup. *ret_found is false if there is none. */
bool recovery_target_timeline_previous(struct catalog *c, bool *ret_found) MUST_USE;

#endif

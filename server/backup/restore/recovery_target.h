/* recovery_target.h: the moment of the archive that somebody wants to see.
 *
 * Thread:   one at a time; those with a catalog block.
 * Errors:   false, and one line in `error` or in the catalog's. */
#ifndef SERVER_BACKUP_RESTORE_RECOVERY_TARGET_H
#define SERVER_BACKUP_RESTORE_RECOVERY_TARGET_H

#include "base/error.h"
#include "base/log.h"
#include "server/backup/format/catalog.h"

enum recovery_target_kind {
    RECOVERY_TARGET_LATEST,
    RECOVERY_TARGET_TIME,
    RECOVERY_TARGET_REVISION,
    RECOVERY_TARGET_ENTRY,
    /* An entry of the catalog's timeline. A replay fails unless it reaches the entry, and has the
     * revision there. */
    RECOVERY_TARGET_RESTORE_POINT,
};

struct recovery_target {
    enum recovery_target_kind kind;
    uint64_t wall_ms; /* everything that was proposed up to this time */
    int64_t revision;
    uint64_t index; /* of the log's entry */
    /* Nonzero: a child timeline takes over after this entry, so a replay of the parent fails
     * unless it reaches the target by then (play.h). */
    uint64_t fork_index;
    bool is_unsigned; /* it comes from a restore point that is not genuine (restore_point.h) */
};

enum { TIME_SPEC_TEXT_BYTES = LOG_TIME_BYTES };
/* "2026-12-21T04:01:02.345Z" */
const char *time_spec_format(uint64_t wall_ms, char text[TIME_SPEC_TEXT_BYTES]);

/* Reads a revision, a time (time_spec.h), or "latest". */
bool recovery_target_parse(const char *text, uint64_t now_ms, struct recovery_target *ret_target,
                           struct error *error) MUST_USE;

/* Whether the moment can be reached from this state: it is not before it. */
bool recovery_target_follows(const struct recovery_target *target, const struct base *base);

/* Makes the catalog that of the line that has the moment: an older one, if the newest began later.
 * Sets moment->fork_index if that line ends in a fork. */
bool recovery_target_timeline_find(struct recovery_target *target, struct catalog *c) MUST_USE;

/* The same for the moment with this mark. */
bool recovery_target_restore_point_find(const char *name, struct catalog *c,
                                        struct recovery_target *ret_target) MUST_USE;

#endif

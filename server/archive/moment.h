/* moment.h: the moment of the archive that somebody wants to see.
 *
 * Thread:   one at a time; those with a catalog block.
 * Errors:   false, and one line in `detail` or in the catalog's. */
#ifndef SERVER_ARCHIVE_MOMENT_H
#define SERVER_ARCHIVE_MOMENT_H

#include "base/log.h"
#include "server/archive/catalog.h"

enum moment_kind {
    MOMENT_LATEST,
    MOMENT_TIME,
    MOMENT_REVISION,
    MOMENT_ENTRY,
    /* An entry of the catalog's timeline. A replay fails unless it reaches the entry, and has the
     * revision there. */
    MOMENT_RESTORE_POINT,
};

struct moment {
    enum moment_kind kind;
    uint64_t wall_ms; /* everything that was proposed up to this time */
    int64_t revision;
    uint64_t index; /* of the log's entry */
    /* Nonzero: a child timeline takes over after this entry, so a replay of the parent fails
     * unless it reaches the target by then (play.h). */
    uint64_t fork_index;
    bool is_unsigned; /* it comes from a restore point that is not genuine (mark.h) */
};

enum { MOMENT_TEXT_BYTES = LOG_TIME_BYTES };
/* "2026-12-21T04:01:02.345Z" */
const char *moment_time_text(uint64_t wall_ms, char text[MOMENT_TEXT_BYTES]);

/* Reads a revision, a time (when.h), or "latest". */
bool moment_parse(const char *text, uint64_t now_ms, struct moment *ret_moment,
                  char detail[BACKUP_DETAIL_BYTES]) __attribute__((warn_unused_result));

/* Whether the moment can be reached from this state: it is not before it. */
bool moment_follows(const struct moment *moment, const struct base *base);

/* Makes the catalog that of the line that has the moment: an older one, if the newest began later.
 * Sets moment->fork_index if that line ends in a fork. */
bool moment_line_find(struct moment *moment, struct catalog *c) __attribute__((warn_unused_result));

/* The same for the moment with this mark. */
bool moment_mark_find(const char *name, struct catalog *c, struct moment *ret_moment)
    __attribute__((warn_unused_result));

#endif

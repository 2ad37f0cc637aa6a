/* proof.h: notes in a line's folder that say when somebody has opened the backup and found it good.
 *
 * Members cannot open what they encrypt. The notes show them that somebody still has the recovery
 * key, and an alarm follows when the last one gets old. A note is an object that is named
 * after its time; prune.h removes all but the last, and the last of a drill. If a server was
 * started from the backup, the note says how long that took.
 *
 * Thread:   that of the repository's handle; blocks.
 * Errors:   as the repository's. */
#ifndef SERVER_BACKUP_PROOF_H
#define SERVER_BACKUP_PROOF_H

#include "server/backup/place.h"

/* restore_ms: until a server answered; 0: none was started. */
enum repository_err proof_put(struct repository *r, const struct place_line *line, uint64_t wall_ms,
                              uint64_t restore_ms) __attribute__((warn_unused_result));

/* Finds the newest one. *ret_wall_ms is 0 when there is none. */
enum repository_err proof_find(struct repository *r, const struct place_line *line,
                               uint64_t *ret_wall_ms) __attribute__((warn_unused_result));
/* The same among those for which a server was started. */
enum repository_err proof_find_drill(struct repository *r, const struct place_line *line,
                                     uint64_t *ret_wall_ms) __attribute__((warn_unused_result));
enum repository_err proof_read(struct repository *r, const struct place_line *line,
                               uint64_t wall_ms, uint64_t *ret_restore_ms)
    __attribute__((warn_unused_result));

#endif

/* verification.h: notes in a line's folder that say when somebody has opened the backup and found
 * it good.
 *
 * Members cannot open what they encrypt. The notes show them that somebody still has the recovery
 * key, and an alarm follows when the last one gets old. A note is an object that is named
 * after its time; prune.h removes all but the last, and the last of a drill. If a server was
 * started from the backup, the note says how long that took.
 *
 * Thread:   that of the repository's handle; blocks.
 * Errors:   as the repository's. */
#ifndef SERVER_BACKUP_FORMAT_VERIFICATION_H
#define SERVER_BACKUP_FORMAT_VERIFICATION_H

#include "base/assert.h"
#include "server/backup/format/object_path.h"

/* restore_ms: until a server answered; 0: none was started. */
enum repository_err verification_put(struct repository *r, const struct timeline_id *timeline,
                                     uint64_t wall_ms, uint64_t restore_ms) MUST_USE;

/* Finds the newest one. *ret_wall_ms is 0 when there is none. */
enum repository_err verification_find(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t *ret_wall_ms) MUST_USE;
/* The same among those for which a server was started. */
enum repository_err verification_find_drill(struct repository *r,
                                            const struct timeline_id *timeline,
                                            uint64_t *ret_wall_ms) MUST_USE;
enum repository_err verification_read(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t wall_ms, uint64_t *ret_restore_ms) MUST_USE;

#endif

/* verification.h: verification records, which show when a backup was last verified successfully.
 *
 * An alert fires when the newest one gets old. Members verify without decrypting, so only a drill's
 * record shows that the operator still has the recovery key. A record is named after its time.
 * That of a drill also contains the restore duration. Pruning (prune.h) keeps only the newest
 * record and the newest drill.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   as in repository.h. */
#ifndef BACKUP_FORMAT_VERIFICATION_H
#define BACKUP_FORMAT_VERIFICATION_H

#include "backup/format/object_path.h"
#include "base/assert.h"

/* restore_ms is the time until a drill's server responded, or 0 if this was not a drill. */
enum repository_err verification_put(struct repository *r, const struct timeline_id *timeline,
                                     uint64_t wall_ms, uint64_t restore_ms) MUST_USE;

/* Finds the newest record. *ret_wall_ms is 0 if there is none. */
enum repository_err verification_find(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t *ret_wall_ms) MUST_USE;
/* Likewise, but only for a drill among the newest 2,000 records. */
enum repository_err verification_find_drill(struct repository *r,
                                            const struct timeline_id *timeline,
                                            uint64_t *ret_wall_ms) MUST_USE;
enum repository_err verification_read(struct repository *r, const struct timeline_id *timeline,
                                      uint64_t wall_ms, uint64_t *ret_restore_ms) MUST_USE;

#endif

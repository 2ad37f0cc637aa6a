/* meta.h: timeline metadata: named numbers for later runs of `backup prune`.
 *
 * Objects are never overwritten, so each value is a new object and the last one counts. It holds
 * the number as a line of text, and is not signed.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   as in repository.h. */
#ifndef BACKUP_FORMAT_META_H
#define BACKUP_FORMAT_META_H

#include "backup/format/object_path.h"
#include "base/assert.h"

#define META_WINDOW   "window"   /* of the last run, in milliseconds */
#define META_INCIDENT "incident" /* from the leader: when the oldest open one began; 0: none */

/* Leaves *value unchanged if the key does not exist or holds no number. */
enum repository_err meta_read(struct repository *r, const struct timeline_id *timeline,
                              const char *key, uint64_t *value) MUST_USE;
enum repository_err meta_write(struct repository *r, const struct timeline_id *timeline,
                               const char *key, uint64_t value) MUST_USE;

#endif

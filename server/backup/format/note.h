/* note.h: a number that `backup prune` stores in a timeline's directory for later runs.
 *
 * Objects are never overwritten, so each value is a new object and the last one counts. It holds
 * the number as a line of text, and is not signed.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   as in repository.h. */
#ifndef SERVER_BACKUP_FORMAT_NOTE_H
#define SERVER_BACKUP_FORMAT_NOTE_H

#include "base/assert.h"
#include "server/backup/format/object_path.h"

#define NOTE_WINDOW   "window"   /* of the last run, in milliseconds */
#define NOTE_ACCEPTED "accepted" /* anomalies up to this revision raise no alarm */

/* Leaves *value unchanged if the note does not exist or holds no number. */
enum repository_err note_read(struct repository *r, const struct timeline_id *timeline,
                              const char *note, uint64_t *value) MUST_USE;
enum repository_err note_put(struct repository *r, const struct timeline_id *timeline,
                             const char *note, uint64_t value) MUST_USE;

#endif

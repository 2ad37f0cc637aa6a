/* note.h: a number that `backup prune` keeps in a line's folder for later runs.
 *
 * Files of a repository are never replaced. So each new value is a file of its own, and the last
 * one counts. It holds the number as a line of text, without a signature.
 *
 * Thread:   that of the repository's handle; blocks.
 * Errors:   as the repository's. */
#ifndef SERVER_BACKUP_FORMAT_NOTE_H
#define SERVER_BACKUP_FORMAT_NOTE_H

#include "base/assert.h"
#include "server/backup/format/object_path.h"

#define NOTE_WINDOW   "window"   /* of the last run, in milliseconds */
#define NOTE_ACCEPTED "accepted" /* the guard's marks up to this revision raise no alarm */

/* Leaves *value as it is if there is no such note, or if it holds no number. */
enum repository_err note_read(struct repository *r, const struct timeline_id *timeline,
                              const char *note, uint64_t *value) MUST_USE;
enum repository_err note_put(struct repository *r, const struct timeline_id *timeline,
                             const char *note, uint64_t value) MUST_USE;

#endif

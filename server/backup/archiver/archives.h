/* archives.h: the archives of a member: one for each --backup-repository. Each has a slot of its
 * own in the log, so that a repository that is away does not hold up the others.
 *
 * Owner, lifetime and thread: as in archive.h. NULL is fine: there are none. */
#ifndef SERVER_BACKUP_ARCHIVER_ARCHIVES_H
#define SERVER_BACKUP_ARCHIVER_ARCHIVES_H

#include "base/component.h"
#include "server/backup/archiver/archive.h"

enum { ARCHIVES_MAX = 4 };

/* The slots' names, in the order of the flags. */
extern const char *const archives_slots[ARCHIVES_MAX];

struct archives;

/* options->url and options->slot are filled here. NULL: no memory. */
struct archives *archives_open(const struct archive_options *options, const char *const *urls,
                               size_t count);
extern const struct component_ops archives_component; /* after the node's */

/* That of the archive which is furthest behind, with the counters of all. */
struct archive_status archives_status(const struct archives *all);

#endif

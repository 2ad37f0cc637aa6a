/* before_delete.h: finds the recovery target just before a key was last deleted. */
#ifndef TOOLS_CTL_BACKUP_BEFORE_DELETE_H
#define TOOLS_CTL_BACKUP_BEFORE_DELETE_H

#include "tools/ctl/backup/source.h"

enum deletion_state { DELETION_NONE, DELETION_BEGUN, DELETION_UNKNOWN };

/* For applications that mark a value as being deleted some time before they delete its key. */
typedef enum deletion_state deletion_state_fn(struct slice value);

/* With `state_of`, which may be NULL, finds where the last deletion began, fails if that
 * depends on an unknown state or on a gap in the log, and warns of a deletion shortly before the
 * key was created. On success, `s` is left on the timeline that contains the deletion. */
bool before_delete(struct source *s, struct slice key, deletion_state_fn *state_of,
                   struct recovery_target *ret_target, struct ctl_error *ret_error) MUST_USE;

#endif

/* before_delete.h: finds the recovery target just before an object was last deleted. */
#ifndef TOOLS_CTL_UNDELETE_BEFORE_DELETE_H
#define TOOLS_CTL_UNDELETE_BEFORE_DELETE_H

#include "tools/ctl/backup/source.h"

/* Finds where the last deletion began, fails if that
 * depends on an unknown state or on a gap in the log, and warns of a deletion shortly before the
 * key was created. On success, `s` is left on the timeline that contains the deletion. */
bool before_delete(struct source *s, struct slice key, struct recovery_target *ret_target,
                   struct ctl_error *ret_error) MUST_USE;

#endif

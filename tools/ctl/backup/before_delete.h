/* before_delete.h: finds the recovery target just before a key was last deleted. */
#ifndef TOOLS_CTL_BACKUP_BEFORE_DELETE_H
#define TOOLS_CTL_BACKUP_BEFORE_DELETE_H

#include "tools/ctl/backup/source.h"

/* On success, `s` is left on the timeline that contains the deletion. */
bool before_delete(struct source *s, struct slice key, struct recovery_target *ret_target,
                   struct ctl_error *ret_error) MUST_USE;

#endif

/* target.h: the moment of the archive that a command's flags name, and the plan that leads there.
 */
#ifndef TOOLS_CTL_BACKUP_TARGET_H
#define TOOLS_CTL_BACKUP_TARGET_H

#include "tools/ctl/backup/source.h"

extern const struct flag target_time_flag, target_revision_flag, target_mark_flag,
    target_before_delete_of_flag;

/* All four, for CTL_COMMAND_FLAGS. */
#define TARGET_FLAGS \
    &target_time_flag, &target_revision_flag, &target_mark_flag, &target_before_delete_of_flag

/* Reads --time, --revision, --mark and --before-delete-of; without them, the newest moment. Prints
 * the plan. */
bool wanted_plan(struct source *s, struct plan *ret_plan, struct ctl_error *ret_error) MUST_USE;

/* Whether a flag names a moment. */
bool wanted_is_named(const struct ctl *ctl);

#endif

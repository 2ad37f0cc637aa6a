/* target.h: the recovery target given by a command's flags, and the plan for reaching it. */
#ifndef TOOLS_CTL_BACKUP_TARGET_H
#define TOOLS_CTL_BACKUP_TARGET_H

#include "tools/ctl/backup/source.h"

extern const struct flag target_time_flag, target_revision_flag, target_mark_flag;

/* All three, for CTL_COMMAND_FLAGS. */
#define TARGET_FLAGS &target_time_flag, &target_revision_flag, &target_mark_flag

typedef bool target_default_fn(struct source *s, struct recovery_target *ret_target,
                               struct ctl_error *ret_error);

/* Builds and prints the plan for --time, --revision or --mark. Without them,
 * `by_default` chooses the target; if that is NULL, the target is the end of the archive. */
bool target_plan(struct source *s, target_default_fn *by_default, struct plan *ret_plan,
                 struct ctl_error *ret_error) MUST_USE;

/* Returns true if any flag specifies a recovery target. */
bool target_is_given(const struct ctl *ctl);

/* Parses a time, a revision, "latest", or the name of a restore point on the open timeline. */
bool target_parse(struct source *s, const char *text, struct recovery_target *ret_target,
                  struct ctl_error *ret_error) MUST_USE;

#endif

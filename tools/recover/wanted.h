/* wanted.h: the moment of the archive that a command's flags name, and the plan that leads there.
 */
#ifndef TOOLS_RECOVER_WANTED_H
#define TOOLS_RECOVER_WANTED_H

#include "tools/recover/source.h"

/* Reads --time, --revision, --mark and --before-delete-of; without them, the newest moment. Prints
 * the plan. */
bool wanted_plan(struct source *s, struct plan *ret_plan, struct ctl_error *ret_error)
    __attribute__((warn_unused_result));

/* Whether a flag names a moment. */
bool wanted_is_named(const struct ctl *ctl);

#endif

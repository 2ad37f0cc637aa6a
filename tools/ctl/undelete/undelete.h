/* undelete.h: restores a deleted Kubernetes namespace or object into a running cluster.
 *
 * Values are written back byte for byte, so objects keep their UIDs. Every transaction checks that
 * its keys are still missing, so a live object is never overwritten. A run that was interrupted
 * can be repeated with an explicit recovery target. The run fails if Kubernetes deletes a restored
 * object within --kubernetes-wait.
 *
 * Thread:   main; blocking.
 * Bounds:   see selection.h.
 * Errors:   struct ctl_error. */
#ifndef TOOLS_CTL_UNDELETE_UNDELETE_H
#define TOOLS_CTL_UNDELETE_UNDELETE_H

#include "tools/ctl/backup/source.h"

extern const struct flag undelete_namespace_flag, undelete_object_flag, undelete_prefix_flag,
    undelete_wait_flag;

#define UNDELETE_FLAGS \
    &undelete_namespace_flag, &undelete_object_flag, &undelete_prefix_flag, &undelete_wait_flag

bool undelete_is_requested(const struct ctl *ctl);
bool undelete_flags_check(const struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

/* Finds the recovery target just before the last deletion began. */
bool undelete_target(struct source *s, struct recovery_target *ret_target,
                     struct ctl_error *ret_error) MUST_USE;

bool undelete_run(struct source *s, const struct plan *plan, struct ctl_error *ret_error) MUST_USE;

#endif

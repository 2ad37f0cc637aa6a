/* switch.h: the one way to replace a member directory.
 *
 *   1. The new directory is built as member.next. Its record, written last, says STAGING_BUILT.
 *   2. Changing that to STAGING_COMMITTED commits the switch (run.h). The process then restarts, so
 *      that no thread is using the old directory.
 *   3. The two directories are exchanged in one rename. The name `member` is thus never missing,
 *      which would let etcd or a script take the node for a new one. A file system that cannot do
 *      that gets two renames.
 *   4. The old directory is renamed to member.old-TIME, or deleted if it is blank.
 *   5. The new record becomes STAGING_DONE.
 *
 * After a crash, the two records tell which step is next. A directory that was not committed is
 * deleted, because the checks that allowed it are out of date by then.
 *
 * Thread: one at a time. Blocking: call before the loop starts, or from a job.
 * Errors: -errno, for record_strerror. */
#ifndef STATE_LIFECYCLE_SWITCH_H
#define STATE_LIFECYCLE_SWITCH_H

#include "state/lifecycle/record.h"

#define SWITCH_NEXT_SUFFIX ".next"
#define SWITCH_OLD_SUFFIX  ".old-"

int switch_next_path(const char *member_dir, char ret_path[PATH_MAX]) MUST_USE;

/* Deletes member.next, unless another process is building it. switch_recover must have run. */
int switch_discard(struct io *io, const char *member_dir) MUST_USE;

/* Runs steps 3 to 5. No node may be using the directory. */
int switch_finish(struct io *io, const char *member_dir) MUST_USE;

/* Finishes or abandons the switch of an earlier process, if there is one. */
int switch_recover(struct io *io, const char *member_dir) MUST_USE;

/* Durably deletes the files of a blank node, except its record. Any others are the operator's. */
int switch_clear(struct io *io, int dir_fd) MUST_USE;

/* Also deletes the record and, if nothing is left, the directory. */
int switch_remove_blank(struct io *io, const char *path) MUST_USE;

#endif

/* passthrough.h: FUSE operations that forward to a backing directory, and the control file.
 *
 * CONTROL_NAME is a virtual file in the root of the mount. Writing to it runs commands, one per
 * line, and reading it lists the current rules. In addition to the commands in rules.h, it accepts:
 *   cut PATTERN    simulate a power cut: discard the unsynced data of the matching files,
 *                  and the writes to them that are in flight */
#ifndef TESTS_FAULTFS_PASSTHROUGH_H
#define TESTS_FAULTFS_PASSTHROUGH_H

#define FUSE_USE_VERSION 312
#include <fuse3/fuse.h>
#include <stdbool.h>

#define CONTROL_NAME ".faults"

extern const struct fuse_operations passthrough_operations;

/* Sets the backing directory. Call this before starting the FUSE loop. */
void passthrough_setup(struct fuse *fuse, int backing_fd, bool honours_dsync, bool hides_open);

#endif

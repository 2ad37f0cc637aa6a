/* record_upgrade.h: reads the state of a directory from version 0.9.0, which kept it in a dozen
 * files. They are ignored as soon as `identity` has the current format.
 *
 * Thread and errors: as in record.h. */
#ifndef STATE_LIFECYCLE_RECORD_UPGRADE_H
#define STATE_LIFECYCLE_RECORD_UPGRADE_H

#include "state/lifecycle/record.h"

/* `identity` has the contents of that file, or is NULL if there is none. `r` must be zeroed. */
int record_upgrade_load(struct io *io, int dir_fd, const struct slice *identity,
                        struct node_record *r) MUST_USE;

/* Deletes the old files, once the record has been saved. */
void record_upgrade_finish(struct io *io, int dir_fd);

#endif

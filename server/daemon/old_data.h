/* old_data.h: data directories that this member has set aside, next to its own.
 *
 * A standby that cannot go on with its data begins with a new copy, and a removed member as a blank
 * spare. The old data stays as DATA_DIR.diverged-TIME or DATA_DIR.removed-TIME, in case somebody
 * needs it. Apart from old_data_prune, only the operator deletes it.
 *
 * Thread: any, but it blocks: in a job. */
#ifndef SERVER_DAEMON_OLD_DATA_H
#define SERVER_DAEMON_OLD_DATA_H

#include <stdint.h>

/* The copy that was just replaced, and one more in case that one is damaged or incomplete. */
enum { OLD_DATA_STRAYED_MAX = 2 };

/* Deletes DATA_DIR.diverged-TIME directories beyond the limit: first those that never caught up,
 * then the oldest. */
void old_data_prune(const char *data_dir);

/* The room that all of them take on the disk. What cannot be read does not count. */
uint64_t old_data_bytes(const char *data_dir);

#endif

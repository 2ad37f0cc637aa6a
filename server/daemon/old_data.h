/* old_data.h: former data directories that this member has set aside next to its own.
 *
 * A standby that has diverged restarts with a new copy, a removed member restarts as an empty
 * spare, and one that bootstrapped a second cluster or was reverted yields. The old data is kept
 * as DATA_DIR/member.diverged-TIME, DATA_DIR/member.removed-TIME or DATA_DIR/member.yielded-TIME,
 * in case it is needed. DATA_DIR/member.unused-TIME has what an empty member obtained from the
 * archive but did not need, because its cluster was still running, or whatever was in the way of
 * such a copy. Apart from old_data_prune, only the operator deletes it.
 *
 * Thread: any. Blocks, so use it in a job. */
#ifndef SERVER_DAEMON_OLD_DATA_H
#define SERVER_DAEMON_OLD_DATA_H

#include <stdbool.h>
#include <stdint.h>

/* Marks a DATA_DIR/member.diverged-TIME whose writes were all found in the repository. One without
 * this file may have the only copy of acknowledged writes. */
#define OLD_DATA_ARCHIVED_FILE "archived"

/* The copy that was just replaced, and one more in case that one is damaged or incomplete. */
enum { OLD_DATA_DIVERGED_MAX = 2 };

/* Renames the data directory to DATA_DIR/member.KIND-TIME, and logs the outcome. */
bool old_data_keep(const char *member_dir, const char *kind);

/* Deletes the archived DATA_DIR/member.diverged-TIME directories beyond the limit: first those that
 * never caught up, then the oldest. The others are neither counted nor deleted. */
void old_data_prune(const char *member_dir);

/* Returns their total disk usage, skipping anything unreadable. */
uint64_t old_data_bytes(const char *member_dir);

#endif

/* old_data.h: the directories DATA_DIR/member.old-TIME, which this node has set aside
 * (state/lifecycle/switch.h). Apart from old_data_prune, only the operator deletes them.
 *
 * Thread: any. Blocks, so use it before the loop starts, or in a job. */
#ifndef SERVER_DAEMON_OLD_DATA_H
#define SERVER_DAEMON_OLD_DATA_H

#include "base/io.h"

/* The copy that was just replaced, and one more in case that one is damaged or incomplete. */
enum { OLD_DATA_ARCHIVED_MAX = 2 };

/* Deletes those beyond the limit whose writes were all found in the repository: first those that
 * never caught up, then the oldest. The others may have the only copy of acknowledged writes. */
void old_data_prune(struct io *io, const char *member_dir);

/* Returns their total disk usage, skipping anything unreadable. */
uint64_t old_data_bytes(const char *member_dir);

#endif

/* roll_forward.h: before --force-new-cluster takes effect, replays the entries that the archive has
 * and this member lacks. The lost members may have acknowledged them.
 *
 * The node follows each repository in turn, as a standby would, and serves no clients meanwhile.
 * It only gains committed entries and stays in its epoch, so after a crash or a refusal it can
 * start again, with or without the flag. There are three outcomes:
 *
 *   the log has reached the end of the archive       the cluster is formed (server/cluster/force.h)
 *   the repository has no timeline for this log      likewise, after a warning
 *   the archive has more than could be replayed      the node exits, and says what to do
 *
 * A repository that fails, hangs or may be unmounted gives no outcome: the node waits, and says
 * why.
 *
 * Owner:    the daemon.
 * Lifetime: from roll_forward_open until its component is freed. Stop it before the node closes.
 * Thread:   the loop's. The repositories are used only in jobs.
 * Bounds:   memory: one log file per repository. There is no time limit (A2). */
#ifndef SERVER_STANDBY_ROLL_FORWARD_H
#define SERVER_STANDBY_ROLL_FORWARD_H

#include "base/component.h"
#include "server/archiver/archive.h"

/* All pointers are borrowed. */
struct roll_forward_options {
    struct io *io;
    struct node *node; /* started with start_mode.rolls_forward, and new_cluster_due is set */
    const char *const *urls;
    size_t url_count;               /* at least one */
    const struct backup_keys *keys; /* NULL: the archive is not encrypted */
    repository_open_fn *open;
};

struct roll_forward;

/* Returns NULL if out of memory. */
struct roll_forward *roll_forward_open(const struct roll_forward_options *options);

extern const struct component_ops roll_forward_component; /* after the node's */

#endif

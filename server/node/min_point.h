/* min_point.h: a standby's minimum recovery point, the log position that it must have applied
 * before it serves clients (auth_state.h).
 *
 * A standby's sources can be rolled back: deleting the newest files of a repository leaves a valid,
 * signed, but outdated history. The standby therefore records the last change of users or roles
 * that it has received, and the base backup for which it replaces its data. A member that is
 * demoted records the first term of the cluster that superseded it. The point only moves forward,
 * is durable before any change of role, and outlives the data directory
 * (server/daemon/standby_data.h). Members keep it without being bound by it; for forks it is zero.
 *
 * Thread:   the loop's; node_min_point_begin blocks.
 * Errors:   an unreadable file counts as a point that is never reached. A failed write is logged,
 *           and repeated. */
#ifndef SERVER_NODE_MIN_POINT_H
#define SERVER_NODE_MIN_POINT_H

#include "server/node/node.h"

#define MIN_POINT_FILE "min-recovery-point"

extern const struct node_part node_min_point_part;

/* Raft's "more up-to-date" order (§5.4.1). It also holds across a failover, because a new cluster
 * begins with a higher term (server/replica/era.h). */
static inline bool position_is_newer(struct raft_pos a, struct raft_pos b)
{
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

/* Call once, after recovery. */
void node_min_point_begin(struct node *node);

struct raft_pos node_min_point(const struct node *node);
bool node_min_point_is_reached(const struct node *node);

/* Ignores a position that is not newer. The file is written in the background. */
void node_min_point_raise(struct node *node, struct raft_pos pos);
bool node_min_point_is_durable(const struct node *node);

/* For a standby whose state is not the cluster's: raises the point beyond every log, so that
 * clients are refused from now on, and after any restart, until the data directory is deleted. */
void node_min_point_invalidate(struct node *node);
bool node_min_point_is_invalidated(const struct node *node);

#endif

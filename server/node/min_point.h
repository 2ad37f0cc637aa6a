/* min_point.h: a standby's minimum recovery point: the epoch that its data belongs to, and the
 * log position that it must have applied before it serves clients (auth_state.h).
 *
 * A standby's sources can be rolled back: deleting the newest files of a repository leaves a valid,
 * signed, but outdated archive. The standby therefore records each epoch that it enters, and the
 * last change to users or roles that it has received. A demoted member records the start of the
 * epoch that superseded it. The point only moves forward in the order defined by lineage.h, is
 * made durable before any role change, and outlives the data directory
 * (state/lifecycle/rule.c). Members keep it but are not bound by it; for forks it is zero.
 *
 * Thread:   the event loop.
 * Errors:   a failed write is logged and retried. */
#ifndef SERVER_NODE_MIN_POINT_H
#define SERVER_NODE_MIN_POINT_H

#include "server/node/node.h"
#include "server/node/replica/module.h"

extern const struct node_module node_min_point_module;

/* Call once, after recovery. */
void node_min_point_begin(struct node *node);

struct raft_pos node_min_point(const struct node *node);
bool node_min_point_is_reached(const struct node *node);

struct lineage_pos node_lineage_applied(const struct node *node);

/* Returns the position to compare other epochs with: the applied state or the minimum recovery
 * point, whichever is later. */
struct lineage_pos node_lineage_required(const struct node *node);

/* Returns the position that a new copy must be later than: the floor's epoch, as far as the log
 * has it. */
struct lineage_pos node_lineage_received(const struct node *node);

/* Both ignore a position that is not later. `pos` refers to an entry for this node's log. It
 * is written in the background. */
void node_min_point_raise(struct node *node, struct raft_pos pos);
void node_min_point_raise_to(struct node *node, const struct lineage_pos *point);
bool node_min_point_is_durable(const struct node *node);

/* For a standby whose state has diverged from the cluster's. Raises the point beyond any log, so
 * that clients are rejected, even after a restart, until the data directory is deleted. */
void node_min_point_invalidate(struct node *node);
bool node_min_point_is_invalidated(const struct node *node);

#endif

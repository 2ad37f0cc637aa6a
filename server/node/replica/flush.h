/* flush.h: decides when, and how fast, memtables are flushed to the store. */
#ifndef SERVER_NODE_REPLICA_FLUSH_H
#define SERVER_NODE_REPLICA_FLUSH_H

#include "server/node/replica/module.h"

void node_flush_if_due(struct node *node);
/* Whether no flush has been needed for a while, so that spare memory can be released. */
bool node_flush_is_idle(const struct node *node);

/* Call when the journal is full. Flushes whatever there is, or stops the node if that cannot
 * help. */
void node_flush_for_space(struct node *node);

/* Updates the urgency of the running flush. */
void node_flush_pace(struct node *node);

/* Returns how many entries the leader may propose without exhausting memory before the next
 * flush can begin, or UINT64_MAX if it could begin now. */
uint64_t node_flush_capacity(const struct node *node);

/* Returns for how long the flush has made no progress if that capacity is 0, and otherwise 0. */
uint64_t node_flush_stalled_us(const struct node *node, uint64_t now_us);

/* Returns false while free space is low and the next flush is already large enough, counting
 * unapplied entries. */
bool node_flush_admits(const struct node *node, uint64_t unapplied_bytes);

/* Starts the final flush of a clean shutdown, so that the next start has nothing to replay. With an
 * archive, it is skipped unless everything is archived, because a failover may start a new cluster
 * from the end of the archive while this node is down. */
void node_flush_final(struct node *node);

/* Reports the free disk space. The log retained for others may grow to that size, so it uses at
 * most half of what would be free without it. */
void node_flush_on_disk_space(struct node *node, uint64_t free_bytes);
uint64_t node_flush_disk_space(const struct node *node); /* as last reported, or UINT64_MAX */

/* Returns the disk space reserved for writes that cannot be rejected: flushing what is in memory,
 * and deleting every key. */
uint64_t node_reserved_bytes(const struct node *node);

/* Whether a physical Compact or a Defragment is waiting. */
bool node_flush_has_reclaim_requests(const struct node *node);

extern const struct node_module node_flush_module;

#endif

/* flush.h: when memory is flushed to the store, and how fast. */
#ifndef SERVER_NODE_REPLICA_FLUSH_H
#define SERVER_NODE_REPLICA_FLUSH_H

#include "server/node/replica/module.h"

void node_flush_if_due(struct node *node);
/* So little was written for a while that no flush was due. Memory for more need not be kept. */
bool node_flush_rests(const struct node *node);

/* The journal is full: flushes whatever there is, or stops the node if a flush cannot help. */
void node_flush_for_room(struct node *node);

/* Tells the flush under way how urgent it is. */
void node_flush_pace(struct node *node);

/* How many entries the leader may propose now, so that memory does not run out before the running
 * flush ends. UINT64_MAX: no flush is running. */
uint64_t node_flush_capacity(struct node *node);

/* False while free space is short and the next flush has enough entries, including the unapplied
 * ones.
 */
bool node_flush_admits(const struct node *node, uint64_t unapplied_bytes);

/* The last flush of an orderly stop, so that the next start has nothing to replay. With an archive,
 * there is one only if that has everything: another cluster may take over from its end meanwhile.
 */
void node_flush_last(struct node *node);

/* The disk has so much room left. The log that is kept for others may be as large as that, so it
 * takes half of what was free without it. */
void node_flush_on_disk_space(struct node *node, uint64_t room_bytes);
uint64_t node_flush_disk_space(const struct node *node); /* the last of these; UINT64_MAX: none */

/* Disk space that writes which cannot be refused may still take: the flush of what is in memory,
 * and the deletion of every key. */
uint64_t node_flush_owed_bytes(const struct node *node);

/* Whether a physical Compact or a Defragment is waiting. */
bool node_flush_has_reclaim_requests(const struct node *node);

extern const struct node_module node_flush_module;

#endif

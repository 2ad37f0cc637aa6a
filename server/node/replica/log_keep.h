/* log_keep.h: decides how much of the Raft log a flush keeps in the store.
 *
 * Owner: embedded in the flush module; nothing to free. Thread: the event loop. */
#ifndef SERVER_NODE_REPLICA_LOG_KEEP_H
#define SERVER_NODE_REPLICA_LOG_KEEP_H

#include "server/node/flow/retention.h"
#include "server/node/node.h"

struct log_keep {
    struct retention lagging;   /* for lagging or unreachable members */
    struct retention recent;    /* for members that may fall behind */
    struct retention receivers; /* of snapshots; limited only by the disk */
    struct retention slots;     /* for replication slots */
    uint64_t free_bytes;        /* on the disk; UINT64_MAX: not reported yet */
};

void log_keep_init(struct log_keep *k, const struct node_options *options);

/* Lowers the limits to what fits on the disk. */
void log_keep_on_disk_space(struct log_keep *k, const struct node_options *options,
                            uint64_t free_bytes);

/* Call when a flush of `bytes` of entries, up to `index`, is prepared. */
void log_keep_on_flush(struct log_keep *k, uint64_t index, uint64_t bytes);

/* Call when a snapshot has replaced the log. */
void log_keep_reset(struct log_keep *k);

/* Returns the first entry that the flush up to applied_index must keep; at most applied_index + 1.
 */
uint64_t log_keep_index(const struct log_keep *k, const struct node *node, uint64_t applied_index);

#endif

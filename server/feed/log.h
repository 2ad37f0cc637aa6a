/* log.h: gives a follower the committed entries of the log, by index and without a gap.
 *
 * The archive and a standby cluster need the log itself: leases, users and members are not in the
 * changes of keys that feed.h delivers. Recent entries come from memory, where they are anyway.
 * Older ones are read from the log store by a job.
 *
 * A follower asks for entries when it has room for them, so nothing queues here. It gets one batch
 * at a time. Ask again at the end of each turn: a finished job makes a turn.
 *
 * Owner:    the caller.
 * Lifetime: feed_log_open .. feed_log_close. Only the latter may come after the node is closed.
 * Thread:   the loop's. A job may read the entries of the batch that is lent.
 * Bounds:   one batch: FEED_LOG_ENTRIES_MAX, and bytes_max or a single entry. The node keeps the
 *           entries that are not taken yet (server/machine/log_slot.h), but not for ever. */
#ifndef SERVER_FEED_LOG_H
#define SERVER_FEED_LOG_H

#include "server/node/node.h"

enum { FEED_LOG_ENTRIES_MAX = 16384 };

struct feed_log;

/* Begins before next_index. NULL: no memory. */
struct feed_log *feed_log_open(struct node *node, uint64_t next_index);
void feed_log_close(struct feed_log *f); /* NULL is fine; also takes back the batch */

/* The first index that was not taken yet. */
uint64_t feed_log_next(const struct feed_log *f);

/* Entries that can be taken now, without those that only move a log slot: they alone are no reason
 * to take anything. */
struct feed_log_waiting {
    bool any;
    uint64_t bytes; /* about; 0 for those from before this follower was opened */
};
struct feed_log_waiting feed_log_waiting(const struct feed_log *f);

struct feed_log_batch {
    const struct raft_entry *entries;
    size_t count;          /* > 0 */
    struct node_mark mark; /* the state after the last entry; zeros: not known any more */
};

enum feed_log_outcome {
    FEED_LOG_BATCH, /* lent until feed_log_return or _close */
    FEED_LOG_LATER, /* nothing new, or it is being read */
    FEED_LOG_GONE,  /* the log was trimmed: go on elsewhere with feed_log_seek */
};

enum feed_log_outcome feed_log_lend(struct feed_log *f, uint32_t bytes_max,
                                    struct feed_log_batch *ret_batch);

/* Gives the batch back. The next one begins at next_index, which is at most the end of this one. */
void feed_log_return(struct feed_log *f, uint64_t next_index);

/* Continues at any index. No batch may be lent. */
void feed_log_seek(struct feed_log *f, uint64_t next_index);

#endif

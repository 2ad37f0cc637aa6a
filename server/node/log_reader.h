/* log_reader.h: gives a follower the committed entries of the log, by index and without a gap.
 *
 * The archive and a standby cluster need the log itself: leases, users and members are not in the
 * changes of keys that hub.h delivers. Recent entries come from memory, where they are anyway.
 * Older ones are read from the log store by a job.
 *
 * A follower asks for entries when it has room for them, so nothing queues here. It gets one batch
 * at a time. Ask again at the end of each turn: a finished job makes a turn.
 *
 * Owner:    the caller.
 * Lifetime: log_reader_open .. log_reader_close. Only the latter may come after the node is closed.
 * Thread:   the loop's. A job may read the entries of the batch that is lent.
 * Bounds:   one batch: LOG_READER_ENTRIES_MAX, and bytes_max or a single entry. The node keeps the
 *           entries that are not taken yet (server/machine/log_slot.h), but not for ever. */
#ifndef SERVER_NODE_LOG_READER_H
#define SERVER_NODE_LOG_READER_H

#include "server/node/node.h"

enum { LOG_READER_ENTRIES_MAX = 16384 };

struct log_reader;

/* Begins before next_index. NULL: no memory. */
struct log_reader *log_reader_open(struct node *node, uint64_t next_index);
void log_reader_close(struct log_reader *f); /* NULL is fine; also takes back the batch */

/* The first index that was not taken yet. */
uint64_t log_reader_next(const struct log_reader *f);

/* Entries that can be taken now, without those that only move a log slot: they alone are no reason
 * to take anything. */
struct log_reader_waiting {
    bool any;
    uint64_t bytes; /* about; 0 for those from before this follower was opened */
};
struct log_reader_waiting log_reader_waiting(const struct log_reader *f);

struct log_reader_batch {
    const struct raft_entry *entries;
    size_t count;              /* > 0 */
    struct node_digest digest; /* the state after the last entry; zeros: not known any more */
};

enum log_reader_outcome {
    LOG_READER_BATCH, /* lent until log_reader_return or _close */
    LOG_READER_LATER, /* nothing new, or it is being read */
    LOG_READER_GONE,  /* the log was trimmed past the next entry */
};

enum log_reader_outcome log_reader_lend(struct log_reader *f, uint32_t bytes_max,
                                        struct log_reader_batch *ret_batch);

/* Gives the batch back. The next one begins at next_index, which is at most the end of this one. */
void log_reader_return(struct log_reader *f, uint64_t next_index);

#endif

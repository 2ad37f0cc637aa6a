/* log_reader.h: reads committed log entries by index, without gaps.
 *
 * The archiver and standbys need the log itself, because the key changes that hub.h delivers do not
 * include leases, users or members. Recent entries come from memory. A job reads older ones from
 * the log store.
 *
 * The consumer pulls one batch at a time when it has capacity, so nothing queues here. Poll at the
 * end of each turn; a finished job triggers one.
 *
 * Owner:    the caller.
 * Lifetime: log_reader_open .. log_reader_close. Only the latter may follow the node's close.
 * Thread:   the event loop. A job may read the entries of the lent batch.
 * Bounds:   one batch: LOG_READER_ENTRIES_MAX, and bytes_max or a single entry. The node retains
 *           unconsumed entries (state/machine/slot.h), but not indefinitely. */
#ifndef SERVER_NODE_LOG_READER_H
#define SERVER_NODE_LOG_READER_H

#include "server/node/node.h"

enum { LOG_READER_ENTRIES_MAX = 16384 };

struct log_reader;

/* Opens a reader whose first entry is next_index. Returns NULL if out of memory. */
struct log_reader *log_reader_open(struct node *node, uint64_t next_index);
void log_reader_close(struct log_reader *reader); /* accepts NULL; also releases the batch */

/* Returns the first index that has not been consumed. */
uint64_t log_reader_next(const struct log_reader *reader);

/* The entries that are ready to be consumed. Entries that only advance a replication slot are not
 * counted, because they do not justify a batch on their own. */
struct log_reader_waiting {
    bool any;
    uint64_t bytes; /* approximate; excludes entries from before the reader was opened */
};
struct log_reader_waiting log_reader_waiting(const struct log_reader *reader);

struct log_reader_batch {
    const struct raft_entry *entries;
    size_t count;              /* > 0 */
    struct node_digest digest; /* state after the last entry; zeros: no longer known */
};

enum log_reader_outcome {
    LOG_READER_BATCH,   /* lent until log_reader_return or _close */
    LOG_READER_AGAIN,   /* nothing new, or a read is in progress */
    LOG_READER_TRIMMED, /* the log was trimmed past the next entry */
};

enum log_reader_outcome log_reader_borrow(struct log_reader *reader, uint32_t bytes_max,
                                          struct log_reader_batch *ret_batch);

/* Returns the lent batch. The next one starts at next_index, which must not be past the end of this
 * one. */
void log_reader_return(struct log_reader *reader, uint64_t next_index);

#endif

/* persist.h: writes Raft's entries and hard state to the journal, one write at a time. */
#ifndef SERVER_NODE_REPLICA_PERSIST_H
#define SERVER_NODE_REPLICA_PERSIST_H

#include "raft/raft.h"
#include "server/node/replica/module.h"
#include "storage/journal/journal.h"

void node_persist_begin(struct node *node, struct raft_hard_state recovered);
void node_persist_add(struct node *node, const struct raft_ready *ready);

/* Returns false if the journal is full and only a flush can free space. */
bool node_persist_write(struct node *node);

/* Whether the journal durably holds the log up to this committed index. */
bool node_persist_is_durable(const struct node *node, uint64_t index);

/* Promises that the committed entries will be durable after the next write, and that this write
 * needs neither a flush nor free disk space. Returns false if that is not certain. */
bool node_persist_assure(struct node *node);

/* Rewrites all unflushed entries to the journal, if they fit in one batch, so that earlier segments
 * can be freed. */
void node_persist_rewrite(struct node *node);

/* Resets the log to a snapshot's position. Pending entries belong to the old log and are dropped;
 * the reset record carries the term and vote. Sets *ret_seq to the core's persist_seq that this
 * covers. */
enum journal_err node_persist_reset(struct node *node, struct raft_pos pos, journal_done_fn *done,
                                    uint64_t *ret_seq);

struct node_disk_times {
    uint64_t took_us;    /* the duration of the last complete write */
    uint64_t ended_us;   /* when it ended; 0: there was none */
    uint64_t waiting_us; /* for how long unwritten data has seen no progress; 0: there is none */
};
struct node_disk_times node_persist_times(const struct node *node, uint64_t now_us);

/* Whether to log that no journal segment can be created. True only once until a write succeeds. */
bool node_persist_should_log_full(struct node *node);

/* Durably replaces the log from `pos` on with one NOOP, on a node that has stopped. No client or
 * member may have seen those entries. `done` gets the node as its owner. */
void node_persist_revoke(struct node *node, struct raft_pos pos, journal_done_fn *done);

extern const struct node_module node_persist_module;

#endif

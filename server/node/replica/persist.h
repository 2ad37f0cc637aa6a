/* persist.h: writes what Raft asks to persist to the journal, one write at a time. */
#ifndef SERVER_NODE_REPLICA_PERSIST_H
#define SERVER_NODE_REPLICA_PERSIST_H

#include "raft/raft.h"
#include "server/node/replica/module.h"
#include "storage/journal/journal.h"

void node_persist_begin(struct node *node, struct raft_hard_state recovered);
void node_persist_add(struct node *node, const struct raft_ready *ready);

/* False: the journal is full, and only a flush can make room. */
bool node_persist_write(struct node *node);

/* Writes everything that is not flushed to the journal once more, if it fits into one batch, so
 * that the segments before it can be freed. */
void node_persist_rewrite(struct node *node);

/* The log begins anew at a snapshot's position. Pending entries are dropped, since they belong
 * to the old log; the reset writes term and vote. *ret_seq: the core's persist_seq that this
 * covers. */
enum journal_err node_persist_reset(struct node *node, struct raft_pos pos, journal_done_fn *done,
                                    uint64_t *ret_seq);

/* Whether to log that no journal segment can be made: true once, until a write succeeds. */
bool node_persist_full_is_news(struct node *node);

extern const struct node_module node_persist_module;

#endif

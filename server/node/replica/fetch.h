/* fetch.h: reads old entries from the log store, in jobs, for members that are far behind. */
#ifndef SERVER_NODE_REPLICA_FETCH_H
#define SERVER_NODE_REPLICA_FETCH_H

#include "raft/raft.h"

struct node;

/* Delivers the entries to Raft with RAFT_EV_FETCHED, or reports that they have been trimmed. */
void node_fetch_begin(struct node *node, const struct raft_fetch *wanted);

#endif

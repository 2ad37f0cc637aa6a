/* fetch.h: old entries for members that are far behind, read from the log store by jobs. */
#ifndef SERVER_NODE_REPLICA_FETCH_H
#define SERVER_NODE_REPLICA_FETCH_H

#include "raft/raft.h"

struct node;

/* Raft gets the entries, or learns that they are gone, with RAFT_EV_FETCHED. */
void node_fetch_begin(struct node *node, const struct raft_fetch *wanted);

#endif

/* commit_notice.h: decides when a leader notifies its followers of a new commit index. */
#ifndef SERVER_NODE_REPLICA_COMMIT_NOTICE_H
#define SERVER_NODE_REPLICA_COMMIT_NOTICE_H

#include "raft/raft.h"
#include "server/node/replica/module.h"

/* Sends any message from the Raft core, either immediately or with the next one to that member. */
void node_commit_notice_send(struct node *node, const struct raft_msg *msg);
/* Records that other members are waiting for entries up to this index to commit. */
void node_commit_notice_await(struct node *node, uint64_t index);

extern const struct node_module node_commit_notice_module;

#endif

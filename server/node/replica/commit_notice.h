/* commit_notice.h: when a leader tells the others that more is committed. */
#ifndef SERVER_NODE_REPLICA_COMMIT_NOTICE_H
#define SERVER_NODE_REPLICA_COMMIT_NOTICE_H

#include "raft/raft.h"
#include "server/node/replica/module.h"

/* Sends any message of the core: at once, or together with the next one to that member. */
void node_commit_notice_send(struct node *node, const struct raft_msg *msg);
/* Other members wait for entries of ours up to this index. */
void node_commit_notice_await(struct node *node, uint64_t index);

extern const struct node_module node_commit_notice_module;

#endif

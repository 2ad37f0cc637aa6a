/* The entries and terms of the log, whether or not they are applied. */
#include "server/node/node.h"
#include "server/node/replica/state.h"

const struct raft_entry *node_log_any_entry(const struct node *node, uint64_t index)
{
    return raft_entry_at(node->raft, index);
}

uint64_t node_log_term(const struct node *node, uint64_t index)
{
    return raft_term_at(node->raft, index);
}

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

struct raft_config_at node_log_config(const struct node *node)
{
    return raft_config_in_force(node->raft);
}

bool node_log_awaits_repair(const struct node *node)
{
    return raft_awaits_repair(node->raft);
}

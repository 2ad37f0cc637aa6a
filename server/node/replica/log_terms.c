/* The entries and terms of the log, whether or not they are applied. */
#include "base/number.h"
#include "server/node/node.h"
#include "server/node/replica/state.h"
#include "state/members/epoch.h"

const struct raft_entry *node_log_any_entry(const struct node *node, uint64_t index)
{
    return raft_entry_at(node->raft, index);
}

uint64_t node_log_term(const struct node *node, uint64_t index)
{
    return raft_term_at(node->raft, index);
}

uint32_t node_log_term_starts(const struct node *node, struct raft_term_start *ret_starts,
                              uint32_t count_max)
{
    return raft_term_starts(node->raft, node_machine_state(node)->applied.index, ret_starts,
                            count_max);
}

bool node_log_contradicts(const struct node *node, struct raft_pos end)
{
    uint64_t term = node_log_term(node, min_u64(end.index, raft_last_pos(node->raft).index));
    return epoch_log_contradicts(end, term, end.index <= raft_commit_index(node->raft));
}

struct raft_config_at node_log_config(const struct node *node)
{
    return raft_config_in_force(node->raft);
}

bool node_log_awaits_repair(const struct node *node)
{
    return raft_awaits_repair(node->raft) || node_is_halted(node);
}

/* The terms of log entries, and where a new epoch (range of Raft terms) starts in the log. */
#include "server/members/epoch.h"
#include "server/node/node.h"
#include "server/node/replica/state.h"

enum { RUNS_MAX = 64 }; /* runs of one term; the branch point is recent when looked up */

const struct raft_entry *node_log_any_entry(const struct node *node, uint64_t index)
{
    return raft_entry_at(node->raft, index);
}

uint64_t node_log_term(const struct node *node, uint64_t index)
{
    return raft_term_at(node->raft, index);
}

uint64_t node_log_branch_point(const struct node *node, uint64_t index)
{
    struct raft_term_start runs[RUNS_MAX];
    uint64_t term = node_log_term(node, index);
    struct raft_pos last = raft_last_pos(node->raft);
    uint32_t count = raft_term_starts(node->raft, last.index, runs, RUNS_MAX);
    uint32_t i = 0;
    while (i < count && epoch_of(runs[i].term) < epoch_of(last.term))
        i++;
    bool is_new = term != 0 && epoch_of(term) < epoch_of(last.term);
    bool is_known = is_new && i < count && (i > 0 || count < RUNS_MAX);
    return is_known ? runs[i].first_index - 1 : index;
}

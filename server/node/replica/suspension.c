/* ReadIndex requests are held before they reach Raft. One that Raft already has may still be
 * confirmed: it takes effect at its arrival, when the leader was allowed to serve. */
#include "server/node/replica/suspension.h"

#include "server/node/replica/core.h"
#include "server/node/replica/state.h"

void node_suspend_when(struct node *node, node_suspend_fn *fn, void *owner)
{
    node->suspension.fn = fn;
    node->suspension.owner = owner;
}

const char *node_suspension(const struct node *node)
{
    const struct suspension *s = &node->suspension;
    return s->fn && node->status.role == RAFT_LEADER ? s->fn(s->owner) : NULL;
}

bool node_is_suspended(const struct node *node)
{
    if (!node->suspension.fn || node->status.role != RAFT_LEADER)
        return false;
    return machine_newest(node->machine)->applied.term != node->status.term ||
           node_suspension(node) != NULL;
}

/* A response covers the follower's earlier requests too. The follower also retransmits, so a
 * request that does not fit is only delayed by a heartbeat. */
bool node_suspension_holds(struct node *node, const struct raft_msg *msg)
{
    struct suspension *s = &node->suspension;
    if (msg->type != RAFT_MSG_READ_INDEX || !node_is_suspended(node))
        return false;
    uint32_t i = 0;
    while (i < s->read_count && s->reads[i].from != msg->from)
        i++;
    if (i < RAFT_MEMBERS_MAX) {
        s->reads[i] = *msg;
        s->read_count += i == s->read_count;
    }
    return true;
}

void node_suspension_release(struct node *node)
{
    struct suspension *s = &node->suspension;
    while (s->read_count > 0)
        IGNORE(node_step_message(node, &s->reads[--s->read_count]), "as if it had been lost");
}

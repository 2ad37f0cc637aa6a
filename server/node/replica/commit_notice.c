/* When a leader tells the other members that more is committed.
 *
 * Mostly the next append tells them, which under load is due in a moment. A separate message would
 * wake every follower, which costs a third of what one client's put costs them. So an append that
 * carries only the commit index waits NEWS_DELAY_MS for another message to the same member. It does
 * not wait when another member is known to need it: a follower whose client's request was
 * forwarded, or any member for an entry that is not a command. Watchers at followers see a commit
 * later by that delay. */
#include "server/node/replica/commit_notice.h"

#include <stdlib.h>

#include "base/assert.h"
#include "server/node/replica/state.h"

enum { NEWS_DELAY_MS = 1 };

/* The commit index that a member has been told, and the message that waits to tell it more. */
struct node_told {
    uint64_t member;
    uint64_t commit;
    bool is_waiting;
    struct raft_msg waiting;
};

struct node_commit_notice {
    struct node_told told[RAFT_MEMBERS_MAX];
    uint32_t told_count;
    uint64_t awaited_index; /* the last entry that another member waits for */
    struct timer timer;
};

static struct node_told *told_of(struct node *node, uint64_t member)
{
    struct node_commit_notice *n = node->commit_notice;
    for (uint32_t i = 0; i < n->told_count; i++)
        if (n->told[i].member == member)
            return &n->told[i];
    if (n->told_count == RAFT_MEMBERS_MAX)
        n->told_count = 0; /* these members are gone; heartbeats tell what waited */
    n->told[n->told_count] = (struct node_told){ .member = member };
    return &n->told[n->told_count++];
}

static uint64_t commit_in(const struct raft_msg *msg)
{
    if (msg->type == RAFT_MSG_APPEND)
        return msg->append.commit;
    return msg->type == RAFT_MSG_HEARTBEAT ? msg->heartbeat.commit : 0;
}

static bool may_wait(const struct node *node, const struct node_told *told,
                     const struct raft_msg *msg)
{
    return msg->type == RAFT_MSG_APPEND && msg->append.entry_count == 0 &&
           msg->append.commit > told->commit && node->commit_notice->awaited_index <= told->commit;
}

static void tell(struct node *node, struct node_told *told, const struct raft_msg *msg)
{
    if (commit_in(msg) > told->commit)
        told->commit = commit_in(msg);
    peer_net_send_raft(node->peers, msg);
}

/* Appends are cumulative: a later one replaces the one that waits. */
void node_commit_notice_send(struct node *node, const struct raft_msg *msg)
{
    struct node_told *told = told_of(node, msg->to);
    if (may_wait(node, told, msg) &&
        io_timer_set(node->io, &node->commit_notice->timer, io_now_ms(node->io) + NEWS_DELAY_MS)) {
        told->waiting = *msg;
        told->is_waiting = true;
        return;
    }
    if (told->is_waiting && msg->type != RAFT_MSG_APPEND)
        tell(node, told, &told->waiting);
    told->is_waiting = false;
    tell(node, told, msg);
}

void node_commit_notice_await(struct node *node, uint64_t index)
{
    node->commit_notice->awaited_index = index;
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    for (uint32_t i = 0; !node->has_failed && i < node->commit_notice->told_count; i++) {
        struct node_told *told = &node->commit_notice->told[i];
        if (told->is_waiting)
            tell(node, told, &told->waiting);
        told->is_waiting = false;
    }
}

/* This node does not lead any more, or not yet. */
static void forget(struct node *node)
{
    io_timer_cancel(node->io, &node->commit_notice->timer);
    node->commit_notice->told_count = 0;
    node->commit_notice->awaited_index = 0;
}

/* ---- the part ---- */

static void news_on_status(struct node *node, const struct raft_status *before)
{
    if (node->status.role != before->role || node->status.term != before->term)
        forget(node);
}

static bool news_open(struct node *node)
{
    node->commit_notice = calloc(1, sizeof *node->commit_notice);
    if (!node->commit_notice)
        return false;
    timer_init(&node->commit_notice->timer, on_timer, node);
    return true;
}

static void news_done(struct node *node)
{
    if (node->commit_notice)
        forget(node);
    free(node->commit_notice);
}

const struct node_module node_commit_notice_module = {
    .open = news_open,
    .on_status = news_on_status,
    .stop = forget,
    .done = news_done,
};

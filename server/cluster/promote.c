/* A member that is added as a voter or as a replacement starts as a learner (enum auto_promote in
 * membership.h). It has no vote while it receives the data, so adding it never weakens the quorum.
 * Once it has caught up, the leader promotes it and removes any member that it replaces in a single
 * joint change. */
#include "server/cluster/promote.h"

#include <stdlib.h>

#include "base/log.h"
#include "server/cluster/change.h"
#include "server/node/replica/state.h"

enum {
    CHECK_INTERVAL_MS = 50,
    BEHIND_MAX = 4096, /* entries; about what a busy leader has in flight */
};

struct node_promote {
    struct node *node;
    struct timer timer; /* runs while there is a learner to promote */
    bool is_changing;
    struct member_change changes[2];
    struct member_change_request request;
};

static bool is_candidate(const struct membership_member *member)
{
    return (member->roles & RAFT_LEARNER) && member->auto_promote != AUTO_PROMOTE_NO;
}

static const struct membership_member *first_candidate(const struct node *node, bool must_be_ready)
{
    uint64_t last = raft_last_pos(node->raft).index;
    uint64_t behind_max = last / 10 < BEHIND_MAX ? last / 10 : BEHIND_MAX;
    for (uint32_t i = 0; i < node->membership.member_count; i++) {
        const struct membership_member *member = &node->membership.members[i];
        struct raft_member_progress progress;
        if (is_candidate(member) &&
            (!must_be_ready ||
             (member->has_incarnation && raft_member_progress(node->raft, member->id, &progress) &&
              progress.active && !progress.repairing && progress.match + behind_max >= last)))
            return member;
    }
    return NULL;
}

static void schedule_check(struct node *node)
{
    struct node_promote *p = node->promote;
    if (node->status.role != RAFT_LEADER || node->is_draining || p->is_changing ||
        !first_candidate(node, false))
        return;
    if (!io_timer_set(node->io, &p->timer, io_now_ms(node->io) + CHECK_INTERVAL_MS))
        node_fail(node, EXIT_CODE_FAILURE, "cannot set a timer", "out of memory");
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct node_promote *p = LIST_ENTRY(request, struct node_promote, request);
    p->is_changing = false;
    if (error == ETCD_OK)
        LOG_INFOF("promoted a learner that has caught up", log_id("member", p->changes[0].id));
    schedule_check(p->node);
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    struct node_promote *p = node->promote;
    const struct membership_member *ready =
        node->status.role == RAFT_LEADER && !node->is_draining ? first_candidate(node, true) : NULL;
    if (!ready) {
        schedule_check(node);
        return;
    }
    p->is_changing = true;
    p->changes[0] = (struct member_change){ .type = MEMBER_PROMOTE, .id = ready->id };
    p->changes[1] = (struct member_change){ .type = MEMBER_REMOVE, .id = ready->replaces };
    p->request = (struct member_change_request){
        .changes = p->changes,
        .change_count = membership_by_id(&node->membership, ready->replaces) ? 2 : 1,
        .done = on_changed,
    };
    node_change_members(node, &p->request);
}

static void promote_on_status(struct node *node, const struct raft_status *before)
{
    (void)before;
    schedule_check(node);
}

static bool promote_open(struct node *node)
{
    node->promote = calloc(1, sizeof *node->promote);
    if (!node->promote)
        return false;
    node->promote->node = node;
    timer_init(&node->promote->timer, on_timer, node);
    return true;
}

static void promote_stop(struct node *node)
{
    io_timer_cancel(node->io, &node->promote->timer);
}

static void promote_done(struct node *node)
{
    if (node->promote)
        promote_stop(node);
    free(node->promote);
}

const struct node_module node_promote_module = {
    .open = promote_open,
    .on_status = promote_on_status,
    .on_members = schedule_check,
    .stop = promote_stop,
    .done = promote_done,
};

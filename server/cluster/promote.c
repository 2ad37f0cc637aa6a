/* A member that is added as a voter, or to replace another one, begins as a learner (membership.h,
 * enum member_aim). It has no vote while it gets the data, so that no addition weakens the quorum.
 * The leader promotes it when it has caught up; the member that it replaces is removed in the same
 * joint step. */
#include "server/cluster/promote.h"

#include <stdlib.h>

#include "base/log.h"
#include "server/cluster/change.h"
#include "server/node/replica/state.h"

enum {
    LOOK_MS = 50,
    BEHIND_MAX = 4096, /* in entries: what a busy leader has under way */
};

struct node_promote {
    struct node *node;
    struct timer timer; /* checks again while there is a learner to promote */
    bool is_asking;
    struct member_change changes[2];
    struct member_change_request request;
};

static bool is_candidate(const struct membership_member *member)
{
    return (member->roles & RAFT_LEARNER) && member->aim != MEMBER_AIM_NONE;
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

static void look_again(struct node *node)
{
    struct node_promote *p = node->promote;
    if (node->status.role != RAFT_LEADER || node->is_leaving || p->is_asking ||
        !first_candidate(node, false))
        return;
    if (!io_timer_set(node->io, &p->timer, io_now_ms(node->io) + LOOK_MS))
        node_fail(node, EXIT_CODE_FAILURE, "a timer cannot be set", "out of memory");
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct node_promote *p = LIST_ENTRY(request, struct node_promote, request);
    p->is_asking = false;
    if (error == ETCD_OK)
        LOG_INFOF("promoted a learner that has caught up", log_id("member", p->changes[0].id));
    look_again(p->node);
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    struct node_promote *p = node->promote;
    const struct membership_member *ready =
        node->status.role == RAFT_LEADER && !node->is_leaving ? first_candidate(node, true) : NULL;
    if (!ready) {
        look_again(node);
        return;
    }
    p->is_asking = true;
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
    look_again(node);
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
    .on_members = look_again,
    .stop = promote_stop,
    .done = promote_done,
};

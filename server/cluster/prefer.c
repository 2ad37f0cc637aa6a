/* The leader periodically checks whether another voter should lead instead. That voter must have
 * been healthy for a while; otherwise a flapping member would cause repeated leader changes. */
#include "server/cluster/prefer.h"

#include <stdlib.h>

#include "base/log.h"
#include "server/cluster/transfer.h"
#include "server/node/replica/config.h"
#include "server/node/replica/integrity.h"
#include "server/node/replica/state.h"

enum {
    CHECK_INTERVAL_MS = 500,
    STABLE_TIMEOUTS = 5, /* in election timeouts */
    BEHIND_MAX = 1024,   /* in entries */
};

struct node_prefer {
    struct node *node;
    struct timer timer; /* runs while we lead and another member ranks higher */
    uint64_t chosen;    /* the intended leader; 0: this member */
    uint64_t since_ms;  /* when `chosen` last changed */
    struct node_transfer transfer;
    node_prefer_condition_fn *condition; /* NULL: none */
    void *condition_owner;
};

/* The member with the highest rank leads. */
static int64_t rank(const struct membership_member *member)
{
    return member->is_in_maintenance ? -1 : (int64_t)member->leader_priority;
}

static bool is_healthy(const struct node *node, uint64_t id)
{
    struct raft_member_progress progress;
    return peer_net_is_up(node->peers, id) && raft_member_progress(node->raft, id, &progress) &&
           progress.active && !progress.repairing && !progress.needs_snapshot &&
           !progress.is_damaged &&
           !machine_alarm_is_on(node_alarms(node), id, MACHINE_ALARM_CORRUPT) &&
           progress.match + BEHIND_MAX >= raft_last_pos(node->raft).index;
}

bool node_prefer_is_eligible(const struct node *node, const struct membership_member *member)
{
    return member->id != node->identity.member_id && (member->roles & RAFT_VOTER) &&
           !member->is_in_maintenance && is_healthy(node, member->id) &&
           (!node_differs_from(node, member->id) || node_must_hand_over(node));
}

void node_prefer_set_condition(struct node *node, node_prefer_condition_fn *fn, void *owner)
{
    node->prefer->condition = fn;
    node->prefer->condition_owner = owner;
}

/* A transfer would restart the repair, and the successor may have just failed at it. */
static bool is_repairing_member(const struct node *node)
{
    struct raft_member_progress progress;
    for (uint32_t i = 0; i < node->membership.member_count; i++)
        if (raft_member_progress(node->raft, node->membership.members[i].id, &progress) &&
            progress.active && progress.repairing)
            return true;
    return false;
}

static bool may_succeed(const struct node *node, const struct membership_member *own,
                        const struct membership_member *member)
{
    const struct node_prefer *p = node->prefer;
    return node_prefer_is_eligible(node, member) &&
           (own->is_in_maintenance ||
            (!is_repairing_member(node) &&
             (!p->condition || p->condition(p->condition_owner, member->id))));
}

/* Returns the highest-ranking member that outranks us, or NULL. */
static const struct membership_member *successor(const struct node *node, bool must_be_healthy)
{
    const struct membership *m = &node->membership;
    const struct membership_member *own = membership_by_id(m, node->identity.member_id);
    const struct membership_member *best = own;
    for (uint32_t i = 0; own && i < m->member_count; i++) {
        const struct membership_member *member = &m->members[i];
        if ((member->roles & RAFT_VOTER) && rank(member) > rank(best) &&
            (!must_be_healthy || may_succeed(node, own, member)))
            best = member;
    }
    return best == own ? NULL : best;
}

static void schedule_check(struct node *node)
{
    if (node->status.role != RAFT_LEADER || node->is_draining || !successor(node, false))
        return;
    if (!io_timer_set(node->io, &node->prefer->timer, io_now_ms(node->io) + CHECK_INTERVAL_MS))
        node_fail(node, EXIT_CODE_FAILURE, "cannot set a timer", "out of memory");
}

static void on_transferred(struct node_transfer *transfer, enum etcd_error error)
{
    struct node_prefer *p = LIST_ENTRY(transfer, struct node_prefer, transfer);
    p->chosen = 0; /* start over after a failure */
    if (error != ETCD_OK)
        schedule_check(p->node);
}

/* A member in maintenance is about to be stopped, so it hands over leadership without delay. */
static uint64_t stable_ms(const struct node *node)
{
    const struct membership_member *own =
        membership_by_id(&node->membership, node->identity.member_id);
    return own->is_in_maintenance ? 0
                                  : STABLE_TIMEOUTS * (uint64_t)node->options.election_timeout_ms;
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    struct node_prefer *p = node->prefer;
    uint64_t now_ms = io_now_ms(node->io);
    bool may_transfer =
        node->status.role == RAFT_LEADER && !node->is_draining && !node_transfer_is_risky(node);
    const struct membership_member *best = may_transfer ? successor(node, true) : NULL;
    if (!best || best->id != p->chosen) {
        p->chosen = best ? best->id : 0;
        p->since_ms = now_ms;
    } else if (now_ms - p->since_ms >= stable_ms(node) && !p->transfer.node) {
        LOG_INFOF("transferring leadership to the member with the highest priority",
                  LOG_MEMBER(node, best->id), log_number("priority", best->leader_priority));
        p->transfer = (struct node_transfer){ .to = best->id, .done = on_transferred };
        node_transfer(node, &p->transfer);
        return;
    }
    schedule_check(node);
}

static void prefer_on_status(struct node *node, const struct raft_status *before)
{
    (void)before;
    node->prefer->chosen = 0;
    schedule_check(node);
}

static bool prefer_open(struct node *node)
{
    node->prefer = calloc(1, sizeof *node->prefer);
    if (!node->prefer)
        return false;
    node->prefer->node = node;
    timer_init(&node->prefer->timer, on_timer, node);
    return true;
}

static void prefer_stop(struct node *node)
{
    io_timer_cancel(node->io, &node->prefer->timer);
}

static void prefer_done(struct node *node)
{
    if (node->prefer)
        prefer_stop(node);
    free(node->prefer);
}

const struct node_module node_prefer_module = {
    .open = prefer_open,
    .on_status = prefer_on_status,
    .on_members = schedule_check,
    .stop = prefer_stop,
    .done = prefer_done,
};

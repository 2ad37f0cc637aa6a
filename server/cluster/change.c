/* Changes of the membership: one at a time, by the leader.
 *
 * A configuration entry contains the whole membership, based on what the state machine has right
 * before it. So proposals wait until all of the log is applied, which takes about a round trip.
 * Otherwise an entry in which a member reports something about itself could fall between the
 * membership that was read and the one that is written:
 *   1. entry 7 records which disk member 4 has (I7a), and is not applied yet;
 *   2. entry 8 changes the members, based on the state at entry 6;
 *   3. a member that begins with entry 8 would not know that member 4 has a disk, and would accept
 *      another one. */
#include "server/cluster/change.h"

#include <stdlib.h>

#include "base/assert.h"
#include "server/members/membership_change.h"
#include "server/node/replica/config.h"
#include "server/node/replica/propose.h"
#include "server/node/replica/state.h"

enum { QUEUE_MAX = 64, ANSWER_APART_MS = 5 };

enum change_state {
    CHANGE_NONE,
    CHANGE_WAITS, /* waits until all of the log is applied */
    CHANGE_PROPOSED,
    CHANGE_LEAVES, /* the joint configuration is applied */
};

/* The change under way, and those that wait. */
struct node_change {
    enum change_state state;
    struct member_change_request *request; /* NULL: nobody waits any more */
    struct raft_pos pos;                   /* position of the proposed entry */
    uint64_t asked_ms;                     /* when it began to wait */
    struct timer timer;
    struct list queue; /* struct member_change_request: those that wait for their turn */
    uint32_t queued;
};

/* ---- whether it may be ----
 *
 * A change that counts on members that are just dying could stop the cluster for good, and a kernel
 * may take a while to close a dead process's connections. So each member that is counted on has to
 * be heard of after the change was asked for, which takes a heartbeat. Otherwise:
 *   1. member 3 of three is killed;
 *   2. member 2 is to be removed, and member 3 still looks well;
 *   3. from now on members 1 and 3 have to decide, and member 3 is dead.
 *
 * A member that has just started, or that is busy, may take longer. So the change waits for it, and
 * is refused only when the member has been silent for two election time-outs. */

/* A message that was sent before the request, and is read only now, does not count. */
static bool has_answered(const struct node *node, const struct raft_member_progress *progress)
{
    return progress->heard_ms > node->change->asked_ms + ANSWER_APART_MS;
}

/* Whether what speaks against the change may end by itself. */
static bool may_pass(const struct node *node, enum etcd_error error)
{
    uint64_t patience_ms = 2ull * node->options.election_timeout_ms;
    return (error == ETCD_E_UNHEALTHY || error == ETCD_E_NOT_ENOUGH_STARTED) &&
           io_now_ms(node->io) <= node->change->asked_ms + patience_ms;
}

static bool is_active(void *owner, uint64_t id)
{
    struct node *node = owner;
    struct raft_member_progress progress;
    if (id == node->identity.member_id)
        return true;
    return peer_net_is_up(node->peers, id) && raft_member_progress(node->raft, id, &progress) &&
           progress.active && !progress.repairing &&
           (node->change->state != CHANGE_WAITS || has_answered(node, &progress));
}

/* The learner has nine tenths of the log, as in etcd (isLearnerReady). */
static bool learner_is_ready(struct node *node, uint64_t id)
{
    struct raft_member_progress progress;
    uint64_t last = raft_last_pos(node->raft).index;
    return raft_member_progress(node->raft, id, &progress) && progress.active &&
           progress.match >= last - last / 10;
}

static enum etcd_error next_of(struct node *node, const struct member_change_request *request,
                               struct membership *ret_next)
{
    enum etcd_error error =
        membership_change(&node->membership, request->changes, request->change_count,
                          node->options.learners_max, ret_next);
    for (size_t i = 0; i < request->change_count && error == ETCD_OK; i++) {
        const struct member_change *change = &request->changes[i];
        if (change->type == MEMBER_PROMOTE && !learner_is_ready(node, change->id))
            error = ETCD_E_LEARNER_NOT_READY;
    }
    if (error == ETCD_OK)
        error = membership_change_is_safe(&node->membership, ret_next, is_active, node);
    return error;
}

/* As in etcd, a member's id is a hash of its URLs and the time. */
static void choose_ids(struct node *node, struct member_change_request *request)
{
    for (size_t i = 0; i < request->change_count; i++) {
        struct member_change *change = &request->changes[i];
        if (change->id == 0)
            change->id = membership_member_id(&change->peer, "", node->io->ops->random(node->io));
    }
}

static bool is_busy(const struct node *node)
{
    return node->change->state != CHANGE_NONE || node->leave_joint_due ||
           membership_is_joint(&node->membership) ||
           membership_is_joint(node_config_in_force(node));
}

/* ---- the request ---- */

static void finish(struct node *node, enum etcd_error error)
{
    struct member_change_request *request = node->change->request;
    io_timer_cancel(node->io, &node->change->timer);
    node->change->state = CHANGE_NONE;
    node->change->request = NULL;
    if (request)
        request->done(request, error);
}

static void on_timeout(void *owner)
{
    struct node *node = owner;
    finish(node, node->requests.leader_was_lost ? ETCD_E_TIMEOUT_LEADER : ETCD_E_TIMEOUT);
}

/* What speaks against the change now. */
static enum etcd_error objection(struct node *node, const struct member_change_request *request)
{
    struct membership next;
    membership_init(&next);
    enum etcd_error error = next_of(node, request, &next);
    membership_done(&next);
    return error;
}

static enum etcd_error begin(struct node *node, struct member_change_request *request)
{
    choose_ids(node, request);
    node->change->asked_ms = io_now_ms(node->io);
    enum etcd_error error = objection(node, request);
    if (may_pass(node, error))
        error = ETCD_OK;
    if (error == ETCD_OK && !io_timer_set(node->io, &node->change->timer, request->deadline_ms))
        error = ETCD_E_TOO_MANY_REQUESTS;
    return error;
}

static void start(struct node *node, struct member_change_request *request)
{
    enum etcd_error error = begin(node, request);
    if (error != ETCD_OK) {
        request->done(request, error);
        return;
    }
    node->change->request = request;
    node->change->state = CHANGE_WAITS;
    node_want_turn(node);
}

static struct member_change_request *dequeue(struct node *node)
{
    struct list *link = list_pop_front(&node->change->queue);
    if (!link)
        return NULL;
    node->change->queued--;
    return LIST_ENTRY(link, struct member_change_request, link);
}

void node_change_members(struct node *node, struct member_change_request *request)
{
    struct node_change *change = node->change;
    enum etcd_error error = ETCD_OK;
    list_init(&request->link);
    request->deadline_ms = io_now_ms(node->io) + node->requests.timeout_ms;
    if (node->has_failed || node->is_leaving)
        error = ETCD_E_STOPPED;
    else if (node->status.role != RAFT_LEADER)
        error = ETCD_E_NOT_LEADER;
    else if (change->queued == QUEUE_MAX)
        error = ETCD_E_TOO_MANY_REQUESTS;
    if (error != ETCD_OK) {
        request->done(request, error);
    } else if (is_busy(node) || change->queued > 0) {
        list_push_back(&change->queue, &request->link);
        change->queued++;
    } else {
        start(node, request);
    }
}

void node_cancel_change(struct node *node, struct member_change_request *request)
{
    if (!list_is_empty(&request->link)) {
        list_remove(&request->link);
        node->change->queued--;
    }
    if (node->change->request == request)
        node->change->request = NULL; /* a change that was proposed goes on */
    if (node->change->state == CHANGE_WAITS && !node->change->request)
        finish(node, ETCD_OK);
}

static void queue_fail(struct node *node, enum etcd_error error)
{
    struct member_change_request *request;
    while ((request = dequeue(node)) != NULL)
        request->done(request, error);
}

static void change_fail(struct node *node, enum etcd_error error)
{
    if (node->change->state != CHANGE_NONE)
        finish(node, error);
}

/* ---- proposing ---- */

/* All of the log is applied, so the caller is authorised exactly where the change takes effect. */
static void propose_change(struct node *node)
{
    struct membership next;
    membership_init(&next);
    enum etcd_error error = node_authorise_admin(node, &node->change->request->caller);
    if (error == ETCD_OK)
        error = next_of(node, node->change->request, &next);
    if (error == ETCD_OK) {
        node->change->pos = raft_next_pos(node->raft);
        node->change->state = CHANGE_PROPOSED;
        if (!node_propose_config(node, &next))
            error = ETCD_E_TOO_MANY_REQUESTS; /* a transfer is under way, or the window is full */
    }
    membership_done(&next);
    if (error != ETCD_OK)
        change_fail(node, error);
}

static void propose_leaving(struct node *node)
{
    struct membership next;
    membership_init(&next);
    if (membership_leave_joint(&node->membership, &next) != MEMBERSHIP_OK)
        node_fail(node, EXIT_CODE_FAILURE, "the membership cannot be changed", "out of memory");
    else
        IGNORE(!node_propose_config(node, &next), "still due: in a later turn");
    membership_done(&next);
}

/* Called in each turn, before proposals. When it is possible, a leader proposes the change, or the
 * end of a joint configuration. True: proposals wait for that. */
static bool change_advance(struct node *node)
{
    bool waits = node->change->state == CHANGE_WAITS;
    if (node->status.role != RAFT_LEADER || (!waits && !node->leave_joint_due))
        return false;
    if (!node->leave_joint_due && may_pass(node, objection(node, node->change->request))) {
        node_want_turn_in(node, ANSWER_APART_MS);
        return false;
    }
    if (!node_propose_has_begun(node) ||
        machine_newest(node->machine)->applied.index != raft_last_pos(node->raft).index)
        return true;
    if (node->leave_joint_due)
        propose_leaving(node);
    else
        propose_change(node);
    return false;
}

/* ---- the part ---- */

static void change_on_status(struct node *node, const struct raft_status *before)
{
    (void)before;
    if (node->status.role == RAFT_LEADER)
        return;
    queue_fail(node, ETCD_E_LEADER_CHANGED);
    if (node->change->state == CHANGE_WAITS)
        finish(node, ETCD_E_LEADER_CHANGED);
}

static void change_on_config(struct node *node, struct raft_pos pos)
{
    struct node_change *change = node->change;
    if (change->state == CHANGE_PROPOSED && pos.index >= change->pos.index) {
        if (pos.index != change->pos.index || pos.term != change->pos.term) {
            finish(node, ETCD_E_LEADER_CHANGED); /* another entry took its position */
            return;
        }
        change->state = CHANGE_LEAVES;
    }
    if (change->state == CHANGE_LEAVES && !membership_is_joint(&node->membership))
        finish(node, ETCD_OK);
}

static void change_on_turn(struct node *node)
{
    uint64_t applied = machine_newest(node->machine)->applied.index;
    if (node->change->state == CHANGE_PROPOSED && applied >= node->change->pos.index)
        finish(node, ETCD_E_LEADER_CHANGED); /* the entry at its position was no configuration */
    if (node->change->queued == 0 || is_busy(node))
        return;
    struct member_change_request *next = dequeue(node);
    if (io_now_ms(node->io) < next->deadline_ms)
        start(node, next);
    else
        next->done(next, ETCD_E_TIMEOUT);
    if (node->change->queued > 0)
        node_want_turn(node);
}

static void change_on_replaced(struct node *node, struct raft_pos pos)
{
    (void)pos;
    change_fail(node, ETCD_E_TIMEOUT);
}

static void change_leave(struct node *node)
{
    queue_fail(node, ETCD_E_STOPPED);
    change_fail(node, ETCD_E_STOPPED);
}

static bool change_open(struct node *node)
{
    node->change = calloc(1, sizeof *node->change);
    if (!node->change)
        return false;
    timer_init(&node->change->timer, on_timeout, node);
    list_init(&node->change->queue);
    return true;
}

static void change_done(struct node *node)
{
    if (node->change)
        io_timer_cancel(node->io, &node->change->timer);
    free(node->change);
}

const struct node_module node_change_module = {
    .open = change_open,
    .on_status = change_on_status,
    .on_config = change_on_config,
    .on_replaced = change_on_replaced,
    .on_turn = change_on_turn,
    .leave = change_leave,
    .before_proposals = change_advance,
    .done = change_done,
};

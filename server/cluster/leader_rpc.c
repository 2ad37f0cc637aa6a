#include "server/cluster/leader_rpc.h"

#include <stdlib.h>

#include "base/assert.h"
#include "operations.pb-c.h"
#include "proto/pb_arena.h"
#include "server/cluster/change.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/feature_level.h"
#include "server/cluster/spare.h"
#include "server/node/replica/state.h"

enum {
    TAKEN_MAX = 256, /* asked by all members, while this one leads */
    CHANGES_MAX = 16,
    QUESTION_BYTES_MAX = 256 << 10, /* memory for a decoded question */
};

struct node_rpcs {
    struct list asked; /* struct node_rpc */
    uint32_t asked_count;
    uint64_t next_id;
    struct list taken; /* struct taken */
    uint32_t taken_count;
    node_stats_fn *stats; /* NULL: nobody tells them */
    void *stats_owner;
};

/* A question that this member answers. */
struct taken {
    struct node *node;
    struct list link;
    uint64_t member; /* the member that asked; if it is this one, `asked` has `id`, too */
    uint64_t id;
    const Holdfastpb__Question *question;
    uint64_t commit_index; /* when it arrived */
    bool is_begun;         /* false until may_begin */
    struct arena arena;
    struct member_change changes[CHANGES_MAX];
    struct member_change_request request;
};

/* ---- asking ---- */

static void finish(struct node_rpc *ask, enum etcd_error error, struct slice answer)
{
    node_cancel_rpc(ask);
    ask->done(ask, error, answer);
}

static void on_timeout(void *owner)
{
    struct node_rpc *ask = owner;
    enum etcd_error error = ETCD_E_TIMEOUT;
    if (ask->node->requests.leader_was_lost)
        error = ETCD_E_TIMEOUT_LEADER;
    finish(ask, error, (struct slice){ 0 });
}

/* True: the question was sent, or is over already. */
static bool ask_send(struct node *node, struct node_rpc *ask)
{
    struct peer_rpc_request sent = { ask->id, ask->question };
    bool leads = node->status.role == RAFT_LEADER;
    if (!leads && !peer_net_send_rpc_request(node->peers, node->status.leader, &sent))
        return false;
    ask->sent_term = node->status.term;
    if (leads)
        node_on_rpc(node, node->identity.member_id, &sent);
    return true;
}

/* False: the question is over already. */
static bool ask_begin(struct node *node, struct node_rpc *ask)
{
    struct node_rpcs *asks = node->asks;
    ask->node = NULL;
    timer_init(&ask->timer, on_timeout, ask);
    if (node->has_failed || node->is_leaving || node_is_read_only(node)) {
        ask->done(ask,
                  node->options.start.kind == START_FORK ? ETCD_E_FORK
                  : node_is_read_only(node)              ? ETCD_E_STANDBY
                                                         : ETCD_E_STOPPED,
                  (struct slice){ 0 });
        return false;
    }
    uint64_t deadline_ms = io_now_ms(node->io) + node->requests.timeout_ms;
    if (asks->asked_count == NODE_RPCS_MAX || !io_timer_set(node->io, &ask->timer, deadline_ms)) {
        ask->done(ask, ETCD_E_TOO_MANY_REQUESTS, (struct slice){ 0 });
        return false;
    }
    ask->node = node;
    ask->id = ++asks->next_id;
    ask->to = 0;
    ask->sent_term = 0;
    ask->index = 0;
    list_init(&ask->link);
    list_push_back(&asks->asked, &ask->link);
    asks->asked_count++;
    return true;
}

void node_call_leader(struct node *node, struct node_rpc *ask)
{
    if (ask_begin(node, ask))
        node_want_turn(node);
}

void node_call_member(struct node *node, uint64_t member, struct node_rpc *ask)
{
    if (!ask_begin(node, ask))
        return;
    struct peer_rpc_request sent = { ask->id, ask->question };
    ask->to = member;
    if (!peer_net_is_up(node->peers, member) ||
        !peer_net_send_rpc_request(node->peers, member, &sent))
        finish(ask, ETCD_E_UNHEALTHY, (struct slice){ 0 });
}

void node_cancel_rpc(struct node_rpc *ask)
{
    if (!ask->node)
        return;
    io_timer_cancel(ask->node->io, &ask->timer);
    list_remove(&ask->link);
    ask->node->asks->asked_count--;
    ask->node = NULL;
}

static struct node_rpc *ask_find(struct node *node, uint64_t id)
{
    struct list *all = &node->asks->asked;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct node_rpc *ask = LIST_ENTRY(at, struct node_rpc, link);
        if (ask->id == id)
            return ask;
    }
    return NULL;
}

void node_on_answer(void *owner, uint64_t member, const struct peer_rpc_response *answer)
{
    struct node *node = owner;
    struct node_rpc *ask = ask_find(node, answer->id);
    if (!ask)
        return; /* too late */
    if (ask->to != 0 ? member != ask->to
                     : ask->sent_term == 0 || ask->index != 0 || member != node->status.leader)
        return;
    if (answer->error.size > 0)
        finish(ask, etcd_error_of_text(answer->error), (struct slice){ 0 });
    else if (answer->index <= machine_newest(node->machine)->applied.index)
        finish(ask, ETCD_OK, answer->answer);
    else
        ask->index = answer->index; /* an answer with an index contains nothing else */
}

bool node_rpc_on_removed(struct node *node)
{
    bool was_requested = false;
    struct list *all = &node->asks->asked;
    for (struct list *at = all->next; at != all;) {
        struct node_rpc *ask = LIST_ENTRY(at, struct node_rpc, link);
        at = at->next;
        if (ask->removes == node->identity.member_id && ask->sent_term != 0) {
            finish(ask, ETCD_OK, (struct slice){ 0 });
            was_requested = true;
            at = all->next; /* its end may have ended others */
        }
    }
    return was_requested;
}

/* What became of a question to the leader of an earlier term that has not answered it.
 *
 * A leader that removes itself hands over leadership before it answers. But a removal shows in the
 * membership, at the latest once an entry of the new term is applied here: nothing of earlier terms
 * can follow it. */
static bool is_lost(const struct node *node, const struct node_rpc *ask, enum etcd_error *ret_error)
{
    *ret_error = ETCD_E_LEADER_CHANGED;
    if (ask->index != 0 || ask->sent_term == 0 || ask->sent_term == node->status.term)
        return false;
    if (ask->removes == 0)
        return true;
    if (membership_is_joint(&node->membership))
        return false;
    if (membership_is_removed(&node->membership, ask->removes))
        *ret_error = ETCD_OK;
    return *ret_error == ETCD_OK ||
           machine_newest(node->machine)->applied.term == node->status.term;
}

/* Ending one question may end others, so the search begins anew after each one. */
static bool advance_one(struct node *node)
{
    struct list *all = &node->asks->asked;
    uint64_t applied = machine_newest(node->machine)->applied.index;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct node_rpc *ask = LIST_ENTRY(at, struct node_rpc, link);
        if (ask->index != 0 && ask->index <= applied) {
            finish(ask, ETCD_OK, (struct slice){ 0 });
            return true;
        }
        if (ask->to != 0)
            continue;
        enum etcd_error error;
        if (is_lost(node, ask, &error)) {
            finish(ask, error, (struct slice){ 0 });
            return true;
        }
        if (ask->sent_term == 0 && node->status.leader != 0 && ask_send(node, ask))
            return true;
    }
    return false;
}

/* ---- answering ---- */

static void answer(struct taken *t, enum etcd_error error, uint64_t index, struct slice bytes)
{
    struct node *node = t->node;
    struct peer_rpc_response sent = { t->id, slice_of_text(etcd_error_text(error)), index, bytes };
    list_remove(&t->link);
    node->asks->taken_count--;
    if (t->member == node->identity.member_id)
        node_on_answer(node, node->status.leader, &sent);
    else
        IGNORE(!peer_net_send_rpc_response(node->peers, t->member, &sent), "its time-out remains");
    arena_done(&t->arena);
    free(t);
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct taken *t = LIST_ENTRY(request, struct taken, request);
    answer(t, error, machine_newest(t->node->machine)->applied.index, (struct slice){ 0 });
}

static bool change_of_pb(const Holdfastpb__MemberChange *pb, struct member_change *ret_change)
{
    if (pb->type > MEMBER_SET_MAINTENANCE || pb->aim > MEMBER_AIM_AS_VOTER || pb->id == 0 ||
        pb->n_peer_urls > MEMBERSHIP_URLS_MAX)
        return false;
    *ret_change = (struct member_change){
        .type = (enum member_change_type)pb->type,
        .id = pb->id,
        .peer.count = (uint32_t)pb->n_peer_urls,
        .aim = (enum member_aim)pb->aim,
        .replaces = pb->replaces,
        .is_in_maintenance = pb->in_maintenance,
    };
    for (size_t i = 0; i < pb->n_peer_urls; i++)
        ret_change->peer.urls[i] = pb->peer_urls[i];
    return true;
}

static struct node_caller caller_of(const struct taken *t)
{
    const Holdfastpb__Caller *pb = t->question->caller;
    if (!pb)
        return (struct node_caller){ .is_client = false };
    return (struct node_caller){ .is_client = true,
                                 .user = slice_of(pb->user.data, pb->user.len),
                                 .password_revision = pb->password_revision };
}

static void answer_changes(struct taken *t, const Holdfastpb__ChangeMembers *pb)
{
    bool is_good = pb->n_changes > 0 && pb->n_changes <= CHANGES_MAX;
    for (size_t i = 0; is_good && i < pb->n_changes; i++)
        is_good = change_of_pb(pb->changes[i], &t->changes[i]);
    if (!is_good) {
        answer(t, ETCD_E_MEMBER_BAD_URLS, 0, (struct slice){ 0 });
        return;
    }
    t->request = (struct member_change_request){
        .changes = t->changes,
        .change_count = pb->n_changes,
        .caller = caller_of(t),
        .done = on_changed,
    };
    node_change_members(t->node, &t->request);
}

static void answer_state(struct taken *t)
{
    struct slice bytes = { 0 };
    bool is_packed = node_cluster_state_pack(t->node, &t->arena, &bytes);
    answer(t, is_packed ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS, 0, bytes);
}

static void answer_offer(struct taken *t, const Holdfastpb__OfferSpare *pb)
{
    struct membership_member spare = {
        .id = pb->id,
        .name = pb->name,
        .zone = pb->zone,
        .roles = RAFT_LEARNER,
    };
    bool is_good = pb->id != 0 && pb->n_peer_urls > 0 && pb->n_peer_urls <= MEMBERSHIP_URLS_MAX;
    for (size_t i = 0; is_good && i < pb->n_peer_urls; i++)
        spare.peer.urls[spare.peer.count++] = pb->peer_urls[i];
    if (is_good)
        node_spare_offer(t->node, &spare);
    answer(t, is_good ? ETCD_OK : ETCD_E_MEMBER_BAD_URLS, 0, (struct slice){ 0 });
}

static void answer_finish_upgrade(struct taken *t)
{
    bool can_rise = node_level_finish_upgrade(t->node);
    answer(t, can_rise ? ETCD_OK : ETCD_E_OLD_MEMBERS, 0, (struct slice){ 0 });
}

static void answer_stats(struct taken *t, const Holdfastpb__MemberStatsRequest *request)
{
    struct node_rpcs *asks = t->node->asks;
    struct slice bytes = { 0 };
    bool is_packed = asks->stats && asks->stats(asks->stats_owner, request, &t->arena, &bytes);
    answer(t, is_packed ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS, 0, bytes);
}

static void answer_question(struct taken *t)
{
    const Holdfastpb__Question *question = t->question;
    struct node_caller caller = caller_of(t);
    enum etcd_error denial = node_authorise_admin(t->node, &caller);
    if (denial != ETCD_OK) {
        answer(t, denial, 0, (struct slice){ 0 });
        return;
    }
    switch (question->question_case) {
    case HOLDFASTPB__QUESTION__QUESTION_CHANGE_MEMBERS:
        answer_changes(t, question->change_members);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_CLUSTER_STATE:
        answer_state(t);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_OFFER_SPARE:
        answer_offer(t, question->offer_spare);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_FINISH_UPGRADE:
        answer_finish_upgrade(t);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_MEMBER_STATS: /* answered at once */
    case HOLDFASTPB__QUESTION__QUESTION__NOT_SET:
    case _HOLDFASTPB__QUESTION__QUESTION__CASE_IS_INT_SIZE:
        break;
    }
    answer(t, ETCD_E_NOT_CAPABLE, 0, (struct slice){ 0 });
}

void node_on_rpc(void *owner, uint64_t member, const struct peer_rpc_request *ask)
{
    struct node *node = owner;
    struct node_rpcs *asks = node->asks;
    struct taken *t = asks->taken_count < TAKEN_MAX ? calloc(1, sizeof *t) : NULL;
    if (!t)
        return; /* the client is told by the question's time-out */
    t->node = node;
    t->member = member;
    t->id = ask->id;
    t->commit_index = raft_commit_index(node->raft);
    arena_init(&t->arena, QUESTION_BYTES_MAX);
    list_init(&t->link);
    list_push_back(&asks->taken, &t->link);
    asks->taken_count++;
    t->question = (const Holdfastpb__Question *)pb_arena_unpack(
        &t->arena, &holdfastpb__question__descriptor, ask->question);
    if (!t->question)
        answer(t, ETCD_E_REQUEST_TOO_LARGE, 0, (struct slice){ 0 });
    else if (t->question->question_case == HOLDFASTPB__QUESTION__QUESTION_MEMBER_STATS)
        answer_stats(t, t->question->member_stats);
    else
        node_want_turn(node);
}

/* A client is authorised against every change that was acknowledged before its request arrived. A
 * follower can apply and acknowledge a change before the leader has applied it. */
static bool may_begin(const struct node *node, const struct taken *t)
{
    if (!node_level_is_settled(node))
        return false;
    return !t->question->caller ||
           (node_auth_is_known(node) && node_leads(node) &&
            machine_newest(node->machine)->applied.index >= t->commit_index);
}

/* One answer may end other questions, so the search begins anew after each one. */
static bool answer_one(struct node *node)
{
    struct list *all = &node->asks->taken;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct taken *t = LIST_ENTRY(at, struct taken, link);
        if (t->is_begun)
            continue;
        if (node->status.role != RAFT_LEADER) {
            answer(t, ETCD_E_LEADER_CHANGED, 0, (struct slice){ 0 });
        } else if (may_begin(node, t)) {
            t->is_begun = true;
            answer_question(t);
        } else {
            return false;
        }
        return true;
    }
    return false;
}

static void ask_on_turn(struct node *node)
{
    while (node->asks->asked_count > 0 && advance_one(node))
        ;
    while (node->asks->taken_count > 0 && answer_one(node))
        ;
}

void node_tell_stats(struct node *node, node_stats_fn *fn, void *owner)
{
    node->asks->stats = fn;
    node->asks->stats_owner = owner;
}

/* ---- the part ---- */

static void ask_leave(struct node *node)
{
    while (!list_is_empty(&node->asks->taken)) {
        struct taken *t = LIST_ENTRY(node->asks->taken.next, struct taken, link);
        ASSERT(!t->is_begun); /* change_leave has ended these already (change.c) */
        answer(t, ETCD_E_STOPPED, 0, (struct slice){ 0 });
    }
    while (node->asks->asked_count > 0)
        finish(LIST_ENTRY(node->asks->asked.next, struct node_rpc, link), ETCD_E_STOPPED,
               (struct slice){ 0 });
}

static bool ask_open(struct node *node)
{
    node->asks = calloc(1, sizeof *node->asks);
    if (!node->asks)
        return false;
    node->asks->next_id = node->io->ops->random(node->io);
    list_init(&node->asks->asked);
    list_init(&node->asks->taken);
    return true;
}

static void ask_done(struct node *node)
{
    while (node->asks && !list_is_empty(&node->asks->taken)) {
        struct taken *t = LIST_ENTRY(node->asks->taken.next, struct taken, link);
        list_remove(&t->link);
        arena_done(&t->arena);
        free(t);
    }
    free(node->asks);
}

static void set_handlers(struct node *node, struct peer_options *options)
{
    (void)node;
    options->handlers.on_rpc_request = node_on_rpc;
    options->handlers.on_rpc_response = node_on_answer;
}

const struct node_module node_rpc_module = {
    .open = ask_open,
    .on_turn = ask_on_turn,
    .leave = ask_leave,
    .configure_peers = set_handlers,
    .done = ask_done,
};

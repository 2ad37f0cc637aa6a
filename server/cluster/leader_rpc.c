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
    INCOMING_MAX = 256, /* incoming RPCs, from all members together */
    CHANGES_MAX = 16,
    REQUEST_BYTES_MAX = 256 << 10, /* memory for a decoded request */
};

struct node_rpcs {
    struct list outgoing; /* of struct node_rpc */
    uint32_t outgoing_count;
    uint64_t next_id;
    struct list incoming; /* of struct incoming */
    uint32_t incoming_count;
    node_stats_fn *stats; /* NULL: no handler is registered */
    void *stats_owner;
};

/* An RPC that this member is handling. */
struct incoming {
    struct node *node;
    struct list link;
    uint64_t member; /* the sender; if that is this member, `id` is also in `outgoing` */
    uint64_t id;
    const Holdfastpb__Question *question;
    uint64_t commit_index; /* when the RPC arrived */
    bool is_started;       /* false until may_begin */
    struct arena arena;
    struct member_change changes[CHANGES_MAX];
    struct member_change_request request;
};

/* ---- client side ---- */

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

/* Returns true if the RPC was sent, in which case it may already have completed. */
static bool rpc_send(struct node *node, struct node_rpc *ask)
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

/* Returns false if the RPC has already failed. */
static bool rpc_begin(struct node *node, struct node_rpc *ask)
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
    if (asks->outgoing_count == NODE_RPCS_MAX ||
        !io_timer_set(node->io, &ask->timer, deadline_ms)) {
        ask->done(ask, ETCD_E_TOO_MANY_REQUESTS, (struct slice){ 0 });
        return false;
    }
    ask->node = node;
    ask->id = ++asks->next_id;
    ask->to = 0;
    ask->sent_term = 0;
    ask->index = 0;
    list_init(&ask->link);
    list_push_back(&asks->outgoing, &ask->link);
    asks->outgoing_count++;
    return true;
}

void node_call_leader(struct node *node, struct node_rpc *ask)
{
    if (rpc_begin(node, ask))
        node_want_turn(node);
}

void node_call_member(struct node *node, uint64_t member, struct node_rpc *ask)
{
    if (!rpc_begin(node, ask))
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
    ask->node->asks->outgoing_count--;
    ask->node = NULL;
}

static struct node_rpc *rpc_find(struct node *node, uint64_t id)
{
    struct list *all = &node->asks->outgoing;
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
    struct node_rpc *ask = rpc_find(node, answer->id);
    if (!ask)
        return; /* timed out or cancelled */
    if (ask->to != 0 ? member != ask->to
                     : ask->sent_term == 0 || ask->index != 0 || member != node->status.leader)
        return;
    if (answer->error.size > 0)
        finish(ask, etcd_error_of_text(answer->error), (struct slice){ 0 });
    else if (answer->index <= machine_newest(node->machine)->applied.index)
        finish(ask, ETCD_OK, answer->answer);
    else
        ask->index = answer->index; /* a response with an index has no payload */
}

bool node_rpc_on_removed(struct node *node)
{
    bool was_requested = false;
    struct list *all = &node->asks->outgoing;
    for (struct list *at = all->next; at != all;) {
        struct node_rpc *ask = LIST_ENTRY(at, struct node_rpc, link);
        at = at->next;
        if (ask->removes == node->identity.member_id && ask->sent_term != 0) {
            finish(ask, ETCD_OK, (struct slice){ 0 });
            was_requested = true;
            at = all->next; /* the callback may have cancelled others */
        }
    }
    return was_requested;
}

/* Determines the outcome of an RPC to which the leader of an earlier term never responded. Returns
 * false if it must keep waiting.
 *
 * A leader that removes itself transfers leadership before it responds. However, the removal shows
 * in the membership by the time an entry of the new term is applied, because no entry of an earlier
 * term can follow that one. */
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

/* Advances at most one RPC. Its callback may cancel others, so the caller restarts the scan. */
static bool advance_one(struct node *node)
{
    struct list *all = &node->asks->outgoing;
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
        if (ask->sent_term == 0 && node->status.leader != 0 && rpc_send(node, ask))
            return true;
    }
    return false;
}

/* ---- server side ---- */

static void answer(struct incoming *t, enum etcd_error error, uint64_t index, struct slice bytes)
{
    struct node *node = t->node;
    struct peer_rpc_response sent = { t->id, slice_of_text(etcd_error_text(error)), index, bytes };
    list_remove(&t->link);
    node->asks->incoming_count--;
    if (t->member == node->identity.member_id)
        node_on_answer(node, node->status.leader, &sent);
    else
        IGNORE(!peer_net_send_rpc_response(node->peers, t->member, &sent), "the sender times out");
    arena_done(&t->arena);
    free(t);
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    struct incoming *t = LIST_ENTRY(request, struct incoming, request);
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

static struct node_caller caller_of(const struct incoming *t)
{
    const Holdfastpb__Caller *pb = t->question->caller;
    if (!pb)
        return (struct node_caller){ .is_client = false };
    return (struct node_caller){ .is_client = true,
                                 .user = slice_of(pb->user.data, pb->user.len),
                                 .password_revision = pb->password_revision };
}

static void handle_changes(struct incoming *t, const Holdfastpb__ChangeMembers *pb)
{
    bool is_valid = pb->n_changes > 0 && pb->n_changes <= CHANGES_MAX;
    for (size_t i = 0; is_valid && i < pb->n_changes; i++)
        is_valid = change_of_pb(pb->changes[i], &t->changes[i]);
    if (!is_valid) {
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

static void handle_state(struct incoming *t)
{
    struct slice bytes = { 0 };
    bool is_packed = node_cluster_state_pack(t->node, &t->arena, &bytes);
    answer(t, is_packed ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS, 0, bytes);
}

static void handle_offer(struct incoming *t, const Holdfastpb__OfferSpare *pb)
{
    struct membership_member spare = {
        .id = pb->id,
        .name = pb->name,
        .zone = pb->zone,
        .roles = RAFT_LEARNER,
    };
    bool is_valid = pb->id != 0 && pb->n_peer_urls > 0 && pb->n_peer_urls <= MEMBERSHIP_URLS_MAX;
    for (size_t i = 0; is_valid && i < pb->n_peer_urls; i++)
        spare.peer.urls[spare.peer.count++] = pb->peer_urls[i];
    if (is_valid)
        node_spare_offer(t->node, &spare);
    answer(t, is_valid ? ETCD_OK : ETCD_E_MEMBER_BAD_URLS, 0, (struct slice){ 0 });
}

static void handle_finish_upgrade(struct incoming *t)
{
    bool is_supported = node_level_finish_upgrade(t->node);
    answer(t, is_supported ? ETCD_OK : ETCD_E_OLD_MEMBERS, 0, (struct slice){ 0 });
}

static void handle_stats(struct incoming *t, const Holdfastpb__MemberStatsRequest *request)
{
    struct node_rpcs *asks = t->node->asks;
    struct slice bytes = { 0 };
    bool is_packed = asks->stats && asks->stats(asks->stats_owner, request, &t->arena, &bytes);
    answer(t, is_packed ? ETCD_OK : ETCD_E_TOO_MANY_REQUESTS, 0, bytes);
}

static void dispatch(struct incoming *t)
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
        handle_changes(t, question->change_members);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_CLUSTER_STATE:
        handle_state(t);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_OFFER_SPARE:
        handle_offer(t, question->offer_spare);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_FINISH_UPGRADE:
        handle_finish_upgrade(t);
        return;
    case HOLDFASTPB__QUESTION__QUESTION_MEMBER_STATS: /* handled on arrival */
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
    struct incoming *t = asks->incoming_count < INCOMING_MAX ? calloc(1, sizeof *t) : NULL;
    if (!t)
        return; /* the sender times out */
    t->node = node;
    t->member = member;
    t->id = ask->id;
    t->commit_index = raft_commit_index(node->raft);
    arena_init(&t->arena, REQUEST_BYTES_MAX);
    list_init(&t->link);
    list_push_back(&asks->incoming, &t->link);
    asks->incoming_count++;
    t->question = (const Holdfastpb__Question *)pb_arena_unpack(
        &t->arena, &holdfastpb__question__descriptor, ask->question);
    if (!t->question)
        answer(t, ETCD_E_REQUEST_TOO_LARGE, 0, (struct slice){ 0 });
    else if (t->question->question_case == HOLDFASTPB__QUESTION__QUESTION_MEMBER_STATS)
        handle_stats(t, t->question->member_stats);
    else
        node_want_turn(node);
}

/* A client must be authorised against every change that was acknowledged before its request
 * arrived, and a follower can apply and acknowledge a change before the leader has applied it. */
static bool may_begin(const struct node *node, const struct incoming *t)
{
    if (!node_level_is_settled(node))
        return false;
    return !t->question->caller ||
           (node_auth_is_known(node) && node_leads(node) &&
            machine_newest(node->machine)->applied.index >= t->commit_index);
}

/* Handles at most one RPC. That may complete others, so the caller restarts the scan. */
static bool handle_one(struct node *node)
{
    struct list *all = &node->asks->incoming;
    for (struct list *at = all->next; at != all; at = at->next) {
        struct incoming *t = LIST_ENTRY(at, struct incoming, link);
        if (t->is_started)
            continue;
        if (node->status.role != RAFT_LEADER) {
            answer(t, ETCD_E_LEADER_CHANGED, 0, (struct slice){ 0 });
        } else if (may_begin(node, t)) {
            t->is_started = true;
            dispatch(t);
        } else {
            return false;
        }
        return true;
    }
    return false;
}

static void rpcs_on_turn(struct node *node)
{
    while (node->asks->outgoing_count > 0 && advance_one(node))
        ;
    while (node->asks->incoming_count > 0 && handle_one(node))
        ;
}

void node_tell_stats(struct node *node, node_stats_fn *fn, void *owner)
{
    node->asks->stats = fn;
    node->asks->stats_owner = owner;
}

/* ---- module hooks ---- */

static void rpcs_leave(struct node *node)
{
    while (!list_is_empty(&node->asks->incoming)) {
        struct incoming *t = LIST_ENTRY(node->asks->incoming.next, struct incoming, link);
        ASSERT(!t->is_started); /* change_leave has already failed those (change.c) */
        answer(t, ETCD_E_STOPPED, 0, (struct slice){ 0 });
    }
    while (node->asks->outgoing_count > 0)
        finish(LIST_ENTRY(node->asks->outgoing.next, struct node_rpc, link), ETCD_E_STOPPED,
               (struct slice){ 0 });
}

static bool rpcs_open(struct node *node)
{
    node->asks = calloc(1, sizeof *node->asks);
    if (!node->asks)
        return false;
    node->asks->next_id = node->io->ops->random(node->io);
    list_init(&node->asks->outgoing);
    list_init(&node->asks->incoming);
    return true;
}

static void rpcs_done(struct node *node)
{
    while (node->asks && !list_is_empty(&node->asks->incoming)) {
        struct incoming *t = LIST_ENTRY(node->asks->incoming.next, struct incoming, link);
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
    .open = rpcs_open,
    .on_turn = rpcs_on_turn,
    .leave = rpcs_leave,
    .configure_peers = set_handlers,
    .done = rpcs_done,
};
